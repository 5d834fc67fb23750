//! In-process backend for the gateway: the real engine, with a manual clock and fault injection.

mod access;
mod cluster_admin;
mod fault;
mod imports;
mod payments;
mod reservation_and_order_lists;
mod shard_client;
mod sinks;
mod stats;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) use access::{BEACON_CHAIN_HASH, DRAW_COMMITMENT, ReplicaState, beacon_signature};
pub(crate) use cluster_admin::LARGE_SNAPSHOT;
use engine::command::{InitShard, UpgradeStateMachine};
use engine::view::{OrderView, ReservationView};
use engine::{
    ApplyOutcome, Batch, BuyerId, Command, Event, EventPayload, MAX_STATE_MACHINE_VERSION, OrderId, Proposal,
    ReservationId, Shard, ShardId, UnixMillis,
};
pub(crate) use fault::{Fault, RequestGate};
use gateway::backend_api::ReplayFrom;
use gateway::{Backend, Config, Gateway};
pub(crate) use payments::FakePaymentProvider;
use prometheus_client::registry::Registry;
use tokio::sync::Notify;

pub(crate) const SHARD_COUNT: u16 = 3;

/// Secret that every shard is initialized with.
const SHARD_SECRET: [u8; 16] = [7; 16];

pub(crate) struct FakeBackend {
    state: Mutex<BackendState>,
    change_notify: Notify,
}

#[derive(Default)]
struct BackendState {
    shards: Vec<Shard>,
    /// The retained events of each shard.
    retained_events: Vec<Vec<Event>>,
    /// The number of events that the gateway has read.
    read_event_count: usize,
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
    should_fail_list_queries: bool,
    /// Whether copying a product's sale terms to the other shards that share its stock fails.
    should_fail_lane_syncs: bool,
    /// For each idempotency key, the last time that a stock adjustment was refused. A
    /// command with the same key that arrived before that time fails as unavailable.
    refused_at: BTreeMap<String, u64>,
    last_date_us: u64,
    last_read_at_us: Option<u64>,
    command_queue_delay: Duration,
    payment_provider: FakePaymentProvider,
    /// State for the tests of queues, waitlists and draws.
    access: access::AccessState,
    /// The last command that the gateway submitted.
    last_command: Option<Command>,
}

impl FakeBackend {
    /// Returns a backend with initialized, empty shards.
    pub(crate) fn new() -> Arc<FakeBackend> {
        FakeBackend::with_rules(MAX_STATE_MACHINE_VERSION)
    }

