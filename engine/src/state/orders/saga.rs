//! Saga records. A saga holds a reservation's attempts to pay through the payment provider.
//!
//! A saga refers to other records by id, so it can be written to a snapshot as it is.
//!
//! Throughout this file, `release_by` is the deadline at which the reservation's units are released
//! regardless of the payment.

use bincode::{Decode, Encode};

use super::payment_provider_events::{ProviderEventCounter, RecentEventHashes};
use crate::codec::OmittedIfDefault;
use crate::containers::hash_index::HashIndex;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{StorageSlot, hashing};
use crate::state::state_hash::{DigestKind, DigestMixer};
use crate::types::limits::{
    DEFAULT_PAYMENT_WINDOW, FINAL_PAYMENT_CHECK_GRACE, PAYMENT_ATTEMPTS_HARD_MAX, PAYMENT_ATTEMPTS_MAX,
    REFUND_RECHECK_PERIOD,
};
use crate::types::saga::{IntentOptions, PaymentParams};
use crate::types::view::{AlarmCounts, PaymentError, PaymentStatus, PaymentView, ReservationStatus};
use crate::types::{
    AccountName, DurationMillis, IntentId, NextAction, OrderId, PaymentMethod, ProviderRefundId,
    ReservationId, ReturnUrl, UnixMillis,
};

/// The stage of a payment attempt. The module `shard::saga` documents the transitions.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum PaymentStage {
    /// No request has been sent to the provider.
    Queued,
    /// The first request may have been sent, but no payment intent is recorded.
    Started,
    /// The intent is recorded but not known to be confirmed.
    Created,
    /// The provider is processing the payment.
    Processing,
    /// The buyer must complete an action first, such as 3-D Secure.
    RequiresAction(NextAction),
    /// The amount is authorized and the order exists. The capture is pending.
    Authorized,
    /// The amount was captured for the order.
    Captured,
    /// The intent is being cancelled, and the attempt can no longer succeed. The reservation stays `Paying`
    /// until the provider confirms.
    Cancelling,
    /// The card was declined. The intent is being cancelled in the background.
    Declined,
    /// The attempt no longer keeps any units reserved, but its intent still has to be cancelled. This follows
    /// a timeout, a failed capture, or an authorization that arrived after the attempt was abandoned.
    Unsettled,
    /// Money was captured without a valid order, and a compensating refund is returning it. The attempt can
    /// no longer succeed.
    Compensating,
    /// Nothing is authorized, and any captured amount was refunded.
    Closed,
}

/// One attempt to pay a reservation through the provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PaymentAttempt {
    pub(crate) account: AccountName,
    pub(crate) settings: OmittedIfDefault<AttemptSettings>,
    /// The payment method, kept until the intent is confirmed.
    pub(crate) payment_method: Option<PaymentMethod>,
    pub(crate) return_url: Option<ReturnUrl>,
    /// The id of the order to create.
    pub(crate) order: OrderId,
    pub(crate) requested_at: UnixMillis,
    /// The time just before the first request to the provider.
    pub(crate) started_at: Option<UnixMillis>,
    /// When the current step (the payment or a compensating refund) began. No request for the step can have
    /// reached the provider earlier. Once a compensating refund succeeds, this is the time of that success,
    /// from which [`REFUND_RECHECK_PERIOD`] counts.
    pub(crate) step_started_at: UnixMillis,
    pub(crate) stage: PaymentStage,
    pub(crate) intent: Option<IntentId>,
    pub(crate) capture_before: Option<UnixMillis>,
    /// The provider's id of the compensating refund. It is kept after the refund succeeds.
    pub(crate) compensating_refund_id: Option<ProviderRefundId>,
    pub(crate) error: Option<PaymentError>,
    pub(crate) event_counter: ProviderEventCounter,
}

/// The fields of a payment attempt that were added in version 2 of the shard's state machine. Under version
/// 1, they are all `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AttemptSettings {
    /// The total to charge. The attempt keeps its own copy, because the reservation's total can change while
    /// this attempt is still being cancelled.
    pub(crate) amount: Option<u64>,
    /// The time allowed for the authorization, if not [`DEFAULT_PAYMENT_WINDOW`]. It is set when the attempt
    /// starts.
    pub(crate) authorization_window: Option<DurationMillis>,
    /// The options for the payment intent. They are kept until the intent is confirmed.
    pub(crate) intent_options: Option<Box<IntentOptions>>,
}

