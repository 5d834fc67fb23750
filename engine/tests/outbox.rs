//! Checks the outbox against a model that keeps every event and one cursor per consumer.

use std::collections::{BTreeMap, BTreeSet};

use engine::command::{Acknowledge, AdjustStock, Found, PutProduct};
use engine::limits::OUTBOX_BYTES_MAX;
use engine::{
    AdjustmentId, Batch, Command, ConsumerName, Description, Event, EventId, Field, INITIAL_RULES, Loader,
    LogTime, Money, NotTold, Outcome, PaymentMode, Proposal, Refusal, Shard, ShardId, Span,
};
use proptest::prelude::*;

const SHARD: ShardId = ShardId(3);
const NOW: LogTime = LogTime(1_795_737_600_000);

/// A shard and the model of its outbox.
struct World {
    shard: Shard,
    all: Vec<Event>,
    cursors: BTreeMap<ConsumerName, u64>,
}

#[derive(Clone, Debug)]
enum Deed {
    /// Produces this many events.
    Adjust(u8),
    Subscribe(u8),
    /// Acknowledges this percentage of a consumer's pending events.
    Acknowledge(u8, u64),
    Unsubscribe(u8),
    Reload,
}

impl World {
    fn new() -> World {
        let mut world = World { shard: Shard::new(SHARD), all: Vec::new(), cursors: BTreeMap::new() };
        world.apply(vec![Command::Found(Found { secret: [7; 16] }), put()]);
        world
    }

    fn apply(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        let proposals = commands.into_iter().map(Proposal::of).collect();
        let (mut outcomes, mut events) = (Vec::new(), Vec::new());
        self.shard.apply(&Batch { now: NOW, rules: INITIAL_RULES, proposals }, &mut outcomes, &mut events);
        self.all.extend(events);
        outcomes
    }

    fn does(&mut self, deed: &Deed) {
        match *deed {
            Deed::Adjust(count) => {
                self.apply((0..count).map(|_| adjust()).collect());
            }
            Deed::Subscribe(number) => {
                let newest = self.shard.event_sequence();
                self.cursors.entry(consumer(number)).or_insert(newest);
                self.apply(vec![Command::Subscribe(consumer(number))]);
            }
            Deed::Acknowledge(number, percent) => {
                let cursor = self.cursors.get(&consumer(number)).copied();
                let told = self.shard.event_sequence() - cursor.unwrap_or(0);
                let sequence = cursor.unwrap_or(0) + told * percent / 100;
                let outcomes = self.apply(vec![acknowledge(number, sequence)]);
                match self.cursors.get_mut(&consumer(number)) {
                    Some(cursor) => *cursor = sequence,
                    None => assert_eq!(outcomes, [Outcome::Refused(Refusal::NotFound)]),
                }
            }
            Deed::Unsubscribe(number) => {
                self.cursors.remove(&consumer(number));
                self.apply(vec![Command::Unsubscribe(consumer(number))]);
            }
            Deed::Reload => self.reload(),
        }
    }

    fn reload(&mut self) {
        let mut loader = Loader::new(SHARD);
        self.shard
            .capture()
            .chunks()
            .for_each(|chunk| loader.feed(&chunk).expect("a fresh snapshot should load"));
        let loaded = loader.finish().expect("a fresh snapshot should load");
        assert_eq!(loaded.hash(), self.shard.hash());
        self.shard = loaded;
    }

    fn check(&self) -> Result<(), TestCaseError> {
        prop_assert_eq!(self.shard.hash(), self.shard.recomputed_hash());
        let kept_behind = self.shard.kept_behind();
        prop_assert!(self.cursors.values().all(|cursor| kept_behind <= *cursor));
        let kept = self.all.iter().filter(|event| event.sequence > kept_behind).cloned();
        prop_assert_eq!(self.shard.events_behind(kept_behind, usize::MAX), Ok(kept.collect()));
        if let Some(before) = kept_behind.checked_sub(1) {
            prop_assert_eq!(self.shard.events_behind(before, 1), Err(NotTold::Behind));
        }
        for number in 0..4 {
            let consumer = consumer(number);
            let told = self.shard.untold(&consumer, usize::MAX);
            match self.cursors.get(&consumer) {
                None => prop_assert_eq!(told, Err(NotTold::Unknown)),
                Some(&cursor) => {
                    let behind = self.all.iter().filter(|event| event.sequence > cursor).cloned();
                    prop_assert_eq!(told, Ok(behind.collect::<Vec<_>>()));
                    let some = self.shard.untold(&consumer, 3).map(|events| events.len());
                    prop_assert!(some.is_ok_and(|some| some <= 3));
                }
            }
        }
        Ok(())
    }
}

fn consumer(number: u8) -> ConsumerName {
    format!("consumer-{number}").parse().expect("a name")
}

fn acknowledge(number: u8, sequence: u64) -> Command {
    Command::Acknowledge(Acknowledge { consumer: consumer(number), sequence })
}

