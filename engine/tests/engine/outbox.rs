//! Tests a shard's event consumers against a model that keeps every event and one cursor per consumer.
//!
//! The shard hands its events to a journal, an event log that a real node stores in files. Each test starts
//! under state machine version 1, where the shard's state also stores the events. Some tests then activate
//! version 2.

use std::collections::{BTreeMap, BTreeSet};

use engine::command::{AcknowledgeEvents, AdjustStock, ReplayEvents};
use engine::limits::OUTBOX_BYTES_MAX;
use engine::{
    AdjustmentId, ApplyOutcome, Command, ConsumerName, Event, EventBlock, EventId, InvalidField,
    OmittedIfDefault, Proposal, Refusal, Shard, ShardId, UnixMillis,
};
use proptest::prelude::*;

use crate::fixtures::{
    INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, apply, parse_valid, put_product,
    reload_from_snapshot, sale_terms, snapshot_contains, take_decoded_events,
};

const SHARD: ShardId = ShardId(3);

/// A shard, its journal, and the model of its consumers.
struct ShardAndModel {
    shard: Shard,
    journal: BTreeMap<u64, Event>,
    events: Vec<Event>,
    consumers: BTreeMap<ConsumerName, ModelConsumer>,
}

struct ModelConsumer {
    cursor: u64,
    replay_count: u32,
    /// The journal must contain the events after this sequence number. It is separate from `cursor`, because
    /// a replay can move `cursor` back to events that the journal never received.
    journal_required_after: u64,
}

#[derive(Clone, Debug)]
enum Action {
    /// Adjusts the stock this many times. Each adjustment produces one event.
    AdjustStock(u8),
    Subscribe(u8),
    /// Acknowledges a percentage of a consumer's pending events. The fields are the consumer and the
    /// percentage.
    Acknowledge(u8, u64),
    /// Acknowledges all events, but with an outdated replay count. This imitates an acknowledgement that was
    /// delayed until after a replay.
    AcknowledgeLate(u8),
    /// Moves a consumer's cursor to a percentage of all events. The fields are the consumer and the
    /// percentage.
    Replay(u8, u64),
    Unsubscribe(u8),
    /// Activates state machine version 2, in a batch that has one event before and one after the activation.
    UpgradeStateMachineToV2,
    /// Restarts from a snapshot. Under state machine version 1 it also clears the journal, to imitate an
    /// upgrade from the previous release, which had no journal.
    ReloadFromSnapshot,
}

impl ShardAndModel {
    fn new() -> ShardAndModel {
        let shard = Shard::new(SHARD);
        let mut system =
            ShardAndModel { shard, journal: BTreeMap::new(), events: Vec::new(), consumers: BTreeMap::new() };
        system.apply(vec![INIT_SHARD, put_product("shoe", sale_terms(1, 1))]);
        system
    }

    fn apply(&mut self, commands: Vec<Command>) -> Vec<ApplyOutcome> {
        let has_consumers = self.shard.consumers().next().is_some();
        let applied = apply(&mut self.shard, START_TIME, commands.into_iter().map(Proposal::new));
        let journaled_count = self.write_journal();
        assert_eq!(journaled_count, if has_consumers { applied.events.len() } else { 0 });
        self.events.extend(applied.events);
        applied.outcomes
    }

    /// Moves the shard's new events to the journal, and returns their number.
    fn write_journal(&mut self) -> usize {
        let events = take_decoded_events(&mut self.shard);
        self.journal.extend(events.iter().map(|event| (event.sequence, event.clone())));
        events.len()
    }