impl PaymentAttempt {
    pub(crate) fn new(
        order: OrderId,
        params: &PaymentParams,
        settings: AttemptSettings,
        now: UnixMillis,
    ) -> PaymentAttempt {
        PaymentAttempt {
            account: params.account.clone(),
            settings: OmittedIfDefault(settings),
            payment_method: Some(params.method.clone()),
            return_url: params.return_url.clone(),
            order,
            requested_at: now,
            started_at: None,
            step_started_at: now,
            stage: PaymentStage::Queued,
            intent: None,
            capture_before: None,
            compensating_refund_id: None,
            error: None,
            event_counter: ProviderEventCounter::default(),
        }
    }

    /// Moves to `stage`, and drops the buyer's payment details once they are no longer needed.
    pub(crate) fn set_stage(&mut self, stage: PaymentStage) {
        if !matches!(stage, PaymentStage::Queued | PaymentStage::Started | PaymentStage::Created) {
            self.payment_method = None;
            self.return_url = None;
            self.settings.0.intent_options = None;
        }
        self.stage = stage;
    }

    /// Moves to a failure stage. Only the first error is kept.
    pub(crate) fn fail(&mut self, stage: PaymentStage, error: PaymentError) {
        self.error.get_or_insert(error);
        self.set_stage(stage);
    }

    pub(crate) fn can_be_authorized(&self) -> bool {
        use PaymentStage::{Created, Processing, Queued, RequiresAction, Started};
        matches!(self.stage, Queued | Started | Created | Processing | RequiresAction(_))
    }

    /// Returns the time until which the attempt is open, meaning that it needs calls to the provider. Returns
    /// `None` if it needs no calls, and `NEVER` (no end) if it has unfinished work. After a compensating
    /// refund succeeds, the attempt stays open for a limited period, because the refund can still fail at the
    /// buyer's bank.
    pub(crate) fn open_until(&self) -> Option<UnixMillis> {
        match self.stage {
            PaymentStage::Captured => None,
            PaymentStage::Closed if self.needs_poll() => Some(UnixMillis::NEVER),
            PaymentStage::Closed => self
                .compensating_refund_id
                .as_ref()
                .map(|_| self.step_started_at.after(REFUND_RECHECK_PERIOD)),
            _ => Some(UnixMillis::NEVER),
        }
    }

    /// Returns whether the intent is known and a webhook event has arrived since the last poll.
    pub(crate) fn needs_poll(&self) -> bool {
        self.event_counter.pending_event().is_some() && self.intent.is_some()
    }

    /// Returns the authorization deadline: the end of the payment window, capped at `release_by`. For a
    /// queued attempt it is `release_by`.
    pub(crate) fn pay_by(&self, release_by: UnixMillis) -> UnixMillis {
        let window = self.settings.authorization_window.unwrap_or(DEFAULT_PAYMENT_WINDOW);
        self.started_at.map_or(release_by, |started_at| started_at.after(window).min(release_by))
    }

    /// Returns when the attempt is abandoned if no result arrives. The intent may have been authorized
    /// without this shard knowing, so the leader gets a grace period after `pay_by` to ask the provider.
    /// State machine version 1 has no such grace period.
    fn times_out_at(&self, release_by: UnixMillis) -> UnixMillis {
        let pay_by = self.pay_by(release_by);
        let has_grace = self.settings.authorization_window.is_some() && self.intent.is_some();
        if has_grace { pay_by.after(FINAL_PAYMENT_CHECK_GRACE).min(release_by) } else { pay_by }
    }

    /// Returns a count of 0 or 1 for each problem that needs an operator's attention. A capture that was
    /// reported as failed is no longer counted if the money was in fact captured and then refunded.
    pub(crate) fn alarms(&self) -> AlarmCounts {
        let capture_failed = matches!(self.error, Some(PaymentError::CaptureFailed(_)));
        let is_refunded = self.stage == PaymentStage::Closed && self.compensating_refund_id.is_some();
        AlarmCounts {
            unsettled: u64::from(self.stage == PaymentStage::Unsettled),
            compensating: u64::from(self.stage == PaymentStage::Compensating),
            capture_failed: u64::from(capture_failed && !is_refunded),
            ..AlarmCounts::default()
        }
    }

