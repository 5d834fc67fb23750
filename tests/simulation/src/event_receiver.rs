//! Simulates an external service that receives the cluster's events. It injects faults: it refuses batches,
//! stalls, loses responses and goes down.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use engine::{ConsumerName, Event, EventPayload, ShardId};
use futures_util::future::join;
use node::Node;
use node::jobs::delivery::{
    self, Consumer, ConsumerKind, ConsumerPosition, DeliveryError, DeliveryTiming, EventBatch,
    EventDestination,
};
use node::storage::event_journal::EVENT_FEED_CONSUMER;
use tokio::time::sleep;

use crate::machine::ProcessLiveness;
use crate::rng::SimRng;

/// The nodes' retry and acknowledgement timing. The maximum backoff is short, so that delivery catches up
/// quickly at the end of a run.
const DELIVERY_POLICY: DeliveryTiming = DeliveryTiming {
    backoff_min: Duration::from_millis(100),
    backoff_max: Duration::from_secs(1),
    acknowledge_interval: Duration::from_secs(1),
    cursor_check_interval: Duration::from_secs(1),
};

/// The receiver's randomly chosen settings for one simulation run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventReceiverSettings {
    /// If `true`, the receiver acts as a PostgreSQL database: it wants every event and stores its own
    /// cursors. If `false`, it acts as a webhook that wants only some event types.
    has_own_cursors: bool,
    /// Whether the nodes also store events for clients that poll the event feed.
    has_feed_readers: bool,
    batch_events_max: usize,
    failure_percent: u64,
}

impl EventReceiverSettings {
    pub(crate) fn random(rng: &SimRng) -> EventReceiverSettings {
        EventReceiverSettings {
            has_own_cursors: rng.percent_chance(40),
            has_feed_readers: rng.percent_chance(50),
            batch_events_max: *rng.choose(&[20, 100, 1_000]),
            failure_percent: *rng.choose(&[1, 5, 25]),
        }
    }

    pub(crate) fn wants(self, event: &Event) -> bool {
        match event.payload {
            // It is reported as missed instead.
            EventPayload::Loss(_) => false,
            EventPayload::Product(_) | EventPayload::Erasure(_) => self.has_own_cursors,
            _ => true,
        }
    }

    fn consumer(self) -> Consumer {
        let kind = if self.has_own_cursors { ConsumerKind::Postgres } else { ConsumerKind::Webhook };
        Consumer { name: "shop".to_owned(), kind, host: None }
    }

    pub(crate) fn consumer_name(self) -> ConsumerName {
        self.consumer().cursor_name()
    }
}

/// A batch that a node sent to the receiver.
pub(crate) struct Delivery {
    pub(crate) node: u64,
    pub(crate) batch: EventBatch,
    pub(crate) outcome: DeliveryOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryOutcome {
    Accepted,
    /// The receiver stored the batch, but the node timed out.
    ResponseLost,
    Refused,
    Stalled,
    Down,
    CursorMoved,
}

impl DeliveryOutcome {
    pub(crate) fn is_stored(self) -> bool {
        matches!(self, DeliveryOutcome::Accepted | DeliveryOutcome::ResponseLost)
    }

    pub(crate) fn counter_name(self) -> &'static str {
        match self {
            DeliveryOutcome::Accepted => "deliveries: accepted",
            DeliveryOutcome::ResponseLost => "deliveries: response lost",
            DeliveryOutcome::Refused => "deliveries: refused",
            DeliveryOutcome::Stalled => "deliveries: stalled",
            DeliveryOutcome::Down => "deliveries: receiver down",
            DeliveryOutcome::CursorMoved => "deliveries: cursor moved",
        }
    }
}

/// The simulated receiver. Clones share the same state.
#[derive(Clone)]
pub(crate) struct SimEventReceiver {
    settings: EventReceiverSettings,
    state: Arc<Mutex<ReceiverState>>,
}

struct ReceiverState {
    rng: SimRng,
    has_faults: bool,
    /// Remaining duration of the current outage.
    outage_remaining_ms: u64,
    cursors: BTreeMap<ShardId, ConsumerPosition>,
    deliveries: Vec<Delivery>,
}

impl SimEventReceiver {
    pub(crate) fn new(settings: EventReceiverSettings, rng: SimRng) -> SimEventReceiver {
        let state = ReceiverState {
            rng,
            has_faults: false,
            outage_remaining_ms: 0,
            cursors: BTreeMap::new(),
            deliveries: Vec::new(),
        };
        SimEventReceiver { settings, state: Arc::new(Mutex::new(state)) }
    }

