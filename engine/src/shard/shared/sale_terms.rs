//! Derives the terms that apply to a product from its own and its sale's (ADR 40). Only rules 8 do that.

use super::product::{self, ProductEdit};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::products::product::Product;
use crate::types::sale::{SaleSchedule, SaleView};
use crate::types::{
    GroupId, InheritedTerms, InvalidField, OwnTerms, ProductDetails, Refusal, SaleTerms, UnixMillis,
};

const EPOCH: UnixMillis = UnixMillis(0);

/// What a sale passes on to its products.
#[derive(Clone, Copy, Default)]
pub(in crate::shard) struct SharedTerms {
    pub(in crate::shard) schedule: SaleSchedule,
    pub(in crate::shard) max_per_buyer: Option<u32>,
}

impl SharedTerms {
    pub(in crate::shard) fn of(shard: &Shard, group: &str) -> SharedTerms {
        let terms = shard.sales.find(group).map(|sale| (sale.schedule(), sale.max_per_buyer()));
        let (schedule, max_per_buyer) = terms.unwrap_or_default();
        SharedTerms { schedule, max_per_buyer }
    }

    /// Derives `edit.terms` from `edit.own_terms`.
    pub(in crate::shard) fn resolve(self, edit: &mut ProductEdit) {
        let OwnTerms { opens_at, closes_at, max_per_buyer } = edit.own_terms;
        let terms = &mut edit.terms;
        terms.opens_at = match opens_at {
            Some(own) if *edit.details.requires_code => own,
            own => self.schedule.opens_at.max(own.unwrap_or(EPOCH)),
        };
        terms.closes_at = closes_at.into_iter().chain(self.schedule.closes_at).min();
        terms.max_per_buyer = max_per_buyer.or(self.max_per_buyer).unwrap_or(1);
    }

    /// Takes `edit.terms` as the terms that a command states, and derives those that apply. A value that is the sale's
    /// time, or that applied to `old` already, makes no copy.
    pub(in crate::shard) fn take_stated(
        self,
        edit: &mut ProductEdit,
        inherited: InheritedTerms,
        old: Option<&Product>,
    ) {
        let stated = &edit.terms;
        // The epoch opens a presale at once. For a public product, it says nothing.
        let is_own =
            |&time: &_| time != self.schedule.opens_at && (time != EPOCH || *edit.details.requires_code);
        let opens_at = match old {
            // An early time that had no effect must not start a presale when the product is hidden.
            Some(old) if old.terms.opens_at == stated.opens_at => {
                old.own_terms.opens_at.filter(|&own| !*edit.details.requires_code || own >= stated.opens_at)
            }
            _ => Some(stated.opens_at).filter(is_own),
        };
        let closes_at = match old {
            Some(old) if old.terms.closes_at == stated.closes_at => old.own_terms.closes_at,
            _ => stated.closes_at.filter(|&time| Some(time) != self.schedule.closes_at),
        };
        let max_per_buyer = match old {
            Some(old) if old.terms.max_per_buyer == stated.max_per_buyer && !inherited.is_limit_chosen => {
                old.own_terms.max_per_buyer
            }
            _ => Some(stated.max_per_buyer),
        };

        edit.own_terms = OwnTerms {
            opens_at: opens_at.filter(|_| !inherited.opens_at),
            closes_at,
            max_per_buyer: max_per_buyer.filter(|_| !inherited.max_per_buyer),
        };
        self.resolve(edit);
    }
}

/// Refuses derived terms that leave no time to sell, unless the product has closed by `closed_by`. Such a product
/// opens in its last millisecond, so that every reader can rely on the order of its times.
pub(in crate::shard) fn check_window(
    terms: &mut SaleTerms,
    closed_by: Option<UnixMillis>,
) -> Result<(), Refusal> {
    match terms.closes_at.filter(|&closes_at| closes_at <= terms.opens_at) {
        Some(closes_at) if Some(closes_at) > closed_by => {
            Err(Refusal::Invalid(InvalidField::NeverOnSale { opens_at: terms.opens_at, closes_at }))
        }
        Some(closes_at) => {
            terms.opens_at = UnixMillis(closes_at.0.saturating_sub(1));
            Ok(())
        }
        None => Ok(()),
    }
}

