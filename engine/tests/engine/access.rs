//! Tests queues, waitlists and draws (lotteries) that have more work than fits in one batch. Also tests the
//! fairness of the shuffle, which orders the buyers who join a queue before it opens.

use std::collections::BTreeMap;
use std::ops::Range;

use engine::access::{
    AccessCommand, DrawPhase, EntryStatus, EntryView, JoinRequest, ListName, Mode, QueueSettings, QueueState,
    QueueView,
};
use engine::command::AdjustStock;
use engine::limits::{
    ACCESS_RETENTION, ACCESS_STEPS_PER_BATCH, ADMIT_BUYERS_MAX, ALLOCATE_ENTRIES_MAX, LIST_ENTRIES_MAX,
    RETENTION,
};
use engine::{
    Batch, BuyerId, Command, Event, EventPayload, LogDuration, LogTime, Outcome, Proposal, Refusal,
    SaleTerms, Shard, ShardId,
};

use crate::fixtures::{
    ACTIVATE_RULES_2, Applied, INIT, START, access, adjustment_id, apply, draw_mode, one_unit, put_product,
    put_with_waitlist, queue_settings, reloaded, sale_terms, set_mode, snapshot_contains, text,
};

/// Enough buyers that any work for all of them takes several batches.
#[expect(clippy::cast_possible_truncation, reason = "the budget is a few thousand")]
const CROWD: u32 = 3 * ACCESS_STEPS_PER_BATCH as u32;
const OPENING: LogTime = LogTime(START.0 + 60_000);

struct Shop {
    shard: Shard,
    now: LogTime,
}

impl Shop {
    fn new(commands: impl IntoIterator<Item = Command>) -> Shop {
        let mut shop = Shop { shard: Shard::new(ShardId(0)), now: START };
        shop.execute([INIT, ACTIVATE_RULES_2]);
        shop.execute(commands);
        shop
    }

    #[track_caller]
    fn execute(&mut self, commands: impl IntoIterator<Item = Command>) {
        apply(&mut self.shard, self.now, commands.into_iter().map(Proposal::new)).assert_done();
    }

    /// Applies a batch to the shard and to a replica just loaded from its snapshot, and compares the two.
    fn apply_on_both(&mut self, commands: impl IntoIterator<Item = Command>) -> Applied {
        // A batch's work budget grows with the time since the last batch. This delay gives the maximum.
        self.now = self.now.after(LogDuration(20));
        let observe =
            |shard: &Shard| (shard.hash(), shard.next_deadline(), shard.next_purge(), shard.access_tasks());
        let mut replica = reloaded(&self.shard);
        assert_eq!(observe(&replica), observe(&self.shard), "after loading");
        let proposals: Vec<_> = commands.into_iter().map(Proposal::new).collect();
        let applied = apply(&mut self.shard, self.now, proposals.clone());
        assert!(apply(&mut replica, self.now, proposals) == applied, "the outcomes or events differ");
        assert_eq!(observe(&replica), observe(&self.shard), "after the batch");
        assert_eq!(self.shard.hash(), self.shard.recomputed_hash());
        applied
    }

    fn has_due_work(&self) -> bool {
        [self.shard.next_deadline(), self.shard.next_purge()].iter().flatten().any(|&time| time <= self.now)
    }

    /// Applies empty batches until nothing is due. Returns their events, and asserts that several batches
    /// were needed.
    #[track_caller]
    fn finish_work(&mut self) -> Vec<Event> {
        let mut batches = Vec::new();
        while self.has_due_work() {
            assert!(batches.len() < 50, "the work does not end");
            batches.push(self.apply_on_both([]).events);
        }
        assert!(batches.len() >= 2, "one batch should not do all the work");
        batches.concat()
    }

    /// Returns the queue entry of the buyer with this number.
    fn place(&self, number: u32) -> EntryView {
        self.shard.entry(&ListName::Queue(text("x")), &buyer(number)).expect("the buyer has a place")
    }

    fn queue(&self) -> QueueView {
        self.shard.access(&text("x")).ok().and_then(|view| view.queue).expect("the group has a queue")
    }

    /// Returns whether the shard's snapshot contains the id of any numbered buyer.
    fn stores_buyers(&self) -> bool {
        snapshot_contains(&self.shard, b"buyer-")
    }
}

fn buyer(number: u32) -> BuyerId {
    text(&format!("buyer-{number}"))
}

fn joins(buyers: Range<u32>, request: JoinRequest) -> impl Iterator<Item = Command> {
    buyers.map(move |number| access(AccessCommand::Join(buyer(number), request.clone())))
}

