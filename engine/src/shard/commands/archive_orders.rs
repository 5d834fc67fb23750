//! Moves settled orders between memory and archive files. An order is settled if it awaits neither the
//! payment provider nor an operator. Sales statistics and stock do not change, and no event is emitted.

use std::collections::BTreeSet;

use itertools::Itertools;

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::state::orders::archived_order::{ArchivedOrder, can_archive_order};
use crate::state::orders::refund::Refund;
use crate::types::archive::{ArchiveFile, ArchiveFileId, ArchiveOrders, ArchiveTotals, RestoreOrder};
use crate::types::limits::ARCHIVE_FILE_ORDERS_MAX;
use crate::types::{ConflictingStatus, OrderId, Refusal};

/// The refusal of a command that does not match the current orders or archive files.
const STALE_ARCHIVE_REFUSAL: Refusal = Refusal::Conflict(ConflictingStatus::ArchiveChanged);

pub(in crate::shard) fn archive_orders(ctx: &mut ApplyContext<'_>, command: &ArchiveOrders) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    let generation = shard.archive_manifest.generation();
    if (command.file.number, command.file.version) != (generation, generation)
        || command.orders.len() > ARCHIVE_FILE_ORDERS_MAX
    {
        return Err(STALE_ARCHIVE_REFUSAL);
    }
    let archivable_orders = command.orders.iter().map(|&id| find_archivable_order(shard, id));
    let (slots, orders): (Vec<StorageSlot>, Vec<ArchivedOrder>) =
        archivable_orders.collect::<Option<_>>().ok_or(STALE_ARCHIVE_REFUSAL)?;
    let are_orders_distinct = slots.iter().collect::<BTreeSet<_>>().len() == slots.len();
    let file = build_file_metadata(command.file, &orders)
        .filter(|_| are_orders_distinct && ArchiveOrders::new(command.file, &orders) == *command)
        .ok_or(STALE_ARCHIVE_REFUSAL)?;

    let keeps_buyer_unit_count = may_count_against_group_limit(shard, shard.orders.at(slots[0]).product);
    for slot in slots {
        remove_order(shard, slot, keeps_buyer_unit_count);
    }
    release_unused_memory(shard);
    shard.archive_manifest.put(file, &mut shard.digest);
    shard.archive_manifest.advance_generation(&mut shard.digest);
    OK_NO_RESPONSE
}

fn find_archivable_order(shard: &Shard, id: OrderId) -> Option<(StorageSlot, ArchivedOrder)> {
    let slot = shard.orders.find(id)?;
    let order = shard.orders.at(slot);
    let product = shard.products.at(order.product);
    let mut refunds: Vec<&Refund> =
        shard.refunds.iter_for_order(slot, None).map(|slot| shard.refunds.at(slot)).collect();
    refunds.reverse();
    let is_archivable = product.archived
        && !(order.can_be_withdrawn() && shard.cancellation_of(order.product).is_some())
        && shard.reservations.find(order.reservation).is_none()
        && can_archive_order(order, &refunds, shard.now);
    is_archivable.then(|| (slot, ArchivedOrder::new(order, product, shard.buyers.id(order.buyer), &refunds)))
}

/// Returns the metadata of a file with `orders`, or `None` if they are empty or differ in product or
/// currency.
fn build_file_metadata(id: ArchiveFileId, orders: &[ArchivedOrder]) -> Option<ArchiveFile> {
    let (product, currency) =
        orders.iter().map(|order| (&order.product, order.price.currency)).all_equal_value().ok()?;
    let (oldest_at, newest_at) = orders.iter().map(|order| order.created_at).minmax().into_option()?;
    let mut file = ArchiveFile {
        id,
        product: product.clone(),
        currency,
        line_totals: Default::default(),
        position_count: u16::try_from(orders.len()).ok()?,
        restored_positions: BTreeSet::new(),
        newest_at,
        oldest_at,
        totals: ArchiveTotals::from_orders(orders),
    };
    for order in orders.iter() {
        file.combine_line_totals(order, u64::saturating_add);
    }
    Some(file)
}

/// Returns whether a per-buyer limit on the whole product group may still need to count this product's
/// archived orders. That is so if the sale or one of its products has such a limit, or a product is not
/// archived and so can still get one. If this returns `false`, the caller forgets how many units each buyer bought. A product
/// that joins the group later then does not count these orders.
fn may_count_against_group_limit(shard: &Shard, product_slot: StorageSlot) -> bool {
    let mut group_products = shard.products.iter_same_group(product_slot);
    group_products.any(|member| !member.archived || shard.group_limit(member).is_some())
}

