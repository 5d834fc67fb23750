//! In-process backend for the gateway: the real engine, with a manual clock and fault injection.

mod access;
mod cluster_admin;
mod fault;
mod imports;
mod inventory;
mod lists;
mod payments;
mod sinks;
mod stats;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) use access::{BEACON_CHAIN, DRAW_COMMITMENT, Replica, beacon_signature};
pub(crate) use cluster_admin::LARGE_SNAPSHOT;
use engine::command::{ActivateRules, InitShard};
use engine::view::{OrderView, ReservationView};
use engine::{
    Batch, BuyerId, Command, Event, EventPayload, LogTime, MAX_RULES_VERSION, OrderId, Outcome, Proposal,
    ReservationId, Shard, ShardId,
};
pub(crate) use fault::{Fault, Gate};
use gateway::port::ReplayFrom;
use gateway::{Backend, Config, Gateway};
pub(crate) use payments::FakeProvider;
use tokio::sync::Notify;

pub(crate) const SHARDS: u16 = 3;

/// Secret that every shard is initialized with.
const SECRET: [u8; 16] = [7; 16];

/// A gateway that uses a [`FakeBackend`] for all backend traits.
pub(crate) type FakeGateway = Gateway<FakeBackend, FakeBackend, FakeBackend, FakeBackend>;

pub(crate) struct FakeBackend {
    state: Mutex<State>,
    change_notify: Notify,
}

#[derive(Default)]
struct State {
    shards: Vec<Shard>,
    /// The retained events of each shard.
    journals: Vec<Vec<Event>>,
    /// The number of events that the gateway has read.
    events_read: usize,
    /// Starting point of the last request to redeliver events to a sink.
    last_replay: Option<ReplayFrom>,
    /// The latest view of each reservation and order, built from events.
    reservations: BTreeMap<ReservationId, ReservationView>,
    orders: BTreeMap<OrderId, OrderView>,
    now_ms: u64,
    faults: VecDeque<Fault>,
    /// Reservations that changed since the gateway last polled for changes.
    changed_reservations: Vec<ReservationId>,
    not_ready_reason: Option<String>,
    should_fail_lists: bool,
    /// Whether copying a product's sale terms to its lanes (the shards that share its stock) fails.
    should_fail_syncs: bool,
    /// For each idempotency key, when a command sent through `submit_delayed` was last refused.
    refused_at: BTreeMap<String, std::time::Instant>,
    queue_delay: Duration,
    provider: FakeProvider,
    /// State for the tests of queues, waitlists and lotteries.
    access: access::AccessState,
    /// The last command that the gateway submitted.
    last_command: Option<Command>,
}

impl FakeBackend {
    /// Returns a backend with initialized, empty shards.
    pub(crate) fn new() -> Arc<FakeBackend> {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).expect("clock is after 1970");
        let state = State {
            shards: (0..SHARDS).map(|id| Shard::new(ShardId(id))).collect(),
            journals: vec![Vec::new(); SHARDS.into()],
            now_ms: u64::try_from(wall.as_millis()).expect("milliseconds fit in u64"),
            ..State::default()
        };
        let backend = FakeBackend { state: Mutex::new(state), change_notify: Notify::new() };
        for shard in 0..SHARDS {
            let subscribe = Command::Subscribe("events".parse().expect("valid name"));
            let init = [
                Command::InitShard(InitShard { secret: SECRET }),
                subscribe,
                Command::ActivateRules(ActivateRules { version: MAX_RULES_VERSION }),
            ];
            backend.apply(ShardId(shard), init.into_iter().map(Proposal::new).collect());
        }
        Arc::new(backend)
    }

    /// Returns a gateway in front of this backend.
    pub(crate) fn gateway(self: Arc<Self>, config: Config) -> FakeGateway {
        let backend = Backend {
            inventory: self.clone(),
            lists: self.clone(),
            cluster_admin: self.clone(),
            payments: self.clone(),
            sinks: self.clone(),
            imports: self.clone(),
            statistics: self.clone(),
            access: self,
        };
        Gateway::new(config, backend, Arc::default())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("lock is not poisoned")
    }

    pub(crate) fn now(&self) -> LogTime {
        LogTime(self.state().now_ms)
    }

    /// Advances the manual clock, and applies an empty batch on all shards so that their deadlines fire.
    pub(crate) fn advance_secs(&self, seconds: u64) {
        self.state().now_ms += seconds * 1_000;
        for shard in 0..SHARDS {
            self.apply(ShardId(shard), Vec::new());
        }
    }

    /// Queues a fault for the next command or query.
    pub(crate) fn inject(&self, fault: Fault) {
        self.state().faults.push_back(fault);
    }

    pub(crate) fn set_ready(&self, ready: Result<(), &str>) {
        self.state().not_ready_reason = ready.err().map(str::to_owned);
    }

    /// Makes all later list reads fail.
    pub(crate) fn fail_lists(&self) {
        self.state().should_fail_lists = true;
    }

    /// Sets the queue delay that every shard reports.
    pub(crate) fn set_queue_delay(&self, delay: Duration) {
        self.state().queue_delay = delay;
    }

    fn next_fault(&self) -> Option<Fault> {
        self.state().faults.pop_front()
    }

    pub(crate) fn apply(&self, shard: ShardId, proposals: Vec<Proposal>) -> Vec<Outcome> {
        let (mut outcomes, mut events) = (Vec::new(), Vec::new());
        let mut state = self.state();
        let now = LogTime(state.now_ms);
        let index = usize::from(shard.0);
        let shard = &mut state.shards[index];
        shard.apply(
            &Batch { now, rules_version: shard.rules_version(), proposals },
            &mut outcomes,
            &mut events,
        );
        let (blocks, oldest_cursor) = (shard.take_event_blocks(), shard.oldest_cursor());
        let journal = &mut state.journals[index];
        journal.extend(
            blocks.iter().flat_map(|block| block.events_after(0)).map(|event| event.expect("an event")),
        );
        journal.drain(..journal.partition_point(|event| event.sequence <= oldest_cursor));
        for event in events {
            match event.payload {
                EventPayload::Erasure(buyer) => {
                    let orders = state.orders.values_mut().filter(|order| order.buyer == buyer);
                    orders.for_each(|order| order.buyer = BuyerId::erased());
                }
                EventPayload::Reservation(view) => {
                    state.changed_reservations.push(view.id);
                    state.reservations.insert(view.id, *view);
                }
                EventPayload::Order(view) => drop(state.orders.insert(view.id, *view)),
                EventPayload::Dispute(view) => drop(state.orders.insert(view.order.id, view.order)),
                EventPayload::Return(view) => drop(state.orders.insert(view.order.id, view.order)),
                EventPayload::Product(_)
                | EventPayload::Adjustment(_)
                | EventPayload::Refund(_)
                | EventPayload::Access(_) => {}
            }
        }
        self.change_notify.notify_one();
        outcomes
    }
}