fn queue(group: &str) -> JoinRequest {
    JoinRequest::Queue(text(group))
}

fn waitlist(product: &str) -> JoinRequest {
    JoinRequest::Waitlist { product: text(product), quantity: 1 }
}

fn restock(product: &str, units: u32) -> Command {
    let (id, product, reason) = (adjustment_id(1), text(product), text("a delivery"));
    Command::AdjustStock(AdjustStock { id, product, delta: units.into(), reason })
}

fn shuffle(seed: u128) -> Command {
    access(AccessCommand::Shuffle { queue: 0, seed: seed.to_le_bytes() })
}

/// Returns a shop at the opening of a paused queue that `buyers` buyers joined early.
fn opened_queue(buyers: u32) -> Shop {
    let settings = QueueSettings { opens_at: Some(OPENING), paused: true, ..queue_settings(CROWD) };
    let mut shop = Shop::new([put_product("x", sale_terms(10, 1)), set_mode("x", Mode::Queue(settings))]);
    shop.execute(joins(0..buyers, queue("x")));
    shop.now = OPENING;
    shop
}

fn buyers_with(status: EntryStatus, events: &[Event]) -> Vec<BuyerId> {
    let buyers = events.iter().filter_map(|event| match &event.payload {
        EventPayload::Access(event) if event.entry.status == status => Some(event.buyer.clone()),
        _ => None,
    });
    buyers.collect()
}

#[test]
fn large_queue_is_shuffled_admitted_and_purged_over_several_batches() {
    let mut shop = opened_queue(CROWD);
    shop.apply_on_both([]);
    shop.apply_on_both([shuffle(1)].into_iter().chain(joins(CROWD..CROWD + 1, queue("x")))).assert_done();
    assert_eq!((shop.queue().state, shop.place(0).ahead), (QueueState::Shuffling, None));
    shop.finish_work();
    let order: BTreeMap<_, _> = (0..=CROWD).map(|number| (shop.place(number).ahead, buyer(number))).collect();
    assert!(order.keys().copied().eq((0..=CROWD).map(Some)), "each position is taken once");
    assert_eq!(shop.place(CROWD).ahead, Some(CROWD), "a buyer who joins during the shuffle is last");

    let mut events = shop.apply_on_both([set_mode("x", Mode::Queue(queue_settings(CROWD + 1)))]).events;
    events.extend(shop.finish_work());
    assert!(buyers_with(EntryStatus::Admitted, &events).iter().eq(order.values()));

    // An admission is unusable from its deadline on, even before the step that ends it.
    shop.now = shop.now.after(shop.queue().settings.admission);
    let last = Command::Reserve(one_unit(1, "x", &buyer(CROWD)));
    assert!(matches!(shop.apply_on_both([last]).outcomes[0], Outcome::Refused(Refusal::NotAdmitted(_))));
    shop.finish_work();
    assert_eq!((shop.queue().active, shop.queue().no_show_total), (0, u64::from(CROWD) + 1));

    assert!(shop.stores_buyers());
    shop.now = shop.now.after(RETENTION);
    shop.finish_work();
    assert!(!shop.stores_buyers());
}

#[test]
fn nobody_is_admitted_before_the_shuffle_is_complete() {
    let mut shop = opened_queue(CROWD);
    shop.execute([set_mode("x", Mode::Queue(queue_settings(1))), shuffle(1)]);
    assert_eq!(shop.queue().admitted_total, 0);
    let admitted = buyers_with(EntryStatus::Admitted, &shop.finish_work());

    let mut paused = opened_queue(CROWD);
    paused.execute([shuffle(1)]);
    paused.finish_work();
    let first = (0..CROWD).filter(|&number| paused.place(number).ahead == Some(0));
    assert_eq!(admitted, first.map(buyer).collect::<Vec<_>>());
}

#[test]
fn reservations_get_only_the_units_that_the_waitlist_is_not_owed() {
    const SPARE: u32 = 2;
    let mut shop = Shop::new([put_with_waitlist("x", sale_terms(0, 1))]);
    shop.execute(joins(0..CROWD / 3, waitlist("x")));
    let (mut commands, mut events, mut reserved) =
        (vec![restock("x", CROWD / 3 + SPARE)], Vec::new(), Vec::new());
    for number in 0..20 {
        commands.push(Command::Reserve(one_unit(number, "x", &format!("bot-{number}"))));
        let applied = shop.apply_on_both(std::mem::take(&mut commands));
        reserved.push(matches!(applied.outcomes.last(), Some(Outcome::Done(_))));
        events.extend(applied.events);
        assert!(number > SPARE.into() || shop.has_due_work(), "offers should still be pending");
    }
    assert_eq!(reserved, (0..20).map(|number| number < SPARE).collect::<Vec<_>>());
    assert_eq!(buyers_with(EntryStatus::Offered, &events), (0..CROWD / 3).map(buyer).collect::<Vec<_>>());
}

