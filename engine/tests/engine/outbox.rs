//! Checks event consumers, and the events handed to the journal (the node's event files), against a model
//! that keeps every event and one cursor per consumer. Sequences start under rules (state machine) version 1,
//! where the state holds events too, and may activate version 2.

use std::collections::{BTreeMap, BTreeSet};

use engine::command::{Acknowledge, AdjustStock, Replay};
use engine::limits::OUTBOX_BYTES_MAX;
use engine::{
    AdjustmentId, Command, ConsumerName, Event, EventBlock, EventId, Extension, Field, LogTime, Outcome,
    Proposal, Refusal, Shard, ShardId,
};
use proptest::prelude::*;

use crate::fixtures::{
    ACTIVATE_RULES_2, INIT, START, apply, put_product, reloaded, sale_terms, snapshot_contains,
    take_journaled, text,
};

const SHARD: ShardId = ShardId(3);

/// A shard, its journal, and the model of its consumers.
struct World {
    shard: Shard,
    journal: BTreeMap<u64, Event>,
    events: Vec<Event>,
    consumers: BTreeMap<ConsumerName, Consumer>,
}

struct Consumer {
    cursor: u64,
    replay_count: u32,
    /// The events after this sequence number must be in the journal. A replay may go further back.
    is_owed_after: u64,
}

#[derive(Clone, Debug)]
enum Action {
    /// Produces this many events.
    Adjust(u8),
    Subscribe(u8),
    /// Acknowledges this percentage of a consumer's pending events.
    Acknowledge(u8, u64),
    /// Acknowledges all events, with the replay count from before the consumer's last replay.
    AcknowledgeLate(u8),
    /// Moves a consumer's cursor to this percentage of all events.
    Replay(u8, u64),
    Unsubscribe(u8),
    /// Activates rules version 2, in one batch with an event before and after it.
    Activate,
    /// Restarts from a snapshot. Under rules version 1, the journal is lost too, as on a node of the last
    /// release.
    Reload,
}

impl World {
    fn new() -> World {
        let shard = Shard::new(SHARD);
        let mut world =
            World { shard, journal: BTreeMap::new(), events: Vec::new(), consumers: BTreeMap::new() };
        world.apply(vec![INIT, put_product("shoe", sale_terms(1, 1))]);
        world
    }

    fn apply(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        let has_consumers = self.shard.consumers().next().is_some();
        let applied = apply(&mut self.shard, START, commands.into_iter().map(Proposal::new));
        let journaled = self.write_journal();
        assert_eq!(journaled, if has_consumers { applied.events.len() } else { 0 });
        self.events.extend(applied.events);
        applied.outcomes
    }

    /// Returns the number of events written.
    fn write_journal(&mut self) -> usize {
        let events = take_journaled(&mut self.shard);
        self.journal.extend(events.iter().map(|event| (event.sequence, event.clone())));
        events.len()
    }

    fn perform(&mut self, action: &Action) {
        let newest = self.shard.event_sequence();
        match *action {
            Action::Adjust(count) => {
                self.apply((0..count).map(|_| adjust()).collect());
            }
            Action::Subscribe(number) => {
                let new = Consumer { cursor: newest, replay_count: 0, is_owed_after: newest };
                self.consumers.entry(consumer(number)).or_insert(new);
                self.apply(vec![Command::Subscribe(consumer(number))]);
            }
            Action::Acknowledge(number, percent) => {
                let Some(state) = self.consumers.get_mut(&consumer(number)) else {
                    return assert_eq!(
                        self.apply(vec![acknowledge(number, 0, 0)]),
                        [Outcome::Refused(Refusal::NotFound)]
                    );
                };
                state.cursor += (newest - state.cursor) * percent / 100;
                if self.shard.rules_version() == 1 {
                    state.is_owed_after = state.cursor;
                }
                let command = acknowledge(number, state.cursor, state.replay_count);
                self.apply(vec![command]);
            }
            Action::AcknowledgeLate(number) => {
                if let Some(count) = self.shard.replay_count(&consumer(number)).checked_sub(1) {
                    self.apply(vec![acknowledge(number, newest, count)]);
                }
            }
            Action::Replay(number, percent) => self.replay(consumer(number), newest * percent / 100),
            Action::Unsubscribe(number) => {
                self.consumers.remove(&consumer(number));
                self.apply(vec![Command::Unsubscribe(consumer(number))]);
            }
            Action::Activate => {
                self.apply(vec![adjust(), ACTIVATE_RULES_2, adjust()]);
            }
            Action::Reload => {
                if self.shard.rules_version() == 1 {
                    self.journal.clear();
                }
                self.shard = reloaded(&self.shard);
                self.write_journal();
            }
        }
    }

    fn replay(&mut self, consumer: ConsumerName, sequence: u64) {
        let outcomes = self.apply(vec![Command::Replay(Replay { consumer: consumer.clone(), sequence })]);
        let refusal = match self.consumers.get_mut(&consumer) {
            _ if self.shard.rules_version() == 1 => Refusal::NotReady,
            _ if sequence > self.shard.event_sequence() => Refusal::Invalid(Field::Sequence),
            None => Refusal::NotFound,
            Some(state) => {
                (state.cursor, state.replay_count) = (sequence, state.replay_count + 1);
                return assert!(matches!(outcomes[..], [Outcome::Done(_)]), "{outcomes:?}");
            }
        };
        assert_eq!(outcomes, [Outcome::Refused(refusal)]);
    }

