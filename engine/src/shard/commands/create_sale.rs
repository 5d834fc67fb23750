//! Creates a group with its products, settings and access mode. No attempt can come between those, so a buyer never
//! meets a sale that lacks its limit or its draw.
//!
//! The group is empty, so the checks that the separate commands make against its state can be made within the command.

use std::collections::BTreeSet;

use super::put_product;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::{access, sale_settings};
use crate::types::access::AccessMode;
use crate::types::limits::{NEW_SALE_PRODUCTS_MAX, PRODUCTS_PER_SHARD};
use crate::types::sale::{CreateSale, NewProduct, SaleSettings, SaleView};
use crate::types::{CommandSuccess, ConflictingStatus, GroupFeature, InvalidField, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &CreateSale) -> HandlerResult {
    let CreateSale { group, products, settings, mode } = command;
    ctx.check_operator_idempotency_key_limit()?;
    validate(command)?;
    access::check_first_mode(ctx.shard, mode)?;

    ctx.check_idempotency_key_unused()?;
    if ctx.shard.products.oldest_in_group(group).is_some() {
        return Err(Refusal::Conflict(ConflictingStatus::GroupExists));
    }
    if ctx.shard.products.len() + products.len() > PRODUCTS_PER_SHARD {
        return Err(Refusal::Invalid(InvalidField::Products));
    }
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;

    let mut sale = SaleView::unset(group);
    if *settings != SaleSettings::default() {
        sale.revision = 1;
        sale.settings = settings.clone();
        ctx.shard.sales.put(sale.clone(), &mut ctx.shard.digest);
    }

    for product in products {
        put_product::add(ctx, &hash_key, product.clone());
    }
    let first = ctx.shard.products.oldest_in_group(group).expect("a sale has at least one product");
    access::replace_access_mode(ctx.shard, group, first, mode);

    Ok((CommandSuccess::Sale(Box::new(sale)), IdempotencyTarget::Admin))
}

fn validate(CreateSale { group, products, settings, mode }: &CreateSale) -> Result<(), Refusal> {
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