#[test]
fn a_queue_admits_while_many_waitlists_use_up_the_budget() {
    let mut shop = Shop::new([put_product("q", sale_terms(1, 1))]);
    shop.execute([set_mode(
        "q",
        Mode::Queue(QueueSettings { opens_at: Some(OPENING), ..queue_settings(1) }),
    )]);
    for product in (0..40).map(|size| format!("x.{size}")) {
        shop.execute([put_with_waitlist(&product, SaleTerms { opens_at: OPENING, ..sale_terms(100, 1) })]);
        shop.execute(joins(0..100, waitlist(&product)));
    }
    shop.now = OPENING;
    shop.apply_on_both(joins(0..1, queue("q")));
    assert_eq!(buyers_with(EntryStatus::Admitted, &shop.apply_on_both([]).events), [buyer(0)]);
    assert!(shop.has_due_work(), "offers should still be pending");
}

#[test]
fn frequent_batches_each_do_less_work() {
    let mut shop = Shop::new([put_with_waitlist("x", sale_terms(0, 1))]);
    shop.execute(joins(0..CROWD, waitlist("x")).chain([restock("x", CROWD)]));
    let offers = [1, 10].map(|elapsed| {
        shop.now = shop.now.after(LogDuration(elapsed));
        buyers_with(EntryStatus::Offered, &apply(&mut shop.shard, shop.now, []).events).len()
    });
    assert!(offers[0] > 0 && offers[0] * 5 < offers[1], "{offers:?}");
}

#[test]
fn other_groups_progress_during_a_large_shuffle() {
    let mut shop = opened_queue(CROWD);
    shop.execute([put_product("y", sale_terms(1, 1)), set_mode("y", Mode::Queue(queue_settings(1)))]);
    shop.execute([put_with_waitlist("z", sale_terms(0, 1)), put_product("plain", sale_terms(1, 1))]);
    shop.execute(joins(0..1, waitlist("z")));
    let others = [restock("z", 1), Command::Reserve(one_unit(1, "plain", "alice"))];
    shop.apply_on_both([shuffle(1)].into_iter().chain(others).chain(joins(1..2, queue("y")))).assert_done();
    let events = shop.apply_on_both([]).events;
    assert_eq!(shop.queue().state, QueueState::Shuffling);
    assert_eq!(buyers_with(EntryStatus::Offered, &events), [buyer(0)]);
    assert_eq!(buyers_with(EntryStatus::Admitted, &events), [buyer(1)]);
}

#[test]
fn dropped_lists_disappear_at_once_and_are_deleted_over_several_batches() {
    let mut shop = opened_queue(CROWD);
    shop.execute([put_with_waitlist("y", sale_terms(0, 1))]);
    shop.execute(joins(0..CROWD, waitlist("y")));
    let open = access(AccessCommand::SetMode { group: text("x"), mode: Mode::Open, force: true });
    let clear = access(AccessCommand::ClearWaitlist(text("y")));
    let commands = [open, clear, set_mode("x", Mode::Queue(queue_settings(1))), restock("y", 1)];
    shop.apply_on_both(commands).assert_done();
    assert_eq!(shop.shard.entry(&ListName::Queue(text("x")), &buyer(CROWD - 1)), Err(Refusal::NotFound));
    shop.apply_on_both([Command::Reserve(one_unit(1, "y", "alice"))]).assert_done();
    assert!(shop.stores_buyers());
    assert_eq!(shop.finish_work(), []);
    assert!(!shop.stores_buyers());
}

