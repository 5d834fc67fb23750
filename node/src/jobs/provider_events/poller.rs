//! Polls the payment provider for refund, dispute and Radar events, so that orders are updated even if no
//! webhook arrives.
//!
//! The leader of shard 0 polls every merchant account at the provider, on behalf of the whole cluster. A poll
//! lists 100 events per call. If a new event lacks a reservation id, the poll reads the id from the event's
//! payment intent. The cost of a poll does not depend on the number of orders.
//!
//! Shard 0 stores a cursor for each account: the time up to which its events are recorded. A new leader
//! starts listing at the cursor minus [`CURSOR_OVERLAP`].

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::{AccountName, Command, DurationMillis, ProviderEventId, ShardId, UnixMillis};
use futures_util::future::join_all;
use payment::Provider;
use payment::client::{
    CallOutcome, Event, Page, ProviderCall, ProviderObject, RefusedRequest, Retry, RetryReason,
};
use payment::webhook::VerifiedEvent;
use raft::fatal_exit::abort_on_panic;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use super::{EventOutcome, RecordEventError, record_event};
use crate::reads::orders::Orders;
use crate::replica::shard::request::ShardOp;

/// The shard whose leader polls, and which stores the cursors.
const CURSOR_SHARD: ShardId = ShardId(0);

/// How long the provider retains events. The first poll of an account starts this far in the past.
const PROVIDER_EVENT_RETENTION: DurationMillis = DurationMillis::from_secs(30 * 24 * 3_600);

/// How far before the cursor a poll starts. Events can appear in the list late, and the provider's clock can
/// differ from the cluster's.
const CURSOR_OVERLAP: DurationMillis = DurationMillis::from_secs(600);

/// Maximum number of event ids that the poller remembers per account, to avoid recording an event twice.
/// Events beyond this limit are recorded again by each poll that lists them.
const RECORDED_EVENTS_MAX: usize = 100_000;

/// Timeout for recording one event or cursor.
const RECORD_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default)]
pub struct PollerStats {
    /// Number of polls that recorded all listed events. Each poll covers one account.
    pub completed_polls: u64,
    /// Number of polls that failed to list or record some events. The next poll repeats their work.
    pub failed_polls: u64,
}

/// Handle to the polling task, which runs until [`EventPoller::shutdown`].
pub struct EventPoller {
    stats: watch::Receiver<PollerStats>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl EventPoller {
    /// Polls every `interval` while this node leads shard 0, starting as soon as it does.
    pub(crate) fn start(orders: &Arc<Orders>, provider: Arc<Provider>, interval: Duration) -> EventPoller {
        let (sender, stats) = watch::channel(PollerStats::default());
        let tasks = TaskTracker::new();
        let stop = CancellationToken::new();
        let task_stop = stop.clone();
        let polling = run(Arc::downgrade(orders), provider, interval, sender);
        tasks.spawn_local(abort_on_panic(async move {
            task_stop.run_until_cancelled(polling).await;
        }));
        tasks.close();
        EventPoller { stats, tasks, stop }
    }

    pub fn stats(&self) -> PollerStats {
        *self.stats.borrow()
    }

    pub(crate) async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.wait().await;
    }
}

/// Returns only when the node has stopped.
async fn run(
    orders: Weak<Orders>,
    provider: Arc<Provider>,
    interval: Duration,
    stats: watch::Sender<PollerStats>,
) -> Option<()> {
    let mut leader_info = orders.upgrade()?.replicas.watch_leader_info(CURSOR_SHARD)?;
    let mut poll_states: Vec<_> =
        provider.accounts().iter().map(|account| AccountPollState::new(account.name.clone())).collect();
    loop {
        drop(leader_info.wait_for(Option::is_some).await.ok()?);
        let orders = orders.upgrade()?;
        // Accounts have separate rate limits, so poll them concurrently: an account with many events must not
        // delay the other accounts.
        let polls = poll_states.iter_mut().map(async |poll_state| {
            match poll_state.poll(&orders, &provider).await {
                Ok(()) => stats.send_modify(|stats| stats.completed_polls += 1),
                Err(cause) => {
                    stats.send_modify(|stats| stats.failed_polls += 1);
                    warn!(account = %poll_state.account, "polling for refunds and disputes failed and will be repeated: {cause}");
                }
            }
        });
        join_all(polls).await;
        drop(orders);
        sleep(interval).await;
    }
}

/// Why a poll did not record all of an account's events.
#[derive(Debug, thiserror::Error)]
enum PollError {
    /// Every poll will fail until an operator acts.
    #[error("{0}; check that the account's key may read events")]
    NeedsOperator(Retry),
    /// A later poll can succeed by itself.
    #[error("{}", RetryReason::name(.0))]
    Temporary(RetryReason),
    #[error("{0}")]
    Refused(Box<RefusedRequest>),
    #[error("the provider returned no list of events")]
    UnexpectedResponse,
    #[error(transparent)]
    NotRecorded(RecordEventError),
}