    pub(crate) fn with_rules(version: u16) -> Arc<FakeBackend> {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).expect("clock is after 1970");
        let state = BackendState {
            shards: (0..SHARD_COUNT).map(|id| Shard::new(ShardId(id))).collect(),
            retained_events: vec![Vec::new(); SHARD_COUNT.into()],
            now_ms: u64::try_from(since_epoch.as_millis()).expect("milliseconds fit in u64"),
            ..BackendState::default()
        };
        let backend = FakeBackend { state: Mutex::new(state), change_notify: Notify::new() };
        for shard in 0..SHARD_COUNT {
            let subscribe = Command::Subscribe("events".parse().expect("valid name"));
            let init = [Command::InitShard(InitShard { secret: SHARD_SECRET }), subscribe];
            backend.apply(ShardId(shard), init.into_iter().map(Proposal::new).collect());
        }
        backend.activate_rules(version);
        Arc::new(backend)
    }

    pub(crate) fn activate_rules(&self, version: u16) {
        for shard in 0..SHARD_COUNT {
            let upgrade = Command::UpgradeStateMachine(UpgradeStateMachine { version });
            self.apply(ShardId(shard), vec![Proposal::new(upgrade)]);
        }
    }

    /// Returns the date of the last submitted command.
    pub(crate) fn last_date_us(&self) -> u64 {
        self.state().last_date_us
    }

    pub(crate) fn last_read_at_us(&self) -> Option<u64> {
        self.state().last_read_at_us
    }

    /// Returns a gateway in front of this backend.
    pub(crate) fn into_gateway(self: Arc<Self>, config: Config) -> Gateway {
        self.into_gateway_with_metrics(config, Registry::default())
    }

    pub(crate) fn into_gateway_with_metrics(self: Arc<Self>, config: Config, registry: Registry) -> Gateway {
        let backend = Backend {
            shard_client: self.clone(),
            reservation_and_order_lister: self.clone(),
            cluster_admin: self.clone(),
            payment_provider: self.clone(),
            sink_admin: self.clone(),
            import_planner: self.clone(),
            stats_source: self.clone(),
            access: self,
        };
        Gateway::new(config, backend, Arc::new(Mutex::new(registry)))
    }

    fn state(&self) -> MutexGuard<'_, BackendState> {
        self.state.lock().expect("lock is not poisoned")
    }

    /// Makes the events so far look like those of a cluster whose log time was then set back.
    pub(crate) fn postdate_events(&self, millis: u64) {
        for event in self.state().retained_events.iter_mut().flatten() {
            event.occurred_at.0 += millis;
        }
    }

    pub(crate) fn now(&self) -> UnixMillis {
        UnixMillis(self.state().now_ms)
    }

    /// Advances the manual clock, and applies an empty batch on all shards so that their deadlines fire.
    pub(crate) fn inspect_shard<T>(&self, shard: ShardId, read: impl FnOnce(&engine::Shard) -> T) -> T {
        read(&self.state().shards[usize::from(shard.0)])
    }

    pub(crate) fn advance_secs(&self, seconds: u64) {
        self.state().now_ms += seconds * 1_000;
        for shard in 0..SHARD_COUNT {
            self.apply(ShardId(shard), Vec::new());
        }
    }

    /// Queues a fault for the next command or query.
    pub(crate) fn inject_fault(&self, fault: Fault) {
        self.state().faults.push_back(fault);
    }

    pub(crate) fn set_ready(&self, ready: Result<(), &str>) {
        self.state().not_ready_reason = ready.err().map(str::to_owned);
    }

    /// Makes all later requests to list reservations or orders fail.
    pub(crate) fn fail_list_queries(&self) {
        self.state().should_fail_list_queries = true;
    }

    /// Sets the command queueing delay that every shard reports.
    pub(crate) fn set_queue_delay(&self, delay: Duration) {
        self.state().command_queue_delay = delay;
    }

    fn next_fault(&self) -> Option<Fault> {
        self.state().faults.pop_front()
    }

    pub(crate) fn apply(&self, shard: ShardId, proposals: Vec<Proposal>) -> Vec<ApplyOutcome> {
        let (mut outcomes, mut events) = (Vec::new(), Vec::new());
        let mut state = self.state();
        let now = UnixMillis(state.now_ms);
        let index = usize::from(shard.0);
        let shard = &mut state.shards[index];
        shard.apply(
            &Batch { now, state_machine_version: shard.state_machine_version(), proposals },
            &mut outcomes,
            &mut events,
        );
        let (blocks, oldest_cursor) = (shard.take_event_blocks(), shard.journal_start_cursor());
        let shard_events = &mut state.retained_events[index];
        shard_events.extend(
            blocks.iter().flat_map(|block| block.events_after(0)).map(|event| event.expect("an event")),
        );
        shard_events.drain(..shard_events.partition_point(|event| event.sequence <= oldest_cursor));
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
                EventPayload::Order(view)
                | EventPayload::Withdrawal(view)
                | EventPayload::OrderCorrection(view)
                | EventPayload::SaleCancellation(view) => drop(state.orders.insert(view.id, *view)),
                EventPayload::Dispute(view) => drop(state.orders.insert(view.order.id, view.order)),
                EventPayload::Return(view) => drop(state.orders.insert(view.order.id, view.order)),
                EventPayload::Product(_)
                | EventPayload::Adjustment(_)
                | EventPayload::Refund(_)
                | EventPayload::Access(_)
                | EventPayload::WaitCancellation(..)
                | EventPayload::ConfirmationRequest(_)
                | EventPayload::Loss(_) => {}
            }
        }
        self.change_notify.notify_one();
        outcomes
    }
}
