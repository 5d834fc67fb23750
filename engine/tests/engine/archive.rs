//! Tests order archiving, which moves the orders of finished sales from memory to files. These tests use
//! enough orders to fill whole files and to measure the memory that is released.

use allocation_counter::measure;
use engine::archive::{ArchiveOrders, ArchivedOrder, RestoreOrder};
use engine::command::{Refund, Reserve};
use engine::limits::{ARCHIVE_FILE_ORDERS_MAX, ARCHIVED_REFUNDS_MAX};
use engine::record_lists::{self, ListCursor, ListFilter, ShardListIndex};
use engine::{
    ApplyOutcome, Command, ConflictingStatus, PaymentMode, Proposal, Refusal, SaleTerms, Shard, ShardId,
    UnixMillis,
};

use crate::archive_files::FakeArchiveFiles;
use crate::fixtures::{
    INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, apply, order_id, parse_valid, proposal, put_product,
    refund_id, reload_from_snapshot, reserve_one_unit, sale_terms, usd,
};
use crate::sample_shards;

const TWO_DAYS_LATER: UnixMillis = UnixMillis(START_TIME.0 + 2 * 86_400_000);
const STALE_ARCHIVE_REFUSAL: ApplyOutcome =
    ApplyOutcome::Refused(Refusal::Conflict(ConflictingStatus::ArchiveChanged));

/// Returns a shard in which each of `count` buyers has ordered one ticket, with an idempotency key.
fn shard_with_orders(count: u32) -> Shard {
    let mut shard = Shard::new(ShardId(0));
    let terms = SaleTerms { payment_mode: PaymentMode::None, price: usd(1_000), ..sale_terms(1_000_000, 1) };
    apply(
        &mut shard,
        START_TIME,
        [INIT_SHARD, UPGRADE_STATE_MACHINE_TO_V2, put_product("ticket", terms)].map(Proposal::new),
    )
    .assert_all_succeeded();
    for number in 0..count {
        let reserve = reserve_one_unit(number.into(), "ticket", &format!("buyer-{number}"));
        let purchase = Command::Reserve(Reserve { order_immediately: true, ..reserve });
        apply(&mut shard, UnixMillis(START_TIME.0 + u64::from(number)), [proposal(Some(number), purchase)])
            .assert_all_succeeded();
    }
    shard
}

/// Archives the product, advances time until its reservations are purged, and returns the orders for each
/// archive file.
fn finish_sale(shard: &mut Shard) -> Vec<Vec<ArchivedOrder>> {
    apply_two_days_later(shard, Command::ArchiveProduct(parse_valid("ticket")));
    shard.snapshot().into_archive_files(TWO_DAYS_LATER).collect()
}

fn apply_two_days_later(shard: &mut Shard, command: Command) -> ApplyOutcome {
    apply(shard, TWO_DAYS_LATER, [Proposal::new(command)]).outcomes.remove(0)
}

fn archive_orders(shard: &mut Shard, files: &mut FakeArchiveFiles, orders: &[ArchivedOrder]) {
    let command = files.write(shard.archive_manifest().generation(), orders);
    apply(shard, TWO_DAYS_LATER, [Proposal::new(command)]).assert_all_succeeded();
}

#[test]
fn archiving_releases_the_memory_of_orders_and_buyers() {
    const ORDER_COUNT: u32 = 30_000;
    let retained_bytes = |count, is_archived: bool| {
        let mut shard = None;
        let allocated = measure(|| {
            let shard = shard.insert(shard_with_orders(count));
            for orders in finish_sale(shard).iter().filter(|_| is_archived) {
                archive_orders(shard, &mut FakeArchiveFiles::default(), orders);
            }
        });
        assert_eq!(
            shard.map(|shard| shard.order_count()),
            Some(if is_archived { 0 } else { count as usize })
        );
        allocated.bytes_current
    };
    let (small_sale_bytes, large_sale_bytes) =
        (retained_bytes(ORDER_COUNT, true), retained_bytes(2 * ORDER_COUNT, true));
    let unarchived_bytes = retained_bytes(ORDER_COUNT, false);
    let bytes_per_order = (large_sale_bytes - small_sale_bytes) / i64::from(ORDER_COUNT);
    assert!(
        bytes_per_order < 4 && small_sale_bytes < unarchived_bytes / 5,
        "{unarchived_bytes} bytes before, {small_sale_bytes} and {large_sale_bytes} after"
    );
}