    fn state(&self) -> MutexGuard<'_, ReceiverState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Enables or disables fault injection. Either way, any current outage ends.
    pub(crate) fn set_faulty(&self, has_faults: bool) {
        let mut state = self.state();
        (state.has_faults, state.outage_remaining_ms) = (has_faults, 0);
    }

    /// Advances time by one millisecond, and returns the deliveries since the last step.
    pub(crate) fn step(&self) -> Vec<Delivery> {
        let mut state = self.state();
        state.outage_remaining_ms = state.outage_remaining_ms.saturating_sub(1);
        std::mem::take(&mut state.deliveries)
    }

    /// Subscribes the receiver to the events of `node`'s shards and delivers them, until the future is
    /// dropped.
    pub(crate) async fn run_delivery(self, node: Arc<Node>, liveness: Arc<ProcessLiveness>) {
        let consumer = self.settings.consumer();
        let feed_consumer =
            self.settings.has_feed_readers.then(|| EVENT_FEED_CONSUMER.parse().expect("valid consumer name"));
        let consumer_names = feed_consumer.into_iter().chain([consumer.cursor_name()]).collect();
        let destination = SimDestination { receiver: self, node: node.config.node, liveness };
        let subscriptions = delivery::sync_subscriptions(&node.delivery, &consumer_names);
        join(subscriptions, delivery::deliver(&node.delivery, &consumer, &destination, DELIVERY_POLICY))
            .await;
    }

    /// Records `batch`, and returns the outcome and the delay until the node learns it.
    fn receive(&self, node: u64, batch: &EventBatch) -> (DeliveryOutcome, Duration) {
        use DeliveryOutcome::{Accepted, CursorMoved, Down, Refused, ResponseLost, Stalled};
        let mut state = self.state();
        let outcome = if state.outage_remaining_ms > 0 {
            Down
        } else if self.settings.has_own_cursors
            && state.cursors.get(&batch.shard) != Some(&batch.start_position)
        {
            CursorMoved
        } else if state.has_faults && state.rng.percent_chance(self.settings.failure_percent) {
            *state.rng.choose(&[Refused, Refused, Refused, ResponseLost, ResponseLost, Stalled, Down])
        } else {
            Accepted
        };
        if outcome == Down && state.outage_remaining_ms == 0 {
            state.outage_remaining_ms = state.rng.in_range(1_000..=20_000);
        }
        if let Some(last) = batch.events.last().filter(|_| outcome.is_stored()) {
            state
                .cursors
                .insert(batch.shard, ConsumerPosition { cursor: last.sequence, ..batch.start_position });
        }
        state.deliveries.push(Delivery { node, batch: batch.clone(), outcome });
        let delay_ms = if matches!(outcome, Stalled | ResponseLost) { 100..=3_000 } else { 1..=60 };
        (outcome, Duration::from_millis(state.rng.in_range(delay_ms)))
    }
}

/// The connection from one simulated node process to the receiver.
struct SimDestination {
    receiver: SimEventReceiver,
    node: u64,
    liveness: Arc<ProcessLiveness>,
}

fn unreachable_error() -> DeliveryError {
    DeliveryError::Unreachable("no response".to_owned())
}

#[async_trait]
impl EventDestination for SimDestination {
    fn batch_events_max(&self) -> usize {
        self.receiver.settings.batch_events_max
    }

    fn wants(&self, event: &Event) -> bool {
        self.receiver.settings.wants(event)
    }

    async fn resume_cursor(&self, shard: ShardId, position: ConsumerPosition) -> Result<u64, DeliveryError> {
        if !self.receiver.settings.has_own_cursors {
            return Ok(position.cursor);
        }
        let mut state = self.receiver.state();
        if state.outage_remaining_ms > 0 || !self.liveness.try_count_send() {
            return Err(unreachable_error());
        }
        let stored = state.cursors.entry(shard).or_insert(position);
        if stored.replay_count < position.replay_count {
            *stored = position;
        }
        (stored.replay_count == position.replay_count)
            .then_some(stored.cursor)
            .ok_or(DeliveryError::CursorMoved)
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        if !self.liveness.try_count_send() {
            return Err(unreachable_error());
        }
        let (outcome, delay) = self.receiver.receive(self.node, batch);
        sleep(delay).await;
        match outcome {
            DeliveryOutcome::Accepted => Ok(()),
            DeliveryOutcome::Refused => Err(DeliveryError::Refused("internal error".to_owned())),
            DeliveryOutcome::CursorMoved => Err(DeliveryError::CursorMoved),
            DeliveryOutcome::ResponseLost | DeliveryOutcome::Stalled | DeliveryOutcome::Down => {
                Err(unreachable_error())
            }
        }
    }
}