/// Returns the products that say when their sale is on. Hidden ones do so only without a public one, and drafts last.
pub(in crate::shard) fn leading<T>(
    products: impl Iterator<Item = T>,
    details: impl Fn(&T) -> &ProductDetails,
) -> Vec<T> {
    let rank = |product: &T| (details(product).extension.is_draft, *details(product).requires_code);
    let mut products = Vec::from_iter(products);
    let first_rank = products.iter().map(rank).min();
    products.retain(|product| Some(rank(product)) == first_rank);
    products
}

/// The first opening and the last closing of a sale's leading products.
#[derive(Clone, Copy, Default)]
pub(in crate::shard) struct Span {
    pub(in crate::shard) opens_at: UnixMillis,
    pub(in crate::shard) closes_at: Option<UnixMillis>,
}

impl Span {
    /// The opening of a product that has closed by `closed_by` does not count.
    pub(in crate::shard) fn of<'a>(
        products: impl Iterator<Item = (&'a SaleTerms, &'a ProductDetails)>,
        closed_by: UnixMillis,
    ) -> Span {
        let leading = leading(products, |(_, details)| details);
        let terms = || leading.iter().map(|(terms, _)| terms);
        let unended = terms().filter(|terms| terms.closes_at.is_none_or(|time| time > closed_by));
        let last_closing =
            terms().map(|terms| terms.closes_at).max_by_key(|time| time.unwrap_or(UnixMillis::NEVER));
        Span {
            opens_at: unended.map(|terms| terms.opens_at).min().unwrap_or(EPOCH),
            closes_at: last_closing.flatten(),
        }
    }

    pub(in crate::shard) fn of_stored(shard: &Shard, group: &GroupId, closed_by: UnixMillis) -> Span {
        Span::of(shard.products.editable_in(group).map(|(_, it)| (&it.terms, &*it.details)), closed_by)
    }
}

impl Shard {
    pub(in crate::shard) fn set_schedule(&mut self, group: &GroupId, schedule: SaleSchedule) {
        let Some(sale) = self.sales.find(group).filter(|sale| sale.schedule() != schedule) else { return };
        let old = sale.view.as_deref().cloned().unwrap_or_else(|| SaleView::unset(group));
        self.sales.set_view(sale.number, SaleView { schedule, ..old }, &mut self.digest);
    }

    /// Returns whether the sale has no other product that can still sell.
    pub(in crate::shard) fn is_only_product(&self, group: &GroupId, product: StorageSlot) -> bool {
        self.products.editable_in(group).all(|(slot, _)| slot == product)
    }

    /// Returns the opening and the pause of a new product without a time, in a sale whose products all wait by their
    /// own times or pauses. Returns `None` if one of them sells whenever the sale does.
    pub(in crate::shard) fn wait_with_others(&self, group: &GroupId) -> Option<(UnixMillis, bool)> {
        let sale_opens_at = self.now.max(self.sales.find(group)?.schedule().opens_at);
        let waits = |product: &Product| product.paused || product.terms.opens_at > sale_opens_at;
        let others = || {
            let products = self.products.editable_in(group).map(|(_, product)| product);
            products.filter(|it| {
                !it.details.extension.is_draft && it.own_terms.closes_at.is_none_or(|time| time > self.now)
            })
        };
        // This ends at the first product of most sales, so that adding many products does not take quadratic time.
        if others().any(|product| product.details.is_public() && !waits(product)) {
            return None;
        }

        let leading = leading(others(), |product| &product.details);
        let first = leading.iter().min_by_key(|product| (product.paused, product.terms.opens_at))?;
        waits(first).then_some((first.terms.opens_at, first.paused))
    }
}

