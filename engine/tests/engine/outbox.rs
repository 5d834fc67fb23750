//! Checks the outbox against a model that keeps every event and one cursor per consumer.

use std::collections::{BTreeMap, BTreeSet};

use engine::command::{Acknowledge, AdjustStock};
use engine::limits::OUTBOX_BYTES_MAX;
use engine::{
    AdjustmentId, Command, ConsumerName, Event, EventId, Field, LogTime, OutboxReadError, Outcome, Proposal,
    Refusal, Shard, ShardId,
};
use proptest::prelude::*;

use crate::fixtures::{INIT, START, apply, put_product, reloaded, sale_terms, text};

const SHARD: ShardId = ShardId(3);

/// A shard and the model of its outbox.
struct World {
    shard: Shard,
    events: Vec<Event>,
    cursors: BTreeMap<ConsumerName, u64>,
}

#[derive(Clone, Debug)]
enum Action {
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
        let mut world = World { shard: Shard::new(SHARD), events: Vec::new(), cursors: BTreeMap::new() };
        world.apply(vec![INIT, put_product("shoe", sale_terms(1, 1))]);
        world
    }

    fn apply(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        let applied = apply(&mut self.shard, START, commands.into_iter().map(Proposal::new));
        self.events.extend(applied.events);
        applied.outcomes
    }

    fn perform(&mut self, action: &Action) {
        match *action {
            Action::Adjust(count) => {
                self.apply((0..count).map(|_| adjust()).collect());
            }
            Action::Subscribe(number) => {
                let newest = self.shard.event_sequence();
                self.cursors.entry(consumer(number)).or_insert(newest);
                self.apply(vec![Command::Subscribe(consumer(number))]);
            }
            Action::Acknowledge(number, percent) => {
                let cursor = self.cursors.get(&consumer(number)).copied();
                let pending = self.shard.event_sequence() - cursor.unwrap_or(0);
                let sequence = cursor.unwrap_or(0) + pending * percent / 100;
                let outcomes = self.apply(vec![acknowledge(number, sequence)]);
                match self.cursors.get_mut(&consumer(number)) {
                    Some(cursor) => *cursor = sequence,
                    None => assert_eq!(outcomes, [Outcome::Refused(Refusal::NotFound)]),
                }
            }
            Action::Unsubscribe(number) => {
                self.cursors.remove(&consumer(number));
                self.apply(vec![Command::Unsubscribe(consumer(number))]);
            }
            Action::Reload => self.shard = reloaded(&self.shard),
        }
    }

    fn check(&self) -> Result<(), TestCaseError> {
        prop_assert_eq!(self.shard.hash(), self.shard.recomputed_hash());
        let oldest_cursor = self.shard.oldest_cursor();
        prop_assert!(self.cursors.values().all(|cursor| oldest_cursor <= *cursor));
        let retained = self.events.iter().filter(|event| event.sequence > oldest_cursor).cloned();
        prop_assert_eq!(self.shard.events_after(oldest_cursor, usize::MAX), Ok(retained.collect()));
        if let Some(before) = oldest_cursor.checked_sub(1) {
            prop_assert_eq!(self.shard.events_after(before, 1), Err(OutboxReadError::Lagged));
        }
        for number in 0..4 {
            let consumer = consumer(number);
            let pending = self.shard.unacknowledged_events(&consumer, usize::MAX);
            match self.cursors.get(&consumer) {
                None => prop_assert_eq!(pending, Err(OutboxReadError::UnknownConsumer)),
                Some(&cursor) => {
                    let expected = self.events.iter().filter(|event| event.sequence > cursor).cloned();
                    prop_assert_eq!(pending, Ok(expected.collect::<Vec<_>>()));
                    let page_len = self.shard.unacknowledged_events(&consumer, 3).map(|events| events.len());
                    prop_assert!(page_len.is_ok_and(|page_len| page_len <= 3));
                }
            }
        }
        Ok(())
    }
}

fn consumer(number: u8) -> ConsumerName {
    text(&format!("consumer-{number}"))
}

fn acknowledge(number: u8, sequence: u64) -> Command {
    Command::Acknowledge(Acknowledge { consumer: consumer(number), sequence })
}

