//! Archives a product, and creates and updates its lanes.

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::state::products::product::Product;
use crate::state::products::stock_lane::Lane;
use crate::types::lane::SharedProductState;
use crate::types::{Feature, Stock};

pub(in crate::shard) fn archive(ctx: &mut ApplyContext<'_>, slot: StorageSlot) {
    ctx.shard.products.clear_sale_timers(slot);
    ctx.shard.products.mark_for_lane_sync_mut(slot).archived = true;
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
    let slot = shard.products.add(hash_key, Product { stock: Stock::default(), ..product });
    shard.products.set_lane(slot, Lane::new(index, source.terms.lane_count));
    slot
}

pub(in crate::shard) fn copy_terms(shard: &mut Shard, slot: StorageSlot, source: &SharedProductState) {
    let now = shard.now;
    let products = &mut shard.products;
    products.clear_sale_timers(slot);
    let product = products.mark_changed_mut(slot);
    product.revise(source.terms.clone(), source.details.clone());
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
