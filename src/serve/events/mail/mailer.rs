//! Sends single mails at the configured rate, and counts their outcomes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use config::{MailConfig, MailDestination};
use engine::{OrderId, ShardId, UnixMillis, unkeyed_hash};
use node::Node;
use node::cluster::health::upkeep::Service;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use sinks::mail::{Kind, Mail, Outbox, Pool, SendError};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::now;
use super::pacer::Pacer;
use crate::events::SINK_BACKOFF_MAX;

/// After this many refusals in a row, the server is the likelier cause, whatever it says.
const REFUSALS_IN_A_ROW_MAX: u32 = 5;
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// Longer than the pause between the retries of a mail, which know better than a check.
const FAILING_CHECK_INTERVAL: Duration = SINK_BACKOFF_MAX.saturating_mul(2);

/// Mail of one channel waits only for mail of that channel, and has its own connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Channel {
    SignIn,
    Urgent,
    Orders,
    Bulk,
}

impl Channel {
    pub(super) fn of(kind: Kind) -> Channel {
        match kind {
            Kind::SignIn => Channel::SignIn,
            Kind::Turn | Kind::Offer | Kind::DrawWin => Channel::Urgent,
            Kind::Confirmation
            | Kind::Exchange
            | Kind::Refund
            | Kind::OrderCancellation
            | Kind::Withdrawal
            | Kind::SaleCancellation => Channel::Orders,
            // A channel sends one mail per event, and the buyer's mail about a withdrawal is in another.
            Kind::Expired | Kind::DrawLoss | Kind::WaitCancellation | Kind::WithdrawalNotice => Channel::Bulk,
        }
    }

    /// Sign-ins do not outrank turns, because anyone can cause them.
    fn priority(self) -> usize {
        (self as usize).saturating_sub(1)
    }
}

pub(super) struct Letter {
    pub(super) kind: Kind,
    pub(super) mail: Mail,
    /// The order that it is about.
    pub(super) order: Option<OrderId>,
    pub(super) useless_after: Option<UnixMillis>,
    /// Whether it was set aside before.
    pub(super) is_retry: bool,
}

enum Transport {
    /// One pool per channel.
    Smtp(Box<[Pool; 4]>),
    Outbox(Outbox),
}

pub(super) struct Mailer {
    transport: Transport,
    pub(super) connections: usize,
    pacer: Pacer,
    node: Weak<Node>,
    refusals_in_a_row: AtomicU32,
    /// The hashes of the recipients whose sign-in mail was refused for an unclear cause since the last mail left.
    refused_sign_ins: Mutex<BTreeSet<u64>>,
    last_contact: Mutex<Option<Instant>>,
    is_failing: Gauge,
    counts: Family<[(&'static str, &'static str); 2], Counter>,
}

impl Mailer {
    pub(super) fn new(config: &MailConfig, node: Weak<Node>, registry: &mut Registry) -> Mailer {
        let transport = match &config.destination {
            MailDestination::Server(server) => Transport::Smtp(Box::new(std::array::from_fn(|_| {
                Pool::new(server.clone(), config.sender.from.email.clone(), config.connections)
            }))),
            MailDestination::Outbox(outbox) => Transport::Outbox(outbox.clone()),
        };

        let counts = Family::default();
        for kind in Kind::ALL {
            for outcome in ["sent", "skipped", "late", "rejected", "failed"] {
                drop(counts.get_or_create(&[("kind", kind.name()), ("outcome", outcome)]));
            }
        }
        registry.register("flashsale_mails", "Mails by kind and outcome", counts.clone());
        let is_failing = Gauge::default();
        let help = "1 while the mail server takes no mail from this node";
        registry.register("flashsale_mail_failing", help, is_failing.clone());

        Mailer {
            transport,
            connections: config.connections,
            pacer: Pacer::new(config.rate),
            node,
            refusals_in_a_row: AtomicU32::new(0),
            refused_sign_ins: Mutex::default(),
            last_contact: Mutex::default(),
            is_failing,
            counts,
        }
    }

    pub(super) fn count(&self, kind: Kind, outcome: &'static str) {
        self.counts.get_or_create(&[("kind", kind.name()), ("outcome", outcome)]).inc();
    }

    /// Returns whether log time and the wall clock have both passed `time`, so that one wrong clock drops no mail.
    pub(super) async fn has_passed(&self, time: UnixMillis) -> bool {
        let Some(replicas) = self.node.upgrade().map(|node| node.replicas.clone()) else { return false };
        replicas.has_passed(time).await
    }

    /// Records a mail that waited until it was useless.
    pub(super) fn report_late(&self, kind: Kind) {
        let late = self.counts.get_or_create(&[("kind", kind.name()), ("outcome", "late")]).inc() + 1;
        if late.is_power_of_two() {
            warn!(
                kind = kind.name(),
                late,
                "a buyer's time ended before their mail could be sent; check `flashsale sink status` and `mail.rate`"
            );
        }
    }