#[test]
fn large_draw_is_allocated_in_parts_and_purged() {
    let terms = SaleTerms { closes_at: Some(OPENING.after(RETENTION)), ..sale_terms(1_500, 1) };
    let mut shop = Shop::new([put_product("x", terms), set_mode("x", draw_mode(OPENING))]);
    shop.execute(joins(0..CROWD / 2, JoinRequest::Draw { product: text("x"), quantity: 1, ticket: [0; 32] }));
    shop.now = OPENING;
    shop.apply_on_both([access(AccessCommand::CommitDraw { draw: 0, commitment: [1; 32] })]).assert_done();
    shop.apply_on_both([access(AccessCommand::RevealDraw { draw: 0, signature: [2; 48] })]).assert_done();
    let ranking: Vec<u32> = (0..CROWD / 2).rev().collect();
    let progress = |shop: &Shop| shop.shard.draw_snapshot(&text("x")).expect("the draw exists").view.progress;
    let allocate = |start, entries: &[u32]| {
        [access(AccessCommand::AllocateDraw { draw: 0, start, entries: entries.into() })]
    };
    let too_many = shop.apply_on_both(allocate(0, &ranking[..=ALLOCATE_ENTRIES_MAX]));
    assert!(matches!(too_many.outcomes[0], Outcome::Refused(_)));
    let mut events = Vec::new();
    for part in ranking.chunks(ALLOCATE_ENTRIES_MAX) {
        events.extend(shop.apply_on_both(allocate(progress(&shop).decided, part)).events);
    }
    let ranked: Vec<_> = ranking.into_iter().map(buyer).collect();
    assert_eq!(buyers_with(EntryStatus::Won, &events), ranked[..1_500]);
    assert_eq!(buyers_with(EntryStatus::Lost, &events), ranked[1_500..]);

    // No winner pays, so the next in the ranking get offers.
    shop.now = shop.now.after(LogDuration::from_secs(600));
    assert_eq!(buyers_with(EntryStatus::Offered, &shop.finish_work()), ranked[1_500..3_000]);

    shop.now = shop.now.after(ACCESS_RETENTION).after(RETENTION);
    shop.finish_work();
    shop.now = shop.now.after(RETENTION);
    shop.apply_on_both([]);
    assert_eq!((progress(&shop).phase, shop.stores_buyers()), (DrawPhase::Purged, false));
}

#[test]
fn every_order_of_four_buyers_is_equally_likely() {
    let mut counts = BTreeMap::<_, u32>::new();
    for seed in 0..24 * 200 {
        let mut shop = opened_queue(4);
        shop.execute([shuffle(seed)]);
        *counts.entry([0, 1, 2, 3].map(|number| shop.place(number).ahead)).or_default() += 1;
    }
    assert_eq!(counts.len(), 24);
    // With 23 degrees of freedom, a fair shuffle exceeds this once in a thousand sets of seeds.
    assert!(chi_square(counts.values(), 200.0) < 49.7, "{counts:?}");
}

#[test]
fn position_does_not_depend_on_the_time_of_arrival() {
    let mut shop = opened_queue(CROWD);
    shop.execute([shuffle(7)]);
    shop.finish_work();
    let tenth = |position: u32| (position * 10 / CROWD) as usize;
    let mut counts = [[0; 10]; 10];
    for number in 0..CROWD {
        counts[tenth(number)][tenth(shop.place(number).ahead.expect("the order is known"))] += 1;
    }
    // With 81 degrees of freedom, a fair shuffle exceeds this for one seed in a thousand.
    assert!(chi_square(counts.as_flattened(), f64::from(CROWD) / 100.0) < 126.1, "{counts:?}");
}

fn chi_square<'a>(counts: impl IntoIterator<Item = &'a u32>, expected: f64) -> f64 {
    counts.into_iter().map(|&count| (f64::from(count) - expected).powi(2) / expected).sum()
}

#[test]
fn full_list_refuses_only_new_buyers() {
    let mut shop =
        Shop::new([put_product("x", sale_terms(1, 1)), set_mode("x", Mode::Queue(queue_settings(1)))]);
    let admit = |buyers| access(AccessCommand::Admit { group: text("x"), buyers, expires_at: None });
    for first in (0..LIST_ENTRIES_MAX).step_by(ADMIT_BUYERS_MAX) {
        let proposals = vec![Proposal::new(admit((first..).take(ADMIT_BUYERS_MAX).map(buyer).collect()))];
        shop.shard.apply_without_events(&Batch { now: START, rules_version: 2, proposals }, &mut Vec::new());
    }
    let newcomer = || joins(LIST_ENTRIES_MAX..LIST_ENTRIES_MAX + 1, queue("x"));
    let commands = newcomer().chain([admit(vec![buyer(LIST_ENTRIES_MAX)])]).map(Proposal::new);
    let full = Outcome::Refused(Refusal::ListFull { limit: LIST_ENTRIES_MAX });
    assert_eq!(apply(&mut shop.shard, START, commands).outcomes, [full.clone(), full]);
    shop.execute(joins(0..1, queue("x")));
    shop.execute([access(AccessCommand::Leave(buyer(0), ListName::Queue(text("x"))))]);
    shop.execute(newcomer());
}