    fn perform(&mut self, action: &Action) {
        let newest_sequence = self.shard.event_sequence();
        match *action {
            Action::AdjustStock(count) => {
                self.apply((0..count).map(|_| adjust_stock_command()).collect());
            }
            Action::Subscribe(number) => {
                let new_consumer = ModelConsumer {
                    cursor: newest_sequence,
                    replay_count: 0,
                    journal_required_after: newest_sequence,
                };
                self.consumers.entry(consumer_name(number)).or_insert(new_consumer);
                self.apply(vec![Command::Subscribe(consumer_name(number))]);
            }
            Action::Acknowledge(number, percent) => {
                let Some(state) = self.consumers.get_mut(&consumer_name(number)) else {
                    return assert_eq!(
                        self.apply(vec![acknowledge_command(number, 0, 0)]),
                        [ApplyOutcome::Refused(Refusal::NotFound)]
                    );
                };
                state.cursor += (newest_sequence - state.cursor) * percent / 100;
                if self.shard.state_machine_version() == 1 {
                    state.journal_required_after = state.cursor;
                }
                let command = acknowledge_command(number, state.cursor, state.replay_count);
                self.apply(vec![command]);
            }
            Action::AcknowledgeLate(number) => {
                if let Some(count) = self.shard.replay_count(&consumer_name(number)).checked_sub(1) {
                    self.apply(vec![acknowledge_command(number, newest_sequence, count)]);
                }
            }
            Action::Replay(number, percent) => {
                self.replay(consumer_name(number), newest_sequence * percent / 100)
            }
            Action::Unsubscribe(number) => {
                self.consumers.remove(&consumer_name(number));
                self.apply(vec![Command::Unsubscribe(consumer_name(number))]);
            }
            Action::UpgradeStateMachineToV2 => {
                self.apply(vec![adjust_stock_command(), UPGRADE_STATE_MACHINE_TO_V2, adjust_stock_command()]);
            }
            Action::ReloadFromSnapshot => {
                if self.shard.state_machine_version() == 1 {
                    self.journal.clear();
                }
                self.shard = reload_from_snapshot(&self.shard);
                self.write_journal();
            }
        }
    }

    fn replay(&mut self, consumer: ConsumerName, sequence: u64) {
        let outcomes =
            self.apply(vec![Command::ReplayEvents(ReplayEvents { consumer: consumer.clone(), sequence })]);
        let refusal = match self.consumers.get_mut(&consumer) {
            _ if self.shard.state_machine_version() == 1 => Refusal::NotReady,
            _ if sequence > self.shard.event_sequence() => Refusal::Invalid(InvalidField::Sequence),
            None => Refusal::NotFound,
            Some(state) => {
                (state.cursor, state.replay_count) = (sequence, state.replay_count + 1);
                return assert!(matches!(outcomes[..], [ApplyOutcome::Done(_)]), "{outcomes:?}");
            }
        };
        assert_eq!(outcomes, [ApplyOutcome::Refused(refusal)]);
    }

    fn check_invariants(&self) -> Result<(), TestCaseError> {
        prop_assert_eq!(self.shard.state_hash(), self.shard.recompute_state_hash());
        let oldest_cursor = self.shard.journal_start_cursor();
        prop_assert!(self.consumers.values().all(|state| oldest_cursor <= state.journal_required_after));
        let expected = self.events.iter().filter(|event| event.sequence > oldest_cursor);
        prop_assert!(expected.eq(self.journal.range(oldest_cursor + 1..).map(|(_, event)| event)));
        for consumer in (0..4).map(consumer_name) {
            let state = self.consumers.get(&consumer);
            prop_assert_eq!(self.shard.consumer_cursor(&consumer), state.map(|state| state.cursor));
            prop_assert_eq!(self.shard.replay_count(&consumer), state.map_or(0, |state| state.replay_count));
        }
        prop_assert!(
            self.shard.state_machine_version() == 1 || !snapshot_contains(&self.shard, b"counted again")
        );
        Ok(())
    }
}

fn consumer_name(consumer_number: u8) -> ConsumerName {
    parse_valid(&format!("consumer-{consumer_number}"))
}

fn acknowledge_command(consumer_number: u8, sequence: u64, replay_count: u32) -> Command {
    Command::AcknowledgeEvents(AcknowledgeEvents {
        consumer: consumer_name(consumer_number),
        replay_count: OmittedIfDefault(replay_count),
        sequence,
    })
}

fn adjust_stock_command() -> Command {
    Command::AdjustStock(AdjustStock {
        id: AdjustmentId([1; 16]),
        product: parse_valid("shoe"),
        delta: 1,
        reason: parse_valid("counted again, this time by a second employee"),
    })
}

