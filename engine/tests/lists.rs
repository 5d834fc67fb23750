//! Lists over several shards: one order for all, and cursors that outlive what they name.

use std::cmp::Reverse;

use engine::command::{Cancel, Found, PutProduct, Reserve};
use engine::lists::{self, Filter, Place, ShardLists};
use engine::view::{ReservationStatus, ReservationView};
use engine::{
    Batch, Command, Description, INITIAL_RULES, LogTime, Money, OrderId, PaymentMode, Proposal,
    ReservationId, Shard, ShardId, Span,
};

const START: u64 = 1_795_737_600_000;
const SHARDS: u16 = 3;

/// Holds `0..60`, one a second, on each shard in turn.
fn shards() -> Vec<Shard> {
    let mut shards: Vec<Shard> = (0..SHARDS).map(ShardId).map(Shard::new).collect();
    for shard in &mut shards {
        apply(shard, 0, Command::Found(Found { secret: [u8::try_from(shard.id().0).expect("few"); 16] }));
        apply(shard, 0, put(shard.id()));
    }
    for number in 0..60 {
        let shard = &mut shards[usize::try_from(number % u64::from(SHARDS)).expect("few")];
        let command = reserve(shard.id(), number);
        apply(shard, number, command);
    }
    shards
}

fn apply(shard: &mut Shard, seconds: u64, command: Command) {
    let mut outcomes = Vec::new();
    let batch = Batch {
        now: LogTime(START + 1_000 * seconds),
        rules: INITIAL_RULES,
        proposals: vec![Proposal::of(command)],
    };
    shard.apply_quietly(&batch, &mut outcomes);
    assert!(matches!(outcomes[..], [engine::Outcome::Done(_)]), "{outcomes:?}");
}

fn put(shard: ShardId) -> Command {
    let description = Description {
        name: "A thing".parse().expect("well formed"),
        price: Money { amount: 100, currency: "usd".parse().expect("well formed") },
        stock: 1_000,
        max_per_buyer: 100,
        max_per_buyer_in_group: None,
        hold: Span::from_secs(600),
        opens_at: LogTime(0),
        closes_at: None,
        payment: PaymentMode::External,
        lanes: 1,
    };
    let product = format!("thing-{shard}").parse().expect("well formed");
    Command::PutProduct(Box::new(PutProduct { product, description, if_revision: None }))
}

/// The clock of whoever made the id is a minute ahead.
fn id(shard: ShardId, number: u64) -> ReservationId {
    ReservationId::new(shard, START + 1_000 * (number + 60), number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn reserve(shard: ShardId, number: u64) -> Command {
    Command::Reserve(Reserve {
        reservation: id(shard, number),
        order: OrderId::new(shard, START, number),
        product: format!("thing-{shard}").parse().expect("well formed"),
        buyer: format!("buyer-{}", number % 4).parse().expect("well formed"),
        quantity: 1,
        metadata: Default::default(),
        reference: number
            .is_multiple_of(2)
            .then(|| format!("cart-{}", number % 10).parse().expect("well formed")),
        purchase: false,
    })
}

fn all(shards: &[Shard], filter: &Filter<ReservationStatus>, limit: usize) -> Vec<ReservationView> {
    let lists: Vec<ShardLists> = shards.iter().map(|shard| ShardLists::of(shard.capture())).collect();
    let place = |id: ReservationId| shards[usize::from(id.shard().0)].place_of_reservation(id);
    let mut all = Vec::<ReservationView>::new();
    loop {
        let page = lists::reservations(&lists, filter, all.last().map(|last| place(last.id)), limit);
        all.extend(page.items);
        if !page.has_more {
            return all;
        }
    }
}

#[test]
fn shards_are_listed_as_one_whatever_the_length_of_a_page() {
    let shards = shards();
    for limit in [1, 7, 60, 100] {
        let listed = all(&shards, &Filter::default(), limit);
        assert!(listed.is_sorted_by_key(|view| Reverse(view.created_at)), "pages of {limit}");
        assert_eq!(listed.len(), 60, "pages of {limit}");
    }
    let buyer = Some("buyer-2".parse().expect("well formed"));
    let of_buyer = all(&shards, &Filter { buyer, ..Filter::default() }, 4);
    assert_eq!(of_buyer.len(), 15);
    assert_eq!(
        of_buyer.iter().map(|view| view.id.shard().0).collect::<std::collections::BTreeSet<_>>().len(),
        3
    );
    let nobody = Some("somebody-else".parse().expect("well formed"));
    assert_eq!(all(&shards, &Filter { buyer: nobody, ..Filter::default() }, 4), []);
}

#[test]
fn a_list_goes_on_about_where_something_stood_that_is_forgotten() {
    let shards = shards();
    let lists: Vec<ShardLists> = shards.iter().map(|shard| ShardLists::of(shard.capture())).collect();
    let behind = |place: Place| lists::reservations(&lists, &Filter::default(), Some(place), 100).items.len();
    let known = shards[0].place_of_reservation(id(ShardId(0), 30));
    assert_eq!(behind(known), 30, "log time counts where the record is known");
    let forgotten = ReservationId::new(ShardId(0), START + 30_000, 1);
    assert!((30..=31).contains(&behind(shards[0].place_of_reservation(forgotten))));
    assert_eq!(behind(shards[0].place_of_reservation(ReservationId::default())), 0);
}

#[test]
fn what_changes_its_status_changes_its_list_once_the_lists_are_renewed() {
    let mut shards = shards();
    let mut lists = ShardLists::of(shards[1].capture());
    let held = |lists: &ShardLists| {
        let filter = Filter { status: Some(ReservationStatus::Held), ..Filter::default() };
        lists::reservations([lists], &filter, None, 100).items.len()
    };
    let cancel = Cancel { reservation: id(ShardId(1), 1), buyer: None };
    apply(&mut shards[1], 61, Command::Cancel(cancel));
    assert_eq!(held(&lists), 20, "they are of the moment when they were made");
    lists.renew(shards[1].capture());
    assert_eq!(held(&lists), 19);
}

#[test]
fn lists_filter_by_reference_and_group() {
    let mut shards = shards();
    let filter = |reference: &str, group: &str, buyer: &str| Filter {
        reference: reference.parse().ok(),
        group: group.parse().ok(),
        buyer: buyer.parse().ok(),
        ..Filter::default()
    };
    for (filter, count) in [
        (filter("cart-4", "", ""), 6),
        (filter("cart-5", "", ""), 0),
        (filter("", "thing-1", ""), 20),
        (filter("", "thing", ""), 0),
        (filter("cart-4", "thing-1", ""), 2),
        (filter("cart-4", "", "buyer-0"), 3),
    ] {
        assert_eq!(all(&shards, &filter, 4).len(), count, "{filter:?}");
    }
    let mut lists = ShardLists::of(shards[1].capture());
    apply(&mut shards[1], 64, reserve(ShardId(1), 64));
    lists.renew(shards[1].capture());
    assert_eq!(lists::reservations([&lists], &filter("cart-4", "", ""), None, 100).items.len(), 3);
}
