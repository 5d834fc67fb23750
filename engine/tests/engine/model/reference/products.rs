//! The reference model's version of the commands that create and change products. Each `check_*` method
//! collects every reason to refuse a command.

use engine::access::AccessField;
use engine::command::{ChangeGroup, ChangeStock, PutProduct, SaveProduct, StockChange};
use engine::view::{Adjustment, GroupSummary};
use engine::{
    CommandSuccess, ConflictingStatus, DurationMillis, InvalidField, PaymentMode, ProductDetails, ProductId,
    ProductStatus, Refusal, SaleTerms,
};

use super::model_shard::ModelShard;
use super::records::{DAY_MS, Product};
use super::refusals::Refusals;

const STOCK_MAX: u64 = 1_000_000_000;

impl ModelShard {
    /// Returns a product's status. The first matching condition wins.
    pub(crate) fn product_status(&self, id: &ProductId) -> ProductStatus {
        let product = &self.products[id];
        let SaleTerms { opens_at, closes_at, .. } = product.terms;
        let conditions = [
            (product.is_archived, ProductStatus::Archived),
            (product.is_paused, ProductStatus::Paused),
            (closes_at.is_some_and(|closes_at| self.now >= closes_at), ProductStatus::Closed),
            (self.now < opens_at, ProductStatus::Scheduled),
            (self.available_units(id) == 0, ProductStatus::SoldOut),
            (true, ProductStatus::Open),
        ];
        conditions.into_iter().find(|&(applies, _)| applies).expect("the last condition is always true").1
    }

    pub(crate) fn check_put_product(&self, put: &PutProduct, refusals: &mut Refusals) {
        invalid_fields(&put.terms).into_iter().for_each(|field| refusals.add(Refusal::Invalid(field)));
        self.check_revision(&put.product, put.if_revision, refusals);
        if let Some(product) = self.products.get(&put.product) {
            let (old, new) = (&product.terms, &put.terms);
            let is_conflict =
                product.is_archived || old.stock != new.stock || old.lane_count != new.lane_count;
            refusals.add_if(is_conflict, self.product_conflict(&put.product));
            if (old.price, old.max_per_buyer, old.max_per_buyer_in_group)
                != (new.price, new.max_per_buyer, new.max_per_buyer_in_group)
            {
                self.check_not_frozen(&put.product, refusals);
            }
        }
    }

    pub(crate) fn check_save_product(&self, save: &SaveProduct, refusals: &mut Refusals) {
        self.check_put_product(&save.put, refusals);
        let valid_offer_ms = 1_000..=hold_ms_max(save.put.terms.payment_mode);
        let is_invalid = save.details.offer_duration.is_some_and(|offer| !valid_offer_ms.contains(&offer.0));
        refusals.add_if(is_invalid, Refusal::Invalid(InvalidField::Access(AccessField::OfferSeconds)));
    }

    pub(crate) fn check_revision(
        &self,
        id: &ProductId,
        required_revision: Option<u64>,
        refusals: &mut Refusals,
    ) {
        let revision = self.products.get(id).map_or(0, |product| product.revision);
        refusals.add_if(
            required_revision.is_some_and(|required| required != revision),
            Refusal::RevisionMismatch { revision },
        );
    }

    /// Returns one item for each product in the product group `command.group`: the `PutProduct` that applies
    /// the change, or `None` if the product is archived.
    fn put_commands_for_group(&self, command: &ChangeGroup) -> Vec<Option<PutProduct>> {
        let group_products = self.products.iter().filter(|(id, _)| id.group() == &*command.group);
        let put = |(id, product): (&ProductId, &Product)| {
            let old = product.terms.clone();
            let terms = SaleTerms {
                opens_at: command.change.opens_at.unwrap_or(old.opens_at),
                closes_at: command.change.closes_at.unwrap_or(old.closes_at),
                ..old
            };
            (!product.is_archived).then(|| PutProduct { product: id.clone(), terms, if_revision: None })
        };
        group_products.map(put).collect()
    }

    pub(crate) fn check_change_group(&self, command: &ChangeGroup, refusals: &mut Refusals) {
        let puts = self.put_commands_for_group(command);
        refusals.add_if(puts.is_empty(), Refusal::NotFound);
        puts.iter().flatten().for_each(|put| self.check_put_product(put, refusals));
    }

    pub(crate) fn change_group(&mut self, command: &ChangeGroup) -> CommandSuccess {
        let mut summary = GroupSummary::default();
        for put in self.put_commands_for_group(command) {
            summary.product_count += 1;
            summary.skipped_count += u32::from(put.is_none());
            let Some(put) = put else { continue };
            let before = self.product_view(&put.product);
            self.put_product(&put, None, command.change.paused);
            summary.changed_count += u32::from(before != self.product_view(&put.product));
        }
        CommandSuccess::Group(summary)
    }

    pub(crate) fn put_product(
        &mut self,
        put: &PutProduct,
        details: Option<&ProductDetails>,
        paused: Option<bool>,
    ) -> CommandSuccess {
        let (id, terms) = (&put.product, put.terms.clone());
        let created = !self.products.contains_key(id);
        let old_opening = self.products.get(id).map(|product| product.terms.opens_at);
        let (now, total_units) = (self.now, terms.stock);
        let product = self.products.entry(id.clone()).or_insert_with(|| Product {
            terms: terms.clone(),
            details: details.cloned().unwrap_or_default(),
            revision: 1,
            total_units,
            is_paused: false,
            is_archived: false,
            archived_at: None,
            created_at: now,
        });
        let details = details.unwrap_or(&product.details).clone();
        product.is_paused = paused.unwrap_or(product.is_paused);
        if product.terms != terms || product.details != details {
            product.details = details;
            product.terms = terms;
            product.revision += 1;
        }
        self.move_queue_with(id, old_opening);
        self.product_success(id, created)
    }