fn adjust() -> Command {
    Command::AdjustStock(AdjustStock {
        id: AdjustmentId([1; 16]),
        product: text("shoe"),
        delta: 1,
        reason: text("counted again, this time by a second employee"),
    })
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        4 => any::<u8>().prop_map(Action::Adjust),
        1 => (0..4_u8).prop_map(Action::Subscribe),
        3 => (0..4_u8, 0..=100_u64).prop_map(|(number, percent)| Action::Acknowledge(number, percent)),
        1 => (0..4_u8).prop_map(Action::Unsubscribe),
        1 => Just(Action::Reload),
    ]
}

proptest! {
    /// A consumer receives every event since it subscribed until it acknowledges it, also across snapshots.
    #[test]
    fn events_are_delivered_until_acknowledged(actions in prop::collection::vec(action(), 1..60)) {
        let mut world = World::new();
        for action in &actions {
            world.perform(action);
            world.check()?;
        }
    }
}

/// A consumer that never acknowledges gets an error and must resynchronize. Other consumers are unaffected.
#[test]
fn lagging_consumer_must_resynchronize() {
    let mut world = World::new();
    world.perform(&Action::Subscribe(0));
    world.perform(&Action::Subscribe(1));
    assert_eq!(world.shard.earliest_safe_cursor(), world.shard.oldest_cursor());
    while world.shard.unacknowledged_events(&consumer(0), 1).is_ok() {
        world.apply((0..4_000).map(|_| adjust()).collect());
        world.perform(&Action::Acknowledge(1, 100));
    }
    // The outbox filled up to its byte limit, at about 100 bytes per event.
    let events = world.events.len();
    assert!((OUTBOX_BYTES_MAX / 200..OUTBOX_BYTES_MAX / 50).contains(&events), "{events}");
    let (oldest, safe) = (world.shard.oldest_cursor(), world.shard.earliest_safe_cursor());
    assert!(safe > oldest + 10_000 && safe < oldest + 100_000, "{oldest} {safe}");
    assert_eq!(world.shard.unacknowledged_events(&consumer(0), 1), Err(OutboxReadError::Lagged));
    assert_eq!(world.shard.unacknowledged_events(&consumer(1), 1), Ok(Vec::new()));
    world.shard = reloaded(&world.shard);
    assert_eq!(world.shard.unacknowledged_events(&consumer(0), 1), Err(OutboxReadError::Lagged));
    let newest = world.shard.event_sequence();
    world.apply(vec![acknowledge(0, newest), adjust()]);
    let pending = world.shard.unacknowledged_events(&consumer(0), 9).expect("the consumer has caught up");
    assert_eq!(pending.iter().map(|event| event.sequence).collect::<Vec<_>>(), [newest + 1]);
    assert_eq!(world.shard.hash(), world.shard.recomputed_hash());
}

/// An event's id is the same on every node, but differs if a restored backup reuses its sequence number.
#[test]
fn event_ids_are_unique() {
    let mut world = World::new();
    world.apply(vec![adjust(), adjust()]);
    let ids = |shard, offset| -> Vec<EventId> {
        let shifted =
            |event: &Event| Event { occurred_at: LogTime(event.occurred_at.0 + offset), ..event.clone() };
        world.events.iter().map(|event| shifted(event).id(shard)).collect()
    };
    let histories = [ids(SHARD, 0), ids(SHARD, 1), ids(ShardId(4), 0)];
    let unique: BTreeSet<EventId> = histories.iter().flatten().copied().collect();
    assert_eq!(unique.len(), 3 * world.events.len());
    assert_eq!(histories[0], ids(SHARD, 0));
    assert!(histories[0].is_sorted());
}

#[test]
fn consumers_per_shard_are_limited() {
    let mut world = World::new();
    let outcomes = world.apply((0..17).map(|number| Command::Subscribe(consumer(number))).collect());
    let (accepted, last) = outcomes.split_at(16);
    assert!(accepted.iter().all(|outcome| matches!(outcome, Outcome::Done(_))));
    assert_eq!(last, [Outcome::Refused(Refusal::Invalid(Field::Consumers))]);
    let future_sequence = world.shard.event_sequence() + 1;
    let outcomes = world.apply(vec![acknowledge(0, future_sequence)]);
    assert_eq!(outcomes, [Outcome::Refused(Refusal::Invalid(Field::Sequence))]);
}