#[test]
fn archiving_fills_files_in_listing_order_and_unlists_the_orders() {
    let (mut shard, mut files) = (shard_with_orders(5_000), FakeArchiveFiles::default());
    let mut index = ShardListIndex::new(shard.snapshot());
    let listed_orders = |index: &ShardListIndex| {
        record_lists::list_orders([index], &ListFilter::default(), None, usize::MAX).items
    };
    let orders_before = listed_orders(&index);
    let orders_by_file = finish_sale(&mut shard);
    assert_eq!(
        orders_by_file.iter().map(Vec::len).collect::<Vec<_>>(),
        [ARCHIVE_FILE_ORDERS_MAX, ARCHIVE_FILE_ORDERS_MAX, 904]
    );
    assert!(orders_by_file.iter().flatten().map(ArchivedOrder::view).eq(orders_before.iter().cloned()));
    assert!(orders_before.is_sorted_by_key(ListCursor::of_order));

    orders_by_file.iter().for_each(|orders| archive_orders(&mut shard, &mut files, orders));
    index.update(shard.snapshot());
    assert_eq!(
        (listed_orders(&index), shard.has_orders_of_finished_sales(TWO_DAYS_LATER)),
        (Vec::new(), false)
    );
    // Restore the orders on two replicas whose memory layouts differ, and check that they still agree.
    // `shard` reuses the memory pages that archiving released, while `loaded` has no free pages.
    let mut loaded = reload_from_snapshot(&shard);
    let restores = files
        .restore_commands(&shard)
        .into_iter()
        .rev()
        .map(|location| Proposal::new(Command::RestoreOrder(Box::new(location))));
    let restores: Vec<_> = restores.collect();
    for replica in [&mut shard, &mut loaded] {
        apply(replica, TWO_DAYS_LATER, restores.clone()).assert_all_succeeded();
        assert_eq!(
            (replica.archive_manifest().files().len(), replica.state_hash()),
            (0, replica.recompute_state_hash())
        );
    }
    index.update(shard.snapshot());
    assert_eq!((listed_orders(&index), shard.state_hash()), (orders_before, loaded.state_hash()));
}

#[test]
fn order_with_too_many_refunds_is_not_archived() {
    let mut shard = shard_with_orders(2);
    let refund = |order: u64, number: usize| {
        let id = refund_id(1_000 * order + number as u64);
        Proposal::new(Command::Refund(Refund {
            id,
            order: order_id(order),
            amount: Some(1),
            restock: false,
            lines: Default::default(),
            extension: Default::default(),
        }))
    };
    let refunds = (0..ARCHIVED_REFUNDS_MAX).flat_map(|number| [refund(0, number), refund(1, number)]);
    apply(&mut shard, START_TIME, refunds.chain([refund(1, ARCHIVED_REFUNDS_MAX)])).assert_all_succeeded();
    assert!(finish_sale(&mut shard).iter().flatten().map(ArchivedOrder::id).eq([order_id(0)]));
}

#[test]
fn malformed_files_are_refused() {
    let mut shard = shard_with_orders(2_100);
    let orders = finish_sale(&mut shard).concat();
    let hash = shard.state_hash();
    let repeated = [orders[0].clone(), orders[0].clone()];
    for orders in [&[][..], &repeated, &orders[..=ARCHIVE_FILE_ORDERS_MAX]] {
        assert_eq!(
            apply_two_days_later(&mut shard, FakeArchiveFiles::default().write(0, orders)),
            STALE_ARCHIVE_REFUSAL,
            "{} orders",
            orders.len()
        );
    }
    let Command::ArchiveOrders(valid) = FakeArchiveFiles::default().write(0, &orders[..2]) else {
        unreachable!()
    };
    let wrong_digest = ArchiveOrders { digest: valid.digest ^ 1, ..*valid };
    assert_eq!(
        apply_two_days_later(&mut shard, Command::ArchiveOrders(Box::new(wrong_digest))),
        STALE_ARCHIVE_REFUSAL
    );
    assert_eq!(shard.state_hash(), hash);
}

#[test]
fn restore_that_does_not_match_archive_file_is_refused() {
    let sample_shards::ArchivedSample { mut shard, archived_orders, commands } =
        sample_shards::archived_sample();
    let valid_restore = archived_orders
        .iter()
        .find(|entry| entry.order.provider_payment_ids().is_some())
        .expect("one such order is archived");
    let other_file_restore = archived_orders
        .iter()
        .find(|entry| entry.file != valid_restore.file)
        .expect("there are several files");
    let already_restored = commands.iter().find_map(|command| match command {
        Command::RestoreOrder(restore) => Some(restore.order.clone()),
        _ => None,
    });
    let invalid_restores = [
        RestoreOrder { position: 3, ..valid_restore.clone() },
        RestoreOrder { order: other_file_restore.order.clone(), ..*valid_restore },
        RestoreOrder { order: already_restored.expect("an order was restored"), ..*valid_restore },
    ];
    let hash = shard.state_hash();
    for invalid_restore in invalid_restores {
        assert_eq!(
            apply_two_days_later(&mut shard, Command::RestoreOrder(Box::new(invalid_restore))),
            STALE_ARCHIVE_REFUSAL
        );
    }
    assert_eq!(shard.state_hash(), hash);
}