fn adjust() -> Command {
    Command::AdjustStock(AdjustStock {
        id: AdjustmentId([1; 16]),
        product: "shoe".parse().expect("an id"),
        delta: 1,
        reason: "counted again, and this time by somebody else".parse().expect("a reason"),
    })
}

fn put() -> Command {
    let description = Description {
        name: "Shoe".parse().expect("a name"),
        price: Money { amount: 100, currency: "usd".parse().expect("a currency") },
        stock: 1,
        max_per_buyer: 1,
        max_per_buyer_in_group: None,
        hold: Span::from_secs(600),
        opens_at: LogTime(0),
        closes_at: None,
        payment: PaymentMode::External,
        lanes: 1,
    };
    Command::PutProduct(Box::new(PutProduct {
        product: "shoe".parse().expect("an id"),
        description,
        if_revision: None,
    }))
}

fn deed() -> impl Strategy<Value = Deed> {
    prop_oneof![
        4 => any::<u8>().prop_map(Deed::Adjust),
        1 => (0..4_u8).prop_map(Deed::Subscribe),
        3 => (0..4_u8, 0..=100_u64).prop_map(|(number, percent)| Deed::Acknowledge(number, percent)),
        1 => (0..4_u8).prop_map(Deed::Unsubscribe),
        1 => Just(Deed::Reload),
    ]
}

proptest! {
    /// A consumer receives every event since it subscribed until it acknowledges it, also across snapshots.
    #[test]
    fn consumers_are_told_of_everything_until_they_acknowledge_it(deeds in prop::collection::vec(deed(), 1..60)) {
        let mut world = World::new();
        for deed in &deeds {
            world.does(deed);
            world.check()?;
        }
    }
}

/// A consumer that never acknowledges gets an error and must resynchronize. Other consumers are unaffected.
#[test]
fn a_consumer_that_falls_behind_what_is_kept_starts_again() {
    let mut world = World::new();
    world.does(&Deed::Subscribe(0));
    world.does(&Deed::Subscribe(1));
    assert_eq!(world.shard.readable_behind(), world.shard.kept_behind());
    while world.shard.untold(&consumer(0), 1).is_ok() {
        world.apply((0..4_000).map(|_| adjust()).collect());
        world.does(&Deed::Acknowledge(1, 100));
    }
    // The outbox filled up to its byte limit, at about 100 bytes per event.
    let events = world.all.len();
    assert!((OUTBOX_BYTES_MAX / 200..OUTBOX_BYTES_MAX / 50).contains(&events), "{events}");
    let (kept, readable) = (world.shard.kept_behind(), world.shard.readable_behind());
    assert!(readable > kept + 10_000 && readable < kept + 100_000, "{kept} {readable}");
    assert_eq!(world.shard.untold(&consumer(0), 1), Err(NotTold::Behind));
    assert_eq!(world.shard.untold(&consumer(1), 1), Ok(Vec::new()));
    world.reload();
    assert_eq!(world.shard.untold(&consumer(0), 1), Err(NotTold::Behind));
    let newest = world.shard.event_sequence();
    world.apply(vec![acknowledge(0, newest), adjust()]);
    let told = world.shard.untold(&consumer(0), 9).expect("the consumer has caught up");
    assert_eq!(told.iter().map(|event| event.sequence).collect::<Vec<_>>(), [newest + 1]);
    assert_eq!(world.shard.hash(), world.shard.recomputed_hash());
}

/// An event's id is the same on every node, but differs if a restored backup reuses its sequence number.
#[test]
fn an_event_has_an_id_of_its_own() {
    let mut world = World::new();
    world.apply(vec![adjust(), adjust()]);
    let ids = |shard, later| -> Vec<EventId> {
        let at = |event: &Event| Event { at: LogTime(event.at.0 + later), ..event.clone() };
        world.all.iter().map(|event| at(event).id(shard)).collect()
    };
    let histories = [ids(SHARD, 0), ids(SHARD, 1), ids(ShardId(4), 0)];
    let all: BTreeSet<EventId> = histories.iter().flatten().copied().collect();
    assert_eq!(all.len(), 3 * world.all.len());
    assert_eq!(histories[0], ids(SHARD, 0));
    assert!(histories[0].is_sorted());
}

#[test]
fn there_are_so_many_consumers_and_no_more() {
    let mut world = World::new();
    let outcomes = world.apply((0..17).map(|number| Command::Subscribe(consumer(number))).collect());
    let (good, last) = outcomes.split_at(16);
    assert!(good.iter().all(|outcome| matches!(outcome, Outcome::Done(_))));
    assert_eq!(last, [Outcome::Refused(Refusal::Invalid(Field::Consumers))]);
    let future = world.shard.event_sequence() + 1;
    let outcomes = world.apply(vec![acknowledge(0, future)]);
    assert_eq!(outcomes, [Outcome::Refused(Refusal::Invalid(Field::Sequence))]);
}