/// Keeps a draft without a time from selling before the other products, once it is published.
pub(in crate::shard) fn publish(
    shard: &Shard,
    group: &GroupId,
    edit: &mut ProductEdit,
) -> Result<(), Refusal> {
    let shared = SharedTerms::of(shard, group);
    if edit.own_terms.opens_at.is_none()
        && let Some((opens_at, _)) = shard.wait_with_others(group)
        && opens_at > shard.now.max(shared.schedule.opens_at)
    {
        edit.own_terms.opens_at = Some(opens_at);
        shared.resolve(edit);
        check_window(&mut edit.terms, Some(shard.now))?;
    }
    Ok(())
}

/// Passes a sale's new limit on to its products. A limit over the group that they carry is replaced too, if it was the
/// sale's or all of them have it.
pub(in crate::shard) fn follow_limit(ctx: &mut ApplyContext<'_>, group: &GroupId, old_limit: Option<u32>) {
    let limit = SharedTerms::of(ctx.shard, group).max_per_buyer;
    let edits =
        Vec::from_iter(ctx.shard.products.editable_in(group).map(|(slot, it)| (slot, ProductEdit::of(it))));
    let mut carried = edits.iter().map(|(_, edit)| edit.terms.max_per_buyer_in_group);
    let common = carried.next().flatten().filter(|&first| carried.all(|other| other == Some(first)));
    // Clearing the sale's limit must not lift another one.
    let replaced = [old_limit, common.filter(|_| limit.is_some())];

    for (slot, mut edit) in edits {
        if let Some(copy) = edit.terms.max_per_buyer_in_group.take_if(|it| replaced.contains(&Some(*it))) {
            edit.own_terms.max_per_buyer.take_if(|own| *own == copy);
        }
        edit.terms.max_per_buyer = edit.own_terms.max_per_buyer.or(limit).unwrap_or(1);
        product::edit(ctx, slot, edit);
    }
}

/// Moves to each sale the times that all its leading products have, and leaves each product what differs from its
/// sale. No product's terms change.
pub(super) fn migrate(shard: &mut Shard) {
    for sale in shard.sales.snapshot().iter() {
        let first = shard.products.at(sale.first_product);
        // Other lanes only get the terms that apply.
        if first.lane_index() > 0 {
            continue;
        }
        if let Ok(group) = GroupId::new(first.id.group()) {
            shard.set_schedule(&group, common_schedule(shard, &group));
        }

        let shared = SharedTerms::of(shard, shard.products.at(sale.first_product).id.group());
        for slot in shard.products.same_group_slots(sale.first_product) {
            let product = shard.products.at(slot);
            if product.is_editable() {
                let mut edit = ProductEdit::of(product);
                let max_per_buyer = Some(product.terms.max_per_buyer) == shared.max_per_buyer;
                shared.take_stated(
                    &mut edit,
                    InheritedTerms { max_per_buyer, ..InheritedTerms::default() },
                    None,
                );
                debug_assert_eq!(edit.terms, product.terms, "buyers must not notice the migration");
                shard.products.mark_digest_stale_mut(slot).own_terms = edit.own_terms;
            }
        }
    }
}

fn common_schedule(shard: &Shard, group: &GroupId) -> SaleSchedule {
    let products = || shard.products.editable_in(group).map(|(_, product)| product);
    let leading = leading(products(), |product| &product.details);
    let Some(SaleTerms { opens_at, closes_at, .. }) = leading.first().map(|product| &product.terms) else {
        return SaleSchedule::default();
    };

    let shares_opening = leading.iter().all(|product| product.terms.opens_at == *opens_at);
    let shares_closing = leading.iter().all(|product| product.terms.closes_at == *closes_at)
        && products().all(|product| product.terms.closes_at.is_some_and(|time| Some(time) <= *closes_at));
    SaleSchedule {
        opens_at: if shares_opening { *opens_at } else { EPOCH },
        closes_at: closes_at.filter(|_| shares_closing),
        is_paused: false,
    }
}
