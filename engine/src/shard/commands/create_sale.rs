//! Creates a group with its products, settings and access mode. No attempt can come between those, so a buyer never
//! meets a sale that lacks its limit or its draw.
//!
//! The group is empty, so the checks that the separate commands make against its state can be made within the command.

use std::collections::BTreeSet;

use super::put_product;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::product::ProductEdit;
use crate::shard::shared::sale_terms::{self, SharedTerms, Span};
use crate::shard::{access, sale_settings};
use crate::types::access::AccessMode;
use crate::types::limits::{NEW_SALE_PRODUCTS_MAX, PRODUCTS_PER_SHARD};
use crate::types::sale::{CreateSale, NewProduct, SaleSettings, SaleView};
use crate::types::{
    CommandSuccess, ConflictingStatus, Feature, GroupFeature, InvalidField, OwnTerms, Refusal, UnixMillis,
};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &CreateSale) -> HandlerResult {
    let CreateSale { group, products, settings, schedule, mode } = command;
    ctx.check_operator_idempotency_key_limit()?;
    validate(command)?;
    let mut edits = Vec::from_iter(products.iter().map(to_edit));
    let mut mode = mode.clone();
    let mut follows_sale = false;
    if ctx.shard.has(Feature::SaleSchedules) {
        let span = resolve(command, &mut edits, ctx.now())?;
        // The command has the sale's opening wherever its request had none.
        mode.opening_mut().and_then(|opens_at| opens_at.take_if(|time| *time == schedule.opens_at));
        follows_sale = access::fit_to_sale(ctx.shard, None, &mut mode, span)?;
    }
    access::check_first_mode(ctx.shard, &mode)?;

    ctx.check_idempotency_key_unused()?;
    if ctx.shard.sales.find(group).is_some() {
        return Err(Refusal::Conflict(ConflictingStatus::GroupExists));
    }
    if ctx.shard.products.len() + products.len() > PRODUCTS_PER_SHARD {
        return Err(Refusal::Invalid(InvalidField::Products));
    }
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;

    // The sale comes first, so that the events of its products show its pause.
    let first_product = ctx.shard.products.next_slot();
    let number = ctx.shard.sales.find_or_add(group, first_product);
    let revision = u64::from(*settings != SaleSettings::default());
    let sale = SaleView { group: group.clone(), schedule: *schedule, revision, settings: settings.clone() };
    if sale != SaleView::unset(group) {
        ctx.shard.sales.set_view(number, sale.clone(), &mut ctx.shard.digest);
    }

    for (product, edit) in products.iter().zip(edits) {
        put_product::add(ctx, &hash_key, &product.id, edit);
    }
    access::replace_access_mode(ctx.shard, group, first_product, &mode);
    ctx.shard.set_follows_sale(first_product, follows_sale);

    Ok((CommandSuccess::Sale(Box::new(sale)), IdempotencyTarget::Admin))
}

fn to_edit(product: &NewProduct) -> ProductEdit {
    ProductEdit {
        terms: product.terms.clone(),
        own_terms: OwnTerms::default(),
        details: product.details.clone(),
        paused: product.is_paused,
    }
}

/// Derives the terms of the products, and returns the times between which they sell.
fn resolve(command: &CreateSale, edits: &mut [ProductEdit], now: UnixMillis) -> Result<Span, Refusal> {
    let shared =
        SharedTerms { schedule: command.schedule, max_per_buyer: command.settings.extension.max_per_buyer };
    let mut ids = BTreeSet::new();
    for (product, edit) in command.products.iter().zip(&mut *edits) {
        if !ids.insert(product.id.without_case()) {
            return Err(Refusal::Conflict(ConflictingStatus::SimilarId));
        }
        shared.take_stated(edit, product.inherited, None);
        sale_terms::check_window(&mut edit.terms, None)?;
    }
    Ok(Span::of(edits.iter().map(|edit| (&edit.terms, &edit.details)), now))
}

fn validate(CreateSale { group, products, settings, schedule: _, mode }: &CreateSale) -> Result<(), Refusal> {
    if !(1..=NEW_SALE_PRODUCTS_MAX).contains(&products.len()) {
        return Err(Refusal::Invalid(InvalidField::SaleProducts));
    }
    if !settings.is_valid() {
        return Err(Refusal::Invalid(InvalidField::SaleSettings));
    }

    let mut ids = BTreeSet::new();
    for (index, product) in (0..).zip(products) {
        if product.id.group() != &**group || !ids.insert(&product.id) {
            return Err(Refusal::Invalid(InvalidField::ListedProduct(index)));
        }
        validate_product(product, settings)?;
    }

    if matches!(mode, AccessMode::Draw(_)) {
        if settings.allows_carts {
            return Err(Refusal::Conflict(ConflictingStatus::DrawWith(GroupFeature::Carts)));
        }
        if products.iter().any(|product| *product.details.requires_code) {
            return Err(Refusal::Conflict(ConflictingStatus::DrawWith(GroupFeature::HiddenProducts)));
        }
    }
    Ok(())
}

fn validate_product(
    NewProduct { terms, details, .. }: &NewProduct,
    settings: &SaleSettings,
) -> Result<(), Refusal> {
    put_product::validate_terms(terms)?;
    put_product::validate_offer_duration(details, terms)?;
    if terms.lane_count > 1 {
        return Err(Refusal::Invalid(InvalidField::Lanes));
    }
    if *details.requires_code && details.has_waitlist {
        return Err(Refusal::Conflict(ConflictingStatus::HiddenWithWaitlist));
    }
    sale_settings::check_terms(settings, terms)
}
