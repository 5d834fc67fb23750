//! Tests lists of reservations that span several shards. A list must have a single sort order, and a cursor
//! must stay usable after its record is purged.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use engine::command::{Cancel, InitShard, Reserve};
use engine::record_lists::{self, ListCursor, ListFilter, ShardListIndex};
use engine::view::{ReservationStatus, ReservationView};
use engine::{Command, DurationMillis, OrderId, Proposal, ReservationId, Shard, ShardId};

use crate::fixtures::{self, START_TIME, parse_valid, put_product, reserve_one_unit, sale_terms};

const SHARD_COUNT: u16 = 3;

/// Returns shards with 60 unpaid reservations in total, created one per second and round-robin.
fn shards_with_holds() -> Vec<Shard> {
    let mut shards: Vec<Shard> = (0..SHARD_COUNT).map(ShardId).map(Shard::new).collect();
    for shard in &mut shards {
        let secret = [u8::try_from(shard.id().0).expect("the value is small"); 16];
        apply(shard, 0, Command::InitShard(InitShard { secret }));
        apply(shard, 0, put_product(&format!("thing-{}", shard.id()), sale_terms(1_000, 100)));
    }
    for number in 0..60 {
        let shard =
            &mut shards[usize::try_from(number % u64::from(SHARD_COUNT)).expect("the value is small")];
        let command = reserve_command(shard.id(), number);
        apply(shard, number, command);
    }
    shards
}

fn apply(shard: &mut Shard, seconds: u64, command: Command) {
    let now = START_TIME.after(DurationMillis::from_secs(seconds));
    fixtures::apply(shard, now, [Proposal::new(command)]).assert_all_succeeded();
}

/// Returns a reservation id whose timestamp is one minute ahead of the shard's clock.
fn skewed_reservation_id(shard: ShardId, number: u64) -> ReservationId {
    ReservationId::new(
        shard,
        START_TIME.0 + 1_000 * (number + 60),
        number.wrapping_mul(0x9e37_79b9_7f4a_7c15),
    )
}

fn reserve_command(shard: ShardId, number: u64) -> Command {
    Command::Reserve(Reserve {
        reservation: skewed_reservation_id(shard, number),
        order: OrderId::new(shard, START_TIME.0, number),
        reference: number.is_multiple_of(2).then(|| parse_valid(&format!("cart-{}", number % 10))),
        ..reserve_one_unit(number, &format!("thing-{shard}"), &format!("buyer-{}", number % 4))
    })
}

fn list_all(
    shards: &[Shard],
    filter: &ListFilter<ReservationStatus>,
    page_size: usize,
) -> Vec<ReservationView> {
    let shard_lists: Vec<ShardListIndex> =
        shards.iter().map(|shard| ShardListIndex::new(shard.snapshot())).collect();
    let cursor = |id: ReservationId| shards[usize::from(id.shard().0)].reservation_cursor(id);
    let mut items = Vec::<ReservationView>::new();
    loop {
        let page = record_lists::list_reservations(
            &shard_lists,
            filter,
            items.last().map(|last| cursor(last.id)),
            page_size,
        );
        items.extend(page.items);
        if !page.has_more {
            return items;
        }
    }
}

#[test]
fn list_merges_all_shards_newest_first_at_any_page_size() {
    let shards = shards_with_holds();
    for page_size in [1, 7, 60, 100] {
        let listed = list_all(&shards, &ListFilter::default(), page_size);
        assert!(listed.is_sorted_by_key(|view| Reverse(view.created_at)), "pages of {page_size}");
        assert_eq!(listed.len(), 60, "pages of {page_size}");
    }
    let buyer = Some(parse_valid("buyer-2"));
    let by_buyer = list_all(&shards, &ListFilter { buyer, ..ListFilter::default() }, 4);
    assert_eq!(by_buyer.len(), 15);
    assert_eq!(by_buyer.iter().map(|view| view.id.shard()).collect::<BTreeSet<_>>().len(), 3);
    let unknown_buyer = Some(parse_valid("unknown"));
    assert_eq!(list_all(&shards, &ListFilter { buyer: unknown_buyer, ..ListFilter::default() }, 4), []);
}

#[test]
fn cursor_of_purged_record_is_approximated() {
    let shards = shards_with_holds();
    let shard_lists: Vec<ShardListIndex> =
        shards.iter().map(|shard| ShardListIndex::new(shard.snapshot())).collect();
    let count_after = |cursor: ListCursor| {
        record_lists::list_reservations(&shard_lists, &ListFilter::default(), Some(cursor), 100).items.len()
    };
    let existing_cursor = shards[0].reservation_cursor(skewed_reservation_id(ShardId(0), 30));
    assert_eq!(count_after(existing_cursor), 30, "the cursor of an existing record uses log time");
    let purged_id = ReservationId::new(ShardId(0), START_TIME.0 + 30_000, 1);
    assert!((30..=31).contains(&count_after(shards[0].reservation_cursor(purged_id))));
    assert_eq!(count_after(shards[0].reservation_cursor(ReservationId::default())), 0);
}

#[test]
fn status_change_is_listed_after_update() {
    let mut shards = shards_with_holds();
    let mut shard_lists = ShardListIndex::new(shards[1].snapshot());
    let held_count = |lists: &ShardListIndex| {
        let filter = ListFilter { status: Some(ReservationStatus::Held), ..ListFilter::default() };
        record_lists::list_reservations([lists], &filter, None, 100).items.len()
    };
    let cancel = Cancel { reservation: skewed_reservation_id(ShardId(1), 1), buyer: None };
    apply(&mut shards[1], 61, Command::Cancel(cancel));
    assert_eq!(held_count(&shard_lists), 20, "the lists should not change until they are updated");
    shard_lists.update(shards[1].snapshot());
    assert_eq!(held_count(&shard_lists), 19);
}

#[test]
fn lists_filter_by_reference_and_group() {
    let mut shards = shards_with_holds();
    let filter = |reference: &str, group: &str, buyer: &str| ListFilter {
        reference: reference.parse().ok(),
        group: group.parse().ok(),
        buyer: buyer.parse().ok(),
        ..ListFilter::default()
    };
    for (filter, count) in [
        (filter("cart-4", "", ""), 6),
        (filter("cart-5", "", ""), 0),
        (filter("", "thing-1", ""), 20),
        (filter("", "thing", ""), 0),
        (filter("cart-4", "thing-1", ""), 2),
        (filter("cart-4", "", "buyer-0"), 3),
    ] {
        assert_eq!(list_all(&shards, &filter, 4).len(), count, "{filter:?}");
    }
    let mut shard_lists = ShardListIndex::new(shards[1].snapshot());
    apply(&mut shards[1], 64, reserve_command(ShardId(1), 64));
    shard_lists.update(shards[1].snapshot());
    assert_eq!(
        record_lists::list_reservations([&shard_lists], &filter("cart-4", "", ""), None, 100).items.len(),
        3
    );
}