    fn view(&self, attempt_number: u8, release_by: UnixMillis, is_paying: bool) -> PaymentView {
        let next_action = match &self.stage {
            PaymentStage::RequiresAction(action) => Some(action.clone()),
            _ => None,
        };
        let pay_by = self.pay_by(release_by);
        let error = self.error.clone();
        let amount = OmittedIfDefault(self.settings.amount);
        PaymentView {
            status: self.status(is_paying),
            attempt: attempt_number,
            amount,
            pay_by,
            next_action,
            error,
        }
    }

    fn status(&self, is_paying: bool) -> PaymentStatus {
        match self.stage {
            PaymentStage::Queued => PaymentStatus::Queued,
            PaymentStage::Started | PaymentStage::Created | PaymentStage::Processing => {
                PaymentStatus::Processing
            }
            PaymentStage::RequiresAction(_) => PaymentStatus::RequiresAction,
            PaymentStage::Authorized | PaymentStage::Captured => PaymentStatus::Authorized,
            PaymentStage::Cancelling => PaymentStatus::Cancelling,
            PaymentStage::Compensating if is_paying => PaymentStatus::Cancelling,
            PaymentStage::Declined | PaymentStage::Closed => PaymentStatus::Declined,
            PaymentStage::Unsettled | PaymentStage::Compensating => PaymentStatus::Unsettled,
        }
    }
}

/// All payment attempts of one reservation, at most [`PAYMENT_ATTEMPTS_HARD_MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Saga {
    pub(crate) reservation: ReservationId,
    pub(crate) attempts: Vec<PaymentAttempt>,
    pub(crate) seen_events: RecentEventHashes,
}

impl Saga {
    pub(crate) fn last_attempt_number(&self) -> u8 {
        u8::try_from(self.attempts.len()).unwrap_or(u8::MAX)
    }

    /// Returns the attempt with this number, starting at 1.
    pub(crate) fn attempt(&self, attempt_number: u8) -> Option<&PaymentAttempt> {
        self.attempts.get(usize::from(attempt_number).checked_sub(1)?)
    }

    pub(crate) fn attempt_mut(&mut self, attempt_number: u8) -> Option<&mut PaymentAttempt> {
        self.attempts.get_mut(usize::from(attempt_number).checked_sub(1)?)
    }

    pub(crate) fn numbered_attempts(&self) -> impl Iterator<Item = (u8, &PaymentAttempt)> {
        (1..).zip(&self.attempts)
    }

    /// Iterates over [`PaymentAttempt::open_until`] of the attempts, skipping `None`.
    pub(crate) fn open_until_times(&self) -> impl Iterator<Item = UnixMillis> {
        self.attempts.iter().filter_map(PaymentAttempt::open_until)
    }

    pub(crate) fn is_open(&self, now: UnixMillis) -> bool {
        self.open_until_times().any(|until| now < until)
    }

    /// Returns when a `Paying` reservation times out. That is the last attempt's timeout if the attempt can
    /// still be authorized, and otherwise `release_by`.
    pub(crate) fn deadline(&self, release_by: UnixMillis) -> UnixMillis {
        self.attempts
            .last()
            .filter(|last| last.can_be_authorized())
            .map_or(release_by, |last| last.times_out_at(release_by))
    }

    /// Returns a view of the last attempt.
    pub(crate) fn view(&self, release_by: UnixMillis, status: ReservationStatus) -> Option<PaymentView> {
        let is_paying = status == ReservationStatus::Paying;
        Some(self.attempts.last()?.view(self.last_attempt_number(), release_by, is_paying))
    }

    /// Returns a view of the last attempt that always has the status `Declined`. A retry of the declined
    /// payment request thus gets the same response, even if the attempt has since moved to another stage.
    pub(crate) fn view_after_failure(&self, release_by: UnixMillis) -> Option<PaymentView> {
        let view = self.view(release_by, ReservationStatus::Held)?;
        Some(PaymentView { status: PaymentStatus::Declined, ..view })
    }

