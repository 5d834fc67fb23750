//! Changes a group's settings, and applies its rates and its limits to reservations.

use super::Shard;
use super::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use super::shared::sale_terms;
use crate::containers::StorageSlot;
use crate::containers::hashing;
use crate::state::products::product::Product;
use crate::state::products::sales::Sale;
use crate::types::idempotency::keyed_hash;
use crate::types::limits::{LISTED_SALES_MAX, SALE_TITLES_PER_PAGE};
use crate::types::sale::{AddressProblem, CardHash, Quote, Rates, SaleSettings, SaleView, SetSale};
use crate::types::{
    BuyerId, CommandSuccess, ConflictingStatus, Feature, GroupFeature, GroupId, InvalidField, Metadata,
    ProductId, ProductName, Refusal, SaleTerms,
};

pub(super) fn set(ctx: &mut ApplyContext<'_>, command: &SetSale) -> HandlerResult {
    let SetSale { group, settings, if_revision } = command;
    ctx.check_operator_idempotency_key_limit()?;
    if !settings.is_valid() {
        return Err(Refusal::Invalid(InvalidField::SaleSettings));
    }
    let mut sale = ctx.shard.sale(group)?;
    ctx.check_idempotency_key_unused()?;
    if sale.revision != *if_revision {
        return Err(Refusal::RevisionMismatch { revision: sale.revision });
    }
    let products = ctx.shard.products.group_slots(group).into_iter().map(|slot| ctx.shard.products.at(slot));
    products
        .filter(|product| !product.archived)
        .try_for_each(|product| check_terms(settings, &product.terms))?;
    if settings.allows_carts {
        ctx.shard.check_feature_allowed(group, GroupFeature::Carts)?;
    }

    let product = ctx.shard.sales.find(group).ok_or(Refusal::NotFound)?.first_product;
    // The orders of archived products count too, so their lanes matter.
    if settings.extension.max_per_buyer.is_some() && ctx.shard.products.has_lanes_in_group_of(product) {
        return Err(Refusal::Conflict(ConflictingStatus::LanesWithGroupLimit));
    }
    let limits = |settings: &SaleSettings| (settings.limits_per_article, settings.extension.max_per_buyer);
    if limits(&sale.settings) != limits(settings) {
        ctx.shard.check_no_draw_in_progress(product)?;
    }

    if sale.settings != *settings {
        let old_limit = sale.settings.extension.max_per_buyer;
        sale.revision += 1;
        sale.settings = settings.clone();
        ctx.shard.sales.set_view(ctx.shard.sale_of(product).number, sale.clone(), &mut ctx.shard.digest);
        if ctx.shard.has(Feature::SaleSchedules) && old_limit != settings.extension.max_per_buyer {
            sale_terms::follow_limit(ctx, group, old_limit);
        }
    }
    Ok((CommandSuccess::Sale(Box::new(sale)), IdempotencyTarget::Admin))
}

pub(super) fn check_terms(settings: &SaleSettings, terms: &SaleTerms) -> Result<(), Refusal> {
    if terms.lane_count > 1 && settings.extension.max_per_buyer.is_some() {
        return Err(Refusal::Conflict(ConflictingStatus::LanesWithGroupLimit));
    }
    if terms.lane_count > 1 && settings.excludes_lanes() {
        return Err(Refusal::Conflict(ConflictingStatus::LanesWithSaleSettings));
    }
    match &settings.rates {
        Some(rates) if rates.currency != terms.price.currency => {
            Err(Refusal::Conflict(ConflictingStatus::SaleCurrency(rates.currency)))
        }
        _ => Ok(()),
    }
}

impl From<AddressProblem> for Refusal {
    fn from(problem: AddressProblem) -> Refusal {
        Refusal::Conflict(ConflictingStatus::Address(problem))
    }
}

impl Shard {
    /// Returns a group's settings, which are the defaults until they are set.
    ///
    /// # Errors
    /// Returns [`Refusal::NotFound`] if the group has no product.
    pub fn sale(&self, group: &GroupId) -> Result<SaleView, Refusal> {
        let sale = self.sales.find(group).ok_or(Refusal::NotFound)?;
        Ok(sale.view.as_deref().cloned().unwrap_or_else(|| SaleView::unset(group)))
    }