fn remove_order(shard: &mut Shard, slot: StorageSlot, keeps_buyer_unit_count: bool) {
    let order = shard.orders.at(slot);
    let buyer = order.buyer;
    let lines = shard.sold_lines(order);
    shard.remove_buyer_units(buyer, &lines);
    if keeps_buyer_unit_count && !shard.buyers.id(buyer).is_erased() {
        for (product, units) in lines {
            shard.set_archived_units(
                buyer,
                product,
                shard.archived_units.get(buyer, product).saturating_add(units),
            );
        }
    }
    shard.remove_order_and_refunds(slot);
}

/// Frees the unused parts of the arrays that are indexed by [`StorageSlot`]. This is done when archiving,
/// because doing it after every removal would slow down a running sale.
fn release_unused_memory(shard: &mut Shard) {
    shard.buyers.release_unused();
    shard.orders.release_unused_memory();
    shard.timers.release_unused_memory();
}

pub(in crate::shard) fn restore_order(ctx: &mut ApplyContext<'_>, command: &RestoreOrder) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    let hash_key = shard.hash_key.ok_or(Refusal::NotReady)?;
    let mut order = command.order.clone();
    let file = shard.archive_manifest.file(command.file.number).filter(|file| {
        file.id == command.file
            && command.position < file.position_count
            && !file.restored_positions.contains(&command.position)
            && (&file.product, file.currency) == (&order.product, order.price.currency)
            && file.totals.is_at_least(&order.totals())
            && order.line_totals().iter().all(|(product, _)| file.line_totals.contains_key(product))
            && order.is_archivable(shard.now)
    });
    let mut file = ArchiveFile::clone(file.ok_or(STALE_ARCHIVE_REFUSAL)?);
    let product = shard.products.find(&hash_key, &order.product).ok_or(STALE_ARCHIVE_REFUSAL)?;
    let mut refund_ids = BTreeSet::new();
    if shard.orders.find(order.id()).is_some()
        || !order.refund_ids().all(|id| refund_ids.insert(id) && shard.refunds.find(id).is_none())
    {
        return Err(STALE_ARCHIVE_REFUSAL);
    }

    shard.erased_buyers().redact_order(file.id.number, &mut order);
    add_restored_order(shard, &hash_key, product, &order);
    file.restored_positions.insert(command.position);
    file.totals = file.totals.minus(&order.totals());
    // Apply cannot prove that the order is from this file, so the totals of its lines may not be in the file's.
    file.combine_line_totals(&order, u64::saturating_sub);
    shard.archive_manifest.put(file, &mut shard.digest);
    shard.archive_manifest.advance_generation(&mut shard.digest);
    OK_NO_RESPONSE
}

fn add_restored_order(
    shard: &mut Shard,
    hash_key: &[u8; 16],
    product: StorageSlot,
    archived_order: &ArchivedOrder,
) {
    let buyer = shard.buyers.find_or_add(hash_key, archived_order.buyer());
    let order = archived_order.to_order(product, buyer);
    let lines = shard.sold_lines(&order);
    let slot = shard.add_order(order);
    // The statistics kept counting the order while it was archived, so undo the second count that
    // `shard.add_order` just made.
    shard.stats.remove_order(shard.orders.at(slot), &shard.products);
    for refund in archived_order.to_refunds(slot) {
        shard.add_refund(refund);
    }
    shard.add_buyer_units(buyer, &lines);
    // The buyer has no archived units if no limit needed them when the order was archived, or after an erasure.
    for (product, units) in lines {
        shard.set_archived_units(
            buyer,
            product,
            shard.archived_units.get(buyer, product).saturating_sub(units),
        );
    }
}

/// Replaces a file with a new version that omits the orders that were restored to memory. Their positions are
/// left empty.
pub(in crate::shard) fn rewrite_file(ctx: &mut ApplyContext<'_>, id: ArchiveFileId) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    let old_file = shard
        .archive_manifest
        .file(id.number)
        .filter(|_| id.version == shard.archive_manifest.generation())
        .ok_or(STALE_ARCHIVE_REFUSAL)?;
    let file = ArchiveFile { id, restored_positions: BTreeSet::new(), ..ArchiveFile::clone(old_file) };
    shard.archive_manifest.put(file, &mut shard.digest);
    shard.archive_manifest.advance_generation(&mut shard.digest);
    OK_NO_RESPONSE
}