    fn check(&self) -> Result<(), TestCaseError> {
        prop_assert_eq!(self.shard.hash(), self.shard.recomputed_hash());
        let oldest_cursor = self.shard.oldest_cursor();
        prop_assert!(self.consumers.values().all(|state| oldest_cursor <= state.is_owed_after));
        let expected = self.events.iter().filter(|event| event.sequence > oldest_cursor);
        prop_assert!(expected.eq(self.journal.range(oldest_cursor + 1..).map(|(_, event)| event)));
        for consumer in (0..4).map(consumer) {
            let state = self.consumers.get(&consumer);
            prop_assert_eq!(self.shard.consumer_cursor(&consumer), state.map(|state| state.cursor));
            prop_assert_eq!(self.shard.replay_count(&consumer), state.map_or(0, |state| state.replay_count));
        }
        prop_assert!(self.shard.rules_version() == 1 || !snapshot_contains(&self.shard, b"counted again"));
        Ok(())
    }
}

fn consumer(number: u8) -> ConsumerName {
    text(&format!("consumer-{number}"))
}

fn acknowledge(number: u8, sequence: u64, replay_count: u32) -> Command {
    Command::Acknowledge(Acknowledge {
        consumer: consumer(number),
        replay_count: Extension(replay_count),
        sequence,
    })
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
        1 => (0..4_u8).prop_map(Action::AcknowledgeLate),
        1 => (0..4_u8, 0..=110_u64).prop_map(|(number, percent)| Action::Replay(number, percent)),
        1 => prop_oneof![1 => Just(Action::Activate), 2 => Just(Action::Reload)],
    ]
}

#[test]
fn journaled_events_are_skipped_without_changing_the_state() {
    for actions in [&[Action::Subscribe(0)][..], &[Action::Subscribe(0), Action::Activate]] {
        let [mut plain, mut skipping] = [(); 2].map(|()| World::new());
        for world in [&mut plain, &mut skipping] {
            actions.iter().for_each(|action| world.perform(action));
        }
        skipping.shard.set_journaled_through(skipping.shard.event_sequence() + 2);
        let [all, remaining] = [&mut plain.shard, &mut skipping.shard].map(|shard| {
            assert_eq!(apply(shard, START, (0..5).map(|_| Proposal::new(adjust()))).events.len(), 5);
            take_journaled(shard)
        });
        let skipped = if plain.shard.rules_version() == 1 { 0 } else { 2 };
        assert_eq!((remaining.as_slice(), skipping.shard.hash()), (&all[skipped..], plain.shard.hash()));
    }
}

proptest! {
    /// The journal has every event that a consumer must still receive, also after a restart from a snapshot
    /// and after the activation of rules version 2.
    #[test]
    fn no_event_of_a_consumer_is_lost(actions in prop::collection::vec(action(), 1..60)) {
        let mut world = World::new();
        for action in &actions {
            world.perform(action);
            world.check()?;
        }
    }
}

/// Under rules version 1, the outbox (the events kept in the state) exceeds its size limit. It must drop the
/// same events as replicas of the last release do, while the journal keeps them all.
#[test]
fn full_outbox_drops_events_from_the_state_but_not_from_the_journal() {
    let mut world = World::new();
    world.perform(&Action::Subscribe(0));
    let cursor = world.shard.event_sequence();
    while world.shard.oldest_cursor() <= cursor {
        world.apply((0..4_000).map(|_| adjust()).collect());
    }
    // The outbox filled up to its byte limit, at about 100 bytes per event.
    let events = world.events.len();
    assert!((OUTBOX_BYTES_MAX / 200..OUTBOX_BYTES_MAX / 50).contains(&events), "{events}");
    assert!(world.journal.keys().copied().eq(cursor + 1..=world.shard.event_sequence()));
    let oldest = world.shard.oldest_cursor();
    world.perform(&Action::Reload);
    world.apply(vec![ACTIVATE_RULES_2]);
    world.perform(&Action::Reload);
    assert_eq!(
        (world.shard.oldest_cursor(), world.shard.consumer_cursor(&consumer(0))),
        (oldest, Some(cursor))
    );
    assert!(world.journal.keys().copied().eq(oldest + 1..=world.shard.event_sequence()));
    assert_eq!(world.shard.hash(), world.shard.recomputed_hash());
}

#[test]
fn blocks_are_bounded_and_can_be_read_from_any_cursor() {
    let mut world = World::new();
    world.apply((0..2_000).map(|_| adjust()).collect());
    let mut blocks = Vec::new();
    let events: Vec<_> = world.events.iter().filter(|event| event.sequence != 11).collect();
    events.iter().for_each(|event| EventBlock::append(&mut blocks, event));
    assert!(
        blocks.len() > 3 && blocks.iter().all(|block| block.is_well_formed() && block.bytes.len() < 64 << 10)
    );
    assert_eq!((blocks[0].last_sequence(), blocks[1].first_sequence), (10, 12), "a gap ends a block");
    let decoded = blocks.iter().flat_map(|block| block.events_after(0)).map(Result::unwrap);
    assert!(decoded.eq(events.into_iter().cloned()));
    let sequences = |block: &EventBlock, cursor| -> Vec<u64> {
        block.events_after(cursor).map(|event| event.expect("the event should decode").sequence).collect()
    };
    assert_eq!([8, 10, u64::MAX].map(|cursor| sequences(&blocks[0], cursor)), [vec![9, 10], vec![], vec![]]);
    let slices = [0..=2, 4..=5, 10..=99, 11..=99].map(|range| blocks[0].slice(&range));
    assert!(slices.iter().flatten().all(EventBlock::is_well_formed));
    let sliced = slices.map(|slice| slice.map(|slice| sequences(&slice, 0)));
    assert_eq!(sliced, [Some(vec![1, 2]), Some(vec![4, 5]), Some(vec![10]), None]);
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
    let outcomes = world.apply(vec![acknowledge(0, future_sequence, 0)]);
    assert_eq!(outcomes, [Outcome::Refused(Refusal::Invalid(Field::Sequence))]);
}