    #[inline(always)]
    pub(super) fn sale_of(&self, product: StorageSlot) -> &Sale {
        self.sales.at(self.products.at(product).group_number)
    }

    #[inline(always)]
    pub(super) fn rates_of(&self, product: StorageSlot) -> Option<&Rates> {
        self.sale_of(product).settings()?.rates.as_ref()
    }

    pub(super) fn listed_sales(&self) -> Vec<SaleView> {
        let is_running =
            |group| self.products.group_slots(group).into_iter().any(|slot| !self.products.at(slot).archived);
        let listed =
            self.sales.views_after(None).filter(|sale| sale.settings.is_listed && is_running(&sale.group));
        listed.take(LISTED_SALES_MAX).cloned().collect()
    }

    pub(super) fn sale_titles(&self, after: Option<&GroupId>) -> Vec<(GroupId, ProductName)> {
        let titled = self
            .sales
            .views_after(after)
            .filter_map(|it| Some((it.group.clone(), it.settings.title.clone()?)));
        titled.take(SALE_TITLES_PER_PAGE).collect()
    }

    /// Returns the most units of the whole group that a buyer of `product` can have: the lower of the product's
    /// limit and the sale's.
    #[inline(always)]
    pub(super) fn group_limit(&self, product: &Product) -> Option<u32> {
        let own = product.terms.max_per_buyer_in_group;
        match self.sales.at(product.group_number).max_per_buyer() {
            Some(limit) => Some(limit.min(own.unwrap_or(limit))),
            None => own,
        }
    }

    /// Returns whether the buyer holds or has bought units in the product's group.
    pub fn has_units_in_group(&self, buyer: &BuyerId, product: &ProductId) -> bool {
        let units = self.hash_key.as_ref().and_then(|hash_key| {
            let buyer = self.buyers.find(hashing::hash_text(hash_key, buyer), buyer)?;
            let group = self.purchase_limit_key(self.products.find(hash_key, product)?).group;
            Some(self.buyers.units_of_group(buyer, group))
        });
        units.is_some_and(|units| units > 0)
    }

    pub(super) fn limits_per_article(&self, product: StorageSlot) -> bool {
        self.sale_of(product).settings().is_some_and(|settings| *settings.limits_per_article)
    }

    /// Returns whether two products of a group are variants of one article. As on the sale page, a group that names no
    /// article is one.
    pub(super) fn is_same_article(&self, product: StorageSlot, other: StorageSlot) -> bool {
        match [product, other].map(|slot| &*self.products.at(slot).details.article) {
            _ if product == other => true,
            [None, None] => !self.products.has_articles_in_group_of(product),
            [own, others] => own == others,
        }
    }

    /// Refuses terms that the settings of the product's group do not allow.
    pub(super) fn check_terms_fit_sale(&self, product: &ProductId, terms: &SaleTerms) -> Result<(), Refusal> {
        self.sales
            .find(product.group())
            .and_then(Sale::settings)
            .map_or(Ok(()), |settings| check_terms(settings, terms))
    }

    /// Returns the charges for units that cost `subtotal`, or `None` if the product's group has no rates.
    #[inline(always)]
    pub(super) fn quote(
        &self,
        product: StorageSlot,
        subtotal: u64,
        metadata: &Metadata,
    ) -> Option<Result<Quote, AddressProblem>> {
        let mut quote = self.rates_of(product)?.quote(subtotal, metadata);
        if let Ok(quote) = &mut quote
            && !self.has(Feature::PurchaseFacts)
        {
            quote.tax.extension = Default::default();
        }
        Some(quote)
    }

    /// If the product's group has a limit per card, returns the hash under which `card` counts, and whether it
    /// has reached the limit. The hash differs between groups, so it does not link a buyer's orders.
    pub(super) fn card_usage(&self, product: StorageSlot, card: &CardHash) -> Option<(CardHash, bool)> {
        let group = self.products.at(product).id.group();
        let limit = self.sale_of(product).settings()?.max_orders_per_card?;
        let hash =
            keyed_hash(self.hash_key.as_ref()?, &[&b"card "[..], &card[..], group.as_bytes()].concat());
        Some((hash, self.orders.sale_index.has_orders(hash, limit)))
    }
}
