//! In-process backend for the gateway: the real engine, with a manual clock and fault injection.

mod fault;
mod lists;
mod operations;
mod payments;
mod sale;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use engine::command::{ActivateRules, InitShard};
use engine::view::{OrderView, ReservationView};
use engine::{
    Batch, Command, Event, EventPayload, LogTime, OrderId, Outcome, Proposal, RULES, ReservationId, Shard,
    ShardId,
};
pub(crate) use fault::{Fault, Gate};
pub(crate) use operations::LARGE_SNAPSHOT;
pub(crate) use payments::FakeProvider;
use tokio::sync::Notify;

/// Number of shards.
pub(crate) const SHARDS: u16 = 3;

/// Secret that every shard is initialized with.
const SECRET: [u8; 16] = [7; 16];

/// Engine shards and the state needed to implement all backend traits.
pub(crate) struct FakeBackend {
    shards: Mutex<Vec<Shard>>,
    views: Mutex<ListViews>,
    now: AtomicU64,
    faults: Mutex<VecDeque<Fault>>,
    /// Reservations that changed since the gateway last polled for changes.
    changed: Mutex<Vec<ReservationId>>,
    change_notify: Notify,
    ready: Mutex<Result<(), String>>,
    lists_fail: Mutex<bool>,
    queue_delay: Mutex<Duration>,
    provider: Mutex<FakeProvider>,
}

/// The latest view of each reservation and order, built from events.
#[derive(Default)]
struct ListViews {
    reservations: BTreeMap<ReservationId, ReservationView>,
    orders: BTreeMap<OrderId, OrderView>,
}

impl FakeBackend {
    /// Returns a backend with initialized, empty shards.
    pub(crate) fn new() -> Arc<FakeBackend> {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).expect("clock is after 1970");
        let backend = FakeBackend {
            shards: Mutex::new((0..SHARDS).map(|id| Shard::new(ShardId(id))).collect()),
            views: Mutex::default(),
            now: AtomicU64::new(u64::try_from(wall.as_millis()).expect("milliseconds fit in u64")),
            faults: Mutex::default(),
            changed: Mutex::default(),
            change_notify: Notify::new(),
            ready: Mutex::new(Ok(())),
            lists_fail: Mutex::new(false),
            queue_delay: Mutex::default(),
            provider: Mutex::default(),
        };
        for shard in 0..SHARDS {
            let subscribe = Command::Subscribe("events".parse().expect("valid name"));
            let init = [
                Command::InitShard(InitShard { secret: SECRET }),
                subscribe,
                Command::ActivateRules(ActivateRules { version: RULES }),
            ];
            backend.apply(ShardId(shard), init.into_iter().map(Proposal::new).collect());
        }
        Arc::new(backend)
    }

    /// Returns the current log time.
    pub(crate) fn now(&self) -> LogTime {
        LogTime(self.now.load(Ordering::Relaxed))
    }

    /// Advances log time on all shards.
    pub(crate) fn advance_secs(&self, seconds: u64) {
        self.now.fetch_add(seconds * 1_000, Ordering::Relaxed);
        for shard in 0..SHARDS {
            self.apply(ShardId(shard), Vec::new());
        }
    }

    /// Queues a fault for the next command or query.
    pub(crate) fn inject(&self, fault: Fault) {
        self.faults.lock().expect("lock is not poisoned").push_back(fault);
    }

    /// Sets the result of the readiness check.
    pub(crate) fn set_ready(&self, ready: Result<(), &str>) {
        *self.ready.lock().expect("lock is not poisoned") = ready.map_err(str::to_owned);
    }

    /// Makes all later list reads fail.
    pub(crate) fn fail_lists(&self) {
        *self.lists_fail.lock().expect("lock is not poisoned") = true;
    }

    /// Sets the queue delay that every shard reports.
    pub(crate) fn set_queue_delay(&self, delay: Duration) {
        *self.queue_delay.lock().expect("lock is not poisoned") = delay;
    }

    fn next_fault(&self) -> Option<Fault> {
        self.faults.lock().expect("lock is not poisoned").pop_front()
    }

    pub(crate) fn apply(&self, shard: ShardId, proposals: Vec<Proposal>) -> Vec<Outcome> {
        let (mut outcomes, mut events) = (Vec::new(), Vec::new());
        let mut shards = self.shards.lock().expect("lock is not poisoned");
        let batch = Batch { now: self.now(), rules: shards[usize::from(shard.0)].rules(), proposals };
        shards[usize::from(shard.0)].apply(&batch, &mut outcomes, &mut events);
        self.record_events(events);
        self.change_notify.notify_one();
        outcomes
    }

    fn record_events(&self, events: Vec<Event>) {
        let mut views = self.views.lock().expect("lock is not poisoned");
        for event in events {
            match event.payload {
                EventPayload::Reservation(view) => {
                    self.changed.lock().expect("lock is not poisoned").push(view.id);
                    views.reservations.insert(view.id, *view);
                }
                EventPayload::Order(view) => drop(views.orders.insert(view.id, *view)),
                EventPayload::Product(_) | EventPayload::Adjustment(_) | EventPayload::Refund(_) => {}
            }
        }
    }
}