fn action_strategy() -> impl Strategy<Value = Action> {
    prop_oneof![
        4 => any::<u8>().prop_map(Action::AdjustStock),
        1 => (0..4_u8).prop_map(Action::Subscribe),
        3 => (0..4_u8, 0..=100_u64).prop_map(|(number, percent)| Action::Acknowledge(number, percent)),
        1 => (0..4_u8).prop_map(Action::Unsubscribe),
        1 => (0..4_u8).prop_map(Action::AcknowledgeLate),
        1 => (0..4_u8, 0..=110_u64).prop_map(|(number, percent)| Action::Replay(number, percent)),
        1 => prop_oneof![1 => Just(Action::UpgradeStateMachineToV2), 2 => Just(Action::ReloadFromSnapshot)],
    ]
}

#[test]
fn journaled_events_are_skipped_without_changing_the_state() {
    for actions in [&[Action::Subscribe(0)][..], &[Action::Subscribe(0), Action::UpgradeStateMachineToV2]] {
        let [mut baseline, mut skipping] = [(); 2].map(|()| ShardAndModel::new());
        for system in [&mut baseline, &mut skipping] {
            actions.iter().for_each(|action| system.perform(action));
        }
        skipping.shard.set_journaled_through(skipping.shard.event_sequence() + 2);
        let [all, remaining] = [&mut baseline.shard, &mut skipping.shard].map(|shard| {
            assert_eq!(
                apply(shard, START_TIME, (0..5).map(|_| Proposal::new(adjust_stock_command()))).events.len(),
                5
            );
            take_decoded_events(shard)
        });
        let skipped_count = if baseline.shard.state_machine_version() == 1 { 0 } else { 2 };
        assert_eq!(
            (remaining.as_slice(), skipping.shard.state_hash()),
            (&all[skipped_count..], baseline.shard.state_hash())
        );
    }
}

proptest! {
    /// The journal has every event that a consumer must still receive, also after a restart from a snapshot
    /// and after the activation of state machine version 2.
    #[test]
    fn no_event_of_a_consumer_is_lost(actions in prop::collection::vec(action_strategy(), 1..60)) {
        let mut system = ShardAndModel::new();
        for action in &actions {
            system.perform(action);
            system.check_invariants()?;
        }
    }
}

/// Under state machine version 1, the outbox has a size limit. A full outbox must drop the same events as it
/// did in the previous release, while the journal keeps them all.
#[test]
fn full_outbox_drops_events_from_the_state_but_not_from_the_journal() {
    let mut system = ShardAndModel::new();
    system.perform(&Action::Subscribe(0));
    let cursor = system.shard.event_sequence();
    while system.shard.journal_start_cursor() <= cursor {
        system.apply((0..4_000).map(|_| adjust_stock_command()).collect());
    }
    // The outbox filled up to its byte limit, at about 100 bytes per event.
    let event_count = system.events.len();
    assert!((OUTBOX_BYTES_MAX / 200..OUTBOX_BYTES_MAX / 50).contains(&event_count), "{event_count}");
    assert!(system.journal.keys().copied().eq(cursor + 1..=system.shard.event_sequence()));
    let oldest = system.shard.journal_start_cursor();
    system.perform(&Action::ReloadFromSnapshot);
    system.apply(vec![UPGRADE_STATE_MACHINE_TO_V2]);
    system.perform(&Action::ReloadFromSnapshot);
    assert_eq!(
        (system.shard.journal_start_cursor(), system.shard.consumer_cursor(&consumer_name(0))),
        (oldest, Some(cursor))
    );
    assert!(system.journal.keys().copied().eq(oldest + 1..=system.shard.event_sequence()));
    assert_eq!(system.shard.state_hash(), system.shard.recompute_state_hash());
}

#[test]
fn event_blocks_are_size_limited_and_readable_from_any_cursor() {
    let mut system = ShardAndModel::new();
    system.apply((0..2_000).map(|_| adjust_stock_command()).collect());
    let mut blocks = Vec::new();
    let events: Vec<_> = system.events.iter().filter(|event| event.sequence != 11).collect();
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
    let mut system = ShardAndModel::new();
    system.apply(vec![adjust_stock_command(), adjust_stock_command()]);
    let ids = |shard, offset| -> Vec<EventId> {
        let shifted =
            |event: &Event| Event { occurred_at: UnixMillis(event.occurred_at.0 + offset), ..event.clone() };
        system.events.iter().map(|event| shifted(event).id(shard)).collect()
    };
    let id_lists = [ids(SHARD, 0), ids(SHARD, 1), ids(ShardId(4), 0)];
    let unique: BTreeSet<EventId> = id_lists.iter().flatten().copied().collect();
    assert_eq!(unique.len(), 3 * system.events.len());
    assert_eq!(id_lists[0], ids(SHARD, 0));
    assert!(id_lists[0].is_sorted());
}