/// This node's progress in one account's event list.
struct AccountPollState {
    account: AccountName,
    /// The start time of this node's last complete poll. The time is written to shard 0 only if the poll
    /// found new events, so that an idle cluster writes nothing.
    cursor: Option<UnixMillis>,
    /// The recorded events that the next poll will list again, with their creation time in Unix seconds.
    recorded_events: BTreeMap<ProviderEventId, u64>,
}

impl AccountPollState {
    fn new(account: AccountName) -> AccountPollState {
        AccountPollState { account, cursor: None, recorded_events: BTreeMap::new() }
    }

    /// Records all events since the cursor, then advances the cursor.
    async fn poll(&mut self, orders: &Orders, provider: &Provider) -> Result<(), PollError> {
        let started_at = orders.replicas.log_clock_time(CURSOR_SHARD);
        let account = self.account.clone();
        let inspection =
            orders.replicas.inspect_shard(CURSOR_SHARD, move |shard| shard.payment_event_cursor(&account));
        let replicated_cursor = inspection.await.flatten();
        let since_ms = match self.cursor.max(replicated_cursor) {
            Some(cursor) => cursor.0.saturating_sub(CURSOR_OVERLAP.0),
            None => started_at.0.saturating_sub(PROVIDER_EVENT_RETENTION.0),
        };
        let since_secs = since_ms / 1_000;
        self.recorded_events.retain(|_, created| *created >= since_secs);

        let mut after_event_id = None;
        let mut has_new_events = false;
        let mut result = Ok(());
        loop {
            let page = self.list_events(provider, since_secs, after_event_id.as_deref()).await?;
            for event in &page.data {
                // Each event is recorded in its order's shard. Continue after a failure, so that one
                // unavailable shard does not delay the events of other shards.
                match self.record_if_new(orders, provider, event).await {
                    Ok(is_new) => has_new_events |= is_new,
                    Err(cause) => result = Err(PollError::NotRecorded(cause)),
                }
            }

            let last_event_id = page.data.last().map(|event| event.id.clone());
            if !page.has_more || last_event_id.is_none() || last_event_id == after_event_id {
                break;
            }
            after_event_id = last_event_id;
        }
        result?;

        self.cursor = Some(started_at);
        if has_new_events {
            let advance_cursor = Command::AdvanceProviderCursor(self.account.clone(), started_at);
            let deadline = Instant::now() + RECORD_TIMEOUT;
            // Ignore a failure: the next leader would start from the older cursor and only repeat some work.
            drop(orders.router.request(CURSOR_SHARD, ShardOp::Command(advance_cursor, None), deadline).await);
        }
        Ok(())
    }

    async fn list_events(
        &self,
        provider: &Provider,
        since_secs: u64,
        after_event_id: Option<&str>,
    ) -> Result<Page<Event>, PollError> {
        match provider
            .call(
                &ProviderCall::list_events(&self.account, since_secs, after_event_id),
                None,
                &CancellationToken::new(),
            )
            .await
        {
            CallOutcome::Success(ProviderObject::Events(page)) => Ok(page),
            CallOutcome::Retry(retry) if retry.reason.needs_operator() => {
                Err(PollError::NeedsOperator(retry))
            }
            CallOutcome::Retry(retry) => Err(PollError::Temporary(retry.reason)),
            CallOutcome::Refused(refused) => Err(PollError::Refused(Box::new(refused))),
            _ => Err(PollError::UnexpectedResponse),
        }
    }

    /// Records `listed_event` unless an earlier poll did. Returns whether it was new.
    async fn record_if_new(
        &mut self,
        orders: &Orders,
        provider: &Provider,
        listed_event: &Event,
    ) -> Result<bool, RecordEventError> {
        let event = VerifiedEvent::from_listed_event(&self.account, listed_event);
        let Some(event) = event.filter(|event| !self.recorded_events.contains_key(&event.id)) else {
            return Ok(false);
        };
        let outcome = record_event(orders, provider, &event, Instant::now() + RECORD_TIMEOUT).await?;
        // If the event's payment has no order yet, do not remember the event. The order may be created a
        // moment later, so the next poll must record the event again.
        if outcome != EventOutcome::RecordedWithoutOrder && self.recorded_events.len() < RECORDED_EVENTS_MAX {
            self.recorded_events.insert(event.id, listed_event.created.as_u64().unwrap_or(0));
        }
        Ok(true)
    }
}