    /// Collects the refusals for pausing, resuming or archiving. Archiving an archived product is allowed.
    pub(crate) fn check_status_change(&self, id: &ProductId, is_archiving: bool, refusals: &mut Refusals) {
        let Some(product) = self.products.get(id) else { return refusals.add(Refusal::NotFound) };
        if product.is_archived && !is_archiving {
            refusals.add(self.product_conflict(id));
        }
        if is_archiving && !product.is_archived {
            self.check_not_frozen(id, refusals);
        }
    }

    pub(crate) fn change_status(
        &mut self,
        id: &ProductId,
        change: impl FnOnce(&mut Product),
    ) -> CommandSuccess {
        let product = self.products.get_mut(id).expect("existence was checked earlier");
        change(product);
        product.archived_at = product.archived_at.or(product.is_archived.then_some(self.now));
        self.product_success(id, false)
    }

    pub(crate) fn check_adjustment(&self, adjust: &ChangeStock, refusals: &mut Refusals) {
        let is_invalid = matches!(adjust.change, StockChange::Delta(delta) if delta == 0 || delta.unsigned_abs() > STOCK_MAX);
        refusals.add_if(is_invalid, Refusal::Invalid(InvalidField::Delta));
        let Some(product) = self.products.get(&adjust.product) else {
            return refusals.add(Refusal::NotFound);
        };
        let (total, field) = self.adjusted_total_and_request_field(adjust);
        refusals.add_if(total > i128::from(STOCK_MAX), Refusal::Invalid(field));
        self.check_revision(&adjust.product, adjust.if_revision, refusals);
        refusals.add_if(product.is_archived, self.product_conflict(&adjust.product));
        if total != i128::from(product.total_units) {
            self.check_not_frozen(&adjust.product, refusals);
        }
        let (held, sold) = (self.held_units(&adjust.product), self.sold_units(&adjust.product));
        refusals.add_if(
            adjust.expected_sold.is_some_and(|expected| expected != sold),
            Refusal::SoldMismatch { sold },
        );
        refusals.add_if(total < i128::from(held + sold), Refusal::StockCommitted { held, sold });
    }

    fn adjusted_total_and_request_field(&self, adjust: &ChangeStock) -> (i128, InvalidField) {
        let stock = self.stock(&adjust.product);
        match adjust.change {
            StockChange::Delta(delta) => (i128::from(stock.total) + i128::from(delta), InvalidField::Delta),
            StockChange::Total(total) => (i128::from(total), InvalidField::Total),
            StockChange::OnHand(units) => (i128::from(units) + i128::from(stock.sold), InvalidField::Total),
        }
    }

    pub(crate) fn adjust_stock(&mut self, adjust: &ChangeStock) -> CommandSuccess {
        let total = u64::try_from(self.adjusted_total_and_request_field(adjust).0).expect("it was validated");
        let product = self.products.get_mut(&adjust.product).expect("existence was checked earlier");
        let delta = total.cast_signed() - product.total_units.cast_signed();
        product.total_units = total;
        CommandSuccess::Adjusted(Box::new(Adjustment {
            id: adjust.id,
            product: adjust.product.clone(),
            delta,
            reason: adjust.reason.clone(),
            stock: self.stock(&adjust.product),
            created_at: self.now,
        }))
    }

    fn product_conflict(&self, id: &ProductId) -> Refusal {
        Refusal::Conflict(ConflictingStatus::Product(self.product_status(id)))
    }

    fn product_success(&self, id: &ProductId, created: bool) -> CommandSuccess {
        CommandSuccess::Product { created, product: Box::new(self.product_view(id)) }
    }
}

/// Returns the longest time for which a reservation may hold its units.
pub(crate) fn hold_ms_max(mode: PaymentMode) -> u64 {
    if mode == PaymentMode::External { 14 * DAY_MS } else { DAY_MS }
}

/// Returns the invalid fields. The engine's refusal names only one field, which must be the first of these.
fn invalid_fields(terms: &SaleTerms) -> Vec<InvalidField> {
    let (shortest_hold, longest_hold) =
        (DurationMillis(1_000), DurationMillis(hold_ms_max(terms.payment_mode)));
    let checks = [
        (terms.stock > STOCK_MAX, InvalidField::Stock),
        (terms.price.amount > 5_000_000_000, InvalidField::Price),
        (terms.max_per_buyer < 1, InvalidField::MaxPerBuyer),
        (terms.max_per_buyer_in_group == Some(0), InvalidField::MaxPerBuyerInGroup),
        (
            terms.hold_duration < shortest_hold || terms.hold_duration > longest_hold,
            InvalidField::HoldSeconds,
        ),
        (terms.closes_at.is_some_and(|closes| closes <= terms.opens_at), InvalidField::ClosesAt),
        (!(1..=64).contains(&terms.lane_count), InvalidField::Lanes),
    ];
    checks.into_iter().filter(|&(is_invalid, _)| is_invalid).map(|(_, field)| field).collect()
}