#[test]
fn consumers_per_shard_are_limited() {
    let mut system = ShardAndModel::new();
    let outcomes = system.apply((0..17).map(|number| Command::Subscribe(consumer_name(number))).collect());
    let (accepted, last) = outcomes.split_at(16);
    assert!(accepted.iter().all(|outcome| matches!(outcome, ApplyOutcome::Done(_))));
    assert_eq!(last, [ApplyOutcome::Refused(Refusal::Invalid(InvalidField::Consumers))]);
    let future_sequence = system.shard.event_sequence() + 1;
    let outcomes = system.apply(vec![acknowledge_command(0, future_sequence, 0)]);
    assert_eq!(outcomes, [ApplyOutcome::Refused(Refusal::Invalid(InvalidField::Sequence))]);
}

proptest! {
    /// The model never forgets a loss. The shard may only err toward telling a reader to resynchronize.
    #[test]
    fn reader_of_lost_events_is_always_told(steps in prop::collection::vec((0..4_u8, 0..=100_u64), 1..40)) {
        let mut system = ShardAndModel::new();
        let upgrade = engine::command::UpgradeStateMachine { version: engine::MAX_STATE_MACHINE_VERSION };
        system.apply(vec![Command::UpgradeStateMachine(upgrade)]);
        system.perform(&Action::Subscribe(0));

        let mut intact_through_by_loss = Vec::new();
        for (id, (event_count, percent)) in (1..).zip(steps) {
            system.perform(&Action::AdjustStock(event_count));
            let intact_through = system.shard.event_sequence() * percent / 100;
            system.apply(vec![Command::RecordLoss(engine::command::RecordLoss { id, intact_through })]);
            intact_through_by_loss.push(intact_through);
        }
        system.perform(&Action::ReloadFromSnapshot);
        system.check_invariants()?;

        let recovery = system.shard.recovery();
        let has_merged = intact_through_by_loss.len() > engine::limits::LOSSES_MAX;
        prop_assert!(recovery.losses().len() <= engine::limits::LOSSES_MAX);
        for (loss_id, known_count) in (0..).zip(0..=intact_through_by_loss.len()) {
            let intact_through = intact_through_by_loss[known_count..].iter().copied().min();
            let intact_through = intact_through.unwrap_or(u64::MAX - 1);
            prop_assert!(has_merged || recovery.is_intact(loss_id, intact_through));
            prop_assert!(known_count == intact_through_by_loss.len() || !recovery.is_intact(loss_id, intact_through + 1));
        }
        prop_assert_eq!(recovery.lost_after(0), intact_through_by_loss.iter().copied().min());
        prop_assert_eq!(recovery.lost_after(system.shard.event_sequence()), None);
    }
}

#[test]
fn event_after_a_loss_has_a_new_id_even_at_the_same_position_and_time() {
    let mut before = ShardAndModel::new();
    let mut after = ShardAndModel::new();
    let upgrade = engine::command::UpgradeStateMachine { version: engine::MAX_STATE_MACHINE_VERSION };
    let loss = Command::RecordLoss(engine::command::RecordLoss { id: u32::MAX, intact_through: 1 });
    for (system, second) in [(&mut before, adjust_stock_command()), (&mut after, loss)] {
        system.apply(vec![Command::UpgradeStateMachine(upgrade.clone())]);
        system.apply(vec![second, adjust_stock_command()]);
    }

    let [lost, new] = [&before, &after].map(|system| system.events.last().expect("an event"));
    assert_eq!((lost.sequence, lost.occurred_at), (new.sequence, new.occurred_at));
    assert_ne!(lost.id(SHARD), new.id(SHARD));
    assert!(!new.predates_restore(0), "its mail is still sent");
    assert!(new.predates_restore(0x5f0c_1d9a_7be3_4e02));
}
