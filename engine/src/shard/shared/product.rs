//! Edits and archives a product, and creates and updates its lanes.

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::products::product::Product;
use crate::state::products::stock_lane::Lane;
use crate::types::lane::SharedProductState;
use crate::types::{Feature, OwnTerms, ProductDetails, SaleTerms, Stock};

/// What an operator can change of a product.
pub(in crate::shard) struct ProductEdit {
    pub(in crate::shard) terms: SaleTerms,
    pub(in crate::shard) own_terms: OwnTerms,
    pub(in crate::shard) details: ProductDetails,
    pub(in crate::shard) paused: bool,
}

impl ProductEdit {
    /// Returns an edit that changes nothing.
    pub(in crate::shard) fn of(product: &Product) -> ProductEdit {
        ProductEdit {
            terms: product.terms.clone(),
            own_terms: product.own_terms,
            details: product.details.0.clone(),
            paused: product.paused,
        }
    }
}

/// Updates a product, also with its sale's pause, and emits an event if clients can see a difference. Returns whether
/// they can.
pub(in crate::shard) fn edit(ctx: &mut ApplyContext<'_>, slot: StorageSlot, edit: ProductEdit) -> bool {
    let is_sale_paused = ctx.shard.sale_of(slot).schedule().is_paused;
    let products = &mut ctx.shard.products;
    let product = products.mark_digest_stale_mut(slot);
    let is_revised = product.terms != edit.terms || *product.details != edit.details;
    let was_paused = product.is_paused();
    product.own_terms = edit.own_terms;
    product.paused = edit.paused;
    product.is_sale_paused = is_sale_paused;
    if !is_revised && product.is_paused() == was_paused {
        return false;
    }

    products.clear_sale_timers(slot);
    products.mark_for_lane_sync_mut(slot);
    if is_revised {
        products.revise(slot, edit.terms, edit.details);
    }
    products.set_sale_timers(slot, ctx.shard.now);
    ctx.emit_product_event(slot);
    true
}

pub(in crate::shard) fn archive(ctx: &mut ApplyContext<'_>, slot: StorageSlot) {
    ctx.shard.products.clear_sale_timers(slot);
    let product = ctx.shard.products.mark_for_lane_sync_mut(slot);
    product.archived = true;
    product.is_sale_paused = false;
    if ctx.shard.has(Feature::Archive) {
        ctx.shard.products.record_archive_time(slot, ctx.shard.now);
    }
    ctx.emit_product_event(slot);
}

/// Adds a lane without stock.
pub(in crate::shard) fn add_lane(
    shard: &mut Shard,
    hash_key: &[u8; 16],
    index: u16,
    source: &SharedProductState,
) -> StorageSlot {
    let product = Product::new(source.product.clone(), source.terms.clone(), source.created_at);
    let slot = shard.products.add(hash_key, Product { stock: Stock::default(), ..product }, &mut shard.sales);
    shard.products.set_lane(slot, Lane::new(index, source.terms.lane_count));
    slot
}

pub(in crate::shard) fn copy_terms(shard: &mut Shard, slot: StorageSlot, source: &SharedProductState) {
    let now = shard.now;
    let products = &mut shard.products;
    products.clear_sale_timers(slot);
    products.mark_changed_mut(slot);
    products.revise(slot, source.terms.clone(), source.details.clone());
    let product = products.mark_digest_stale_mut(slot);
    product.revision = source.revision;
    product.paused = source.paused;
    product.archived |= source.archived;
    if let Some(lane) = &mut product.lane {
        lane.terms_version = source.sync_version;
    }
    products.record_archive_time(slot, now);
    products.set_sale_timers(slot, now);
    shard.begin_cancellation_round(slot, *source.cancellation_round);
}