    /// Sends a mail, or drops it if it is late or its address is rejected. After an error, the caller must try again.
    pub(super) async fn send(&self, letter: &Letter, on_slow_reply: impl FnOnce()) -> Result<(), SendError> {
        let channel = Channel::of(letter.kind);
        self.pacer.wait(channel.priority(), || self.share_of_rate()).await;
        if let Some(time) = letter.useless_after
            && self.has_passed(time).await
        {
            self.report_late(letter.kind);
            return Ok(());
        }

        let result = match &self.transport {
            Transport::Smtp(pools) => pools[channel as usize].send(&letter.mail, on_slow_reply).await,
            Transport::Outbox(outbox) => outbox
                .write(&letter.mail, now().0)
                .map_err(|error| SendError::Outage(format!("cannot write to `mail.outbox`: {error}"))),
        };
        let Err(error) = result else {
            self.count(letter.kind, "sent");
            self.refusals_in_a_row.store(0, Ordering::Relaxed);
            self.refused_sign_ins().clear();
            self.report(None);
            return Ok(());
        };

        // Anyone can cause sign-ins to bad addresses, so they must not hold up other mail. Nor must one full mailbox.
        let is_counted = channel != Channel::SignIn
            && match error {
                SendError::Outage(_) => false,
                SendError::Doubtful(_) => !letter.is_retry,
                SendError::Rejected(_) => true,
            };
        self.refusals_in_a_row.fetch_add(is_counted.into(), Ordering::Relaxed);

        let error = match error {
            SendError::Rejected(cause) if is_counted && self.refuses_everything() => {
                SendError::Doubtful(cause)
            }
            SendError::Rejected(cause) => {
                self.give_up(letter.kind, letter.order, &cause);
                return Ok(());
            }
            error => error,
        };
        self.count(letter.kind, "failed");
        let is_outage = matches!(error, SendError::Outage(_));
        if channel == Channel::SignIn && !is_outage && !self.seems_to_refuse() {
            self.refused_sign_ins().insert(unkeyed_hash(letter.mail.to.as_ref()));
        }
        if is_outage || self.seems_to_refuse() {
            self.report(Some(&error));
        }
        Err(error)
    }

    fn refused_sign_ins(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.refused_sign_ins.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn seems_to_refuse(&self) -> bool {
        self.refuses_everything() || self.refused_sign_ins().len() > REFUSALS_IN_A_ROW_MAX as usize
    }

    /// Shows in the status and the metrics whether the server takes mail.
    fn report(&self, error: Option<&SendError>) {
        *self.last_contact.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        self.is_failing.set(error.is_some().into());
        if let Some(node) = self.node.upgrade() {
            node.health.set_service_error(Service::Mail, error.map(SendError::to_string).as_deref());
        }
    }

    /// Tries a server that gets no mail, so that an outage shows before a sale, and its end without one. Runs until it is
    /// dropped.
    pub(super) async fn watch_server(self: Arc<Self>) {
        let Transport::Smtp(pools) = &self.transport else { return };
        loop {
            sleep(Duration::from_secs(1)).await;
            let interval =
                if self.is_failing.get() > 0 { FAILING_CHECK_INTERVAL } else { IDLE_CHECK_INTERVAL };
            let last_contact = *self.last_contact.lock().unwrap_or_else(PoisonError::into_inner);

            // The check names the sender as the recipient, so it cannot tell whether buyers' mail is refused.
            if last_contact.is_none_or(|time| time.elapsed() >= interval) && !self.seems_to_refuse() {
                let error = pools[Channel::Bulk as usize].check().await.err();
                self.report(error.as_ref().filter(|error| matches!(error, SendError::Outage(_))));
            }
        }
    }

    pub(super) fn give_up(&self, kind: Kind, order: Option<OrderId>, cause: &str) {
        self.count(kind, "rejected");
        warn!(
            kind = kind.name(),
            order = order.map(display),
            cause,
            "a mail was rejected and is not sent again"
        );
    }

    pub(super) fn refuses_everything(&self) -> bool {
        self.refusals_in_a_row.load(Ordering::Relaxed) > REFUSALS_IN_A_ROW_MAX
    }

    /// Returns the part of all shards that this node leads. It counts at least one, for deferred mail.
    fn share_of_rate(&self) -> f64 {
        let Some(node) = self.node.upgrade() else { return 1.0 };
        let shard_count = node.config.shard_count;
        let leads = |shard| {
            node.replicas.watch_leader_info(ShardId(shard)).is_some_and(|info| info.borrow().is_some())
        };
        f64::from((0..shard_count).map(|shard| u16::from(leads(shard))).sum::<u16>().max(1))
            / f64::from(shard_count)
    }
}