    /// Returns a view of an attempt as it was when requested. The amount is omitted, because at that time it
    /// equalled the reservation's total.
    pub(crate) fn initial_view(attempt_number: u8, release_by: UnixMillis) -> PaymentView {
        let status = PaymentStatus::Queued;
        let amount = OmittedIfDefault(None);
        PaymentView {
            status,
            attempt: attempt_number,
            amount,
            pay_by: release_by,
            next_action: None,
            error: None,
        }
    }

    /// Returns whether the buyer may start another attempt. Failures that the buyer did not cause count
    /// towards [`PAYMENT_ATTEMPTS_HARD_MAX`], but not towards the lower [`PAYMENT_ATTEMPTS_MAX`].
    pub(crate) fn has_attempts_left(&self) -> bool {
        let counted_attempts = self
            .attempts
            .iter()
            .filter(|attempt| !matches!(attempt.error, Some(PaymentError::RequestFailed(_))));
        counted_attempts.count() < usize::from(PAYMENT_ATTEMPTS_MAX)
            && self.last_attempt_number() < PAYMENT_ATTEMPTS_HARD_MAX
    }

    pub(crate) fn alarms(&self) -> AlarmCounts {
        self.attempts
            .iter()
            .map(PaymentAttempt::alarms)
            .fold(AlarmCounts::default(), AlarmCounts::saturating_add)
    }

    pub(crate) fn digest(&self) -> u64 {
        DigestMixer::new(DigestKind::Saga).mix_encoded(self).finish()
    }
}

/// All sagas. Each is retained as long as its reservation.
#[derive(Default)]
pub(crate) struct Sagas {
    slab: PagedSlab<Saga>,
    slots_by_reservation: HashIndex,
    alarm_counts: AlarmCounts,
}

impl Sagas {
    pub(crate) fn find(&self, reservation: ReservationId) -> Option<&Saga> {
        Some(self.slab.at(self.find_slot(reservation)?))
    }

    /// Adds a saga. Its reservation must not have one yet.
    pub(crate) fn add(&mut self, saga: Saga) {
        self.update_alarms(&AlarmCounts::default(), &saga.alarms());
        let hash = hashing::hash_random_bits(saga.reservation.random_bits());
        let slot = self.slab.insert(saga);
        self.slots_by_reservation.insert(hash, slot);
    }

    /// Updates a reservation's saga, if it has one, and returns the previous value.
    pub(crate) fn update(
        &mut self,
        reservation: ReservationId,
        change: impl FnOnce(&mut Saga),
    ) -> Option<Saga> {
        let slot = self.find_slot(reservation)?;
        let saga = self.slab.at_mut(slot);
        let before = saga.clone();
        change(saga);
        let alarms = saga.alarms();
        self.update_alarms(&before.alarms(), &alarms);
        Some(before)
    }

    pub(crate) fn remove(&mut self, reservation: ReservationId) -> Option<Saga> {
        let slot = self.find_slot(reservation)?;
        let removed = self.slab.remove(slot)?;
        self.slots_by_reservation.remove(hashing::hash_random_bits(reservation.random_bits()), slot);
        self.update_alarms(&removed.alarms(), &AlarmCounts::default());
        Some(removed)
    }

    pub(crate) fn alarms(&self) -> AlarmCounts {
        self.alarm_counts
    }

    pub(crate) fn len(&self) -> usize {
        self.slab.len()
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Saga> {
        self.slab.snapshot()
    }

    fn find_slot(&self, reservation: ReservationId) -> Option<StorageSlot> {
        if self.slab.len() == 0 {
            return None;
        }
        let hash = hashing::hash_random_bits(reservation.random_bits());
        self.slots_by_reservation.find(hash, |slot| self.slab.at(slot).reservation == reservation)
    }

    fn update_alarms(&mut self, before: &AlarmCounts, after: &AlarmCounts) {
        let total = &mut self.alarm_counts;
        total.unsettled = total.unsettled + after.unsettled - before.unsettled;
        total.compensating = total.compensating + after.compensating - before.compensating;
        total.capture_failed = total.capture_failed + after.capture_failed - before.capture_failed;
    }
}
