//! Sets and reads a group's quotas.

use super::Shard;
use super::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::containers::StorageSlot;
use crate::state::products::quotas::Quota;
use crate::types::limits::{LISTED_PRODUCTS_PER_GROUP, QUOTAS_PER_GROUP, STOCK_MAX};
use crate::types::quota::{QuotaTerms, QuotaView, SetQuota};
use crate::types::{CommandSuccess, GroupFeature, GroupId, InvalidField, QuotaName, Refusal};

pub(super) fn set(ctx: &mut ApplyContext<'_>, SetQuota { group, name, terms }: &SetQuota) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.shard.sales.find(group).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    let new = terms.as_ref().map(|terms| check_terms(shard, group, name, terms)).transpose()?;
    let view = shard.quota_view(new.as_ref().or(shard.quotas.get(group, name)).ok_or(Refusal::NotFound)?);
    let old = shard.quotas.remove(group, name, &mut shard.digest);
    let products: Vec<_> = old.iter().chain(&new).flat_map(|quota| quota.products.iter().copied()).collect();
    if let Some(quota) = new {
        shard.quotas.add(quota, &shard.products, &mut shard.digest);
    }
    for product in products {
        shard.quotas.update_product(product, &mut shard.products);
    }
    Ok((CommandSuccess::Quota(Box::new(view)), IdempotencyTarget::Admin))
}

fn check_terms(
    shard: &Shard,
    group: &GroupId,
    name: &QuotaName,
    terms: &QuotaTerms,
) -> Result<Quota, Refusal> {
    let others = || shard.quotas.of_group(group).filter(|quota| quota.name != *name);
    let listed_count = terms.products.len() + others().map(|quota| quota.products.len()).sum::<usize>();
    if terms.capacity > STOCK_MAX
        || terms.products.is_empty()
        || others().count() >= QUOTAS_PER_GROUP
        || listed_count > LISTED_PRODUCTS_PER_GROUP
    {
        return Err(Refusal::Invalid(InvalidField::Quota));
    }
    let products = shard.find_listed_products(group, &terms.products)?;
    shard.check_feature_allowed(group, GroupFeature::Quotas)?;
    let quota = Quota { group: group.clone(), name: name.clone(), capacity: terms.capacity, products };
    let (held, sold) = quota.usage(&shard.products);
    if held.saturating_add(sold) > quota.capacity {
        Err(Refusal::StockCommitted { held, sold })
    } else {
        Ok(quota)
    }
}

impl Shard {
    /// Brings the products' copies of their room in quotas up to date. It runs at the end of a batch, and before every
    /// command except an attempt or one about a reservation, which are too frequent to visit every product of a quota.
    #[inline]
    pub(super) fn update_quota_rooms(&mut self) {
        if self.quotas.has_lagging_products() {
            self.quotas.update_products(&mut self.products);
            self.update_access_schedules();
        }
    }

    /// Returns whether the product's group has a waitlist, whose offers need the exact room of every product.
    pub(super) fn has_waitlists(&self, product: StorageSlot) -> bool {
        let lists = self.access.groups.get(&self.products.at(product).group_number);
        lists.is_some_and(|lists| !lists.waitlists.is_empty())
    }

    pub(super) fn quota_views(&self, group: &GroupId) -> Option<Vec<QuotaView>> {
        self.sales.find(group)?;
        Some(self.quotas.of_group(group).map(|quota| self.quota_view(quota)).collect())
    }

    fn quota_view(&self, quota: &Quota) -> QuotaView {
        let products = quota.products.iter().map(|&slot| self.products.at(slot).id.clone()).collect();
        let (held, sold) = quota.usage(&self.products);
        QuotaView {
            name: quota.name.clone(),
            terms: QuotaTerms { capacity: quota.capacity, products },
            held,
            sold,
        }
    }
}
