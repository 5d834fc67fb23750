//! The steps of a random test sequence, which runs on two replicas of a shard and on a reference model. A
//! step selects a reservation, order or refund by position instead of by id, so a sequence stays meaningful
//! when shrinking removes parts of it.

use engine::command::{StatusChange, StockChange};
use engine::{OrderId, ReservationId};

use super::access_steps::AccessAction;
use super::archiving::ArchivingAction;
use super::payment_syncs::SyncSpec;
use super::reference::{ModelShard, Order, Reservation};
use super::reservation_edits::EditSpec;
use crate::fixtures::{order_id, reservation_id};

/// An optional change of time, followed by one command.
#[derive(Clone, Debug)]
pub(crate) struct TestStep {
    pub(crate) time_change: TimeChange,
    pub(crate) action: Action,
    pub(crate) idempotency_key: Option<IdempotencyKeyChoice>,
    /// The command's deadline, in milliseconds after the current time.
    pub(crate) deadline_ms: Option<i64>,
    /// The state machine version to send the command with. `None` means the active version.
    pub(crate) state_machine_version: Option<u16>,
    /// Whether the second replica, which applies several steps per batch, ends its batch after this step.
    pub(crate) ends_batch: bool,
    /// Whether the first replica is reloaded from its snapshot after this step.
    pub(crate) reloads_replica: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum TimeChange {
    None,
    Millis(u64),
    /// Advances to the n-th deadline of this kind, plus an offset in milliseconds.
    Until(DeadlineKind, u8, i64),
    /// Gives the command a timestamp this many milliseconds in the past.
    BackdateMillis(u64),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum DeadlineKind {
    /// A hold or payment times out.
    Timeout,
    /// The authorization deadline of a payment.
    AuthorizationDeadline,
    /// A sale opens or closes.
    SaleWindow,
    /// An idempotency record expires.
    IdempotencyKeyExpiry,
    /// A paid, expired or cancelled reservation is deleted.
    ReservationPurge,
    /// A queue or draw changes on a timer, or the public random value that decides a draw is due.
    Access,
}

/// An idempotency key, scoped to the command's caller and route (`Own`) or shared by all commands.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IdempotencyKeyChoice {
    Own(u8),
    Shared(u8),
}

/// A choice among the existing reservations, orders or refunds, indexed from the newest.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExistingObjectChoice {
    /// Prefers the reservations or orders that the action applies to. For refunds it is the same as `Any`.
    Preferred(u8),
    Any(u8),
    Unknown,
}

/// The id of a new object.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IdChoice {
    Fresh,
    /// A previously issued id, indexed from the newest.
    Reused(u8),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Caller {
    Service,
    Owner,
    OtherBuyer,
}

/// A command to send. In an action on a product or product group, the first `u8` is a product's number.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    InitShard,
    UpgradeStateMachine(u16),
    /// Replaces the shard with its restored backup, instead of sending a command. The step's time change is the
    /// downtime.
    RestoreBackup {
        is_paused: bool,
    },
    ResumeShard,
    /// Changes a product. With `Some(true)` the command requires the current revision, and with `Some(false)`
    /// a wrong revision.
    PutProduct(u8, TermsChange, Option<bool>),
    Pause(u8),
    Resume(u8),
    Archive(u8),
    AdjustStock(u8, i64),
    /// Like `PutProduct`, but also sets the product's details to a numbered fixture (0 means no details). The
    /// last field, if set, pauses or resumes the product.
    SaveProduct(u8, TermsChange, Option<bool>, u8, Option<bool>),
    /// Pauses, resumes or archives a product. The command requires the current revision if the flag is true,
    /// and a wrong revision otherwise.
    ChangeStatus(u8, StatusChange, bool),
    /// Changes a product group: the pause flag, and the opening and closing times in milliseconds from now.
    ChangeGroup(u8, Option<bool>, Option<i64>, Option<Option<i64>>),
    /// Changes a product's stock. The first flag, if set, says whether the command expects the correct number
    /// of sold units. The second flag does the same for the product's revision.
    ChangeStock(u8, StockChange, Option<bool>, Option<bool>),
    Reserve(ReserveSpec),
    /// Like `Reserve`, but prefers a buyer whom the queue has admitted.
    ReserveAdmitted(ReserveSpec),
    Cancel(ExistingObjectChoice, Caller),
    Checkout(ExistingObjectChoice, Caller),
    AbandonCheckout(ExistingObjectChoice, Caller),
    Confirm(ExistingObjectChoice, Caller, IdChoice, u8, PaidAmount),
    Pay(ExistingObjectChoice, Caller, IdChoice, u8),
    Refund(ExistingObjectChoice, IdChoice, RefundAmount, bool),
    /// Reports the payment provider's result for a payment attempt. The `Option<u8>` selects the attempt:
    /// `None` is the last one, 7 is a nonexistent one, and other indexes wrap around. The `u64` is the number
    /// of the last webhook event that the reporter has seen.
    ReportPayment(ExistingObjectChoice, Option<u8>, u64, ProviderResultChoice),
    /// Reports a provider result for a refund. The flag says whether the report names the right payment
    /// attempt.
    ReportRefund(ExistingObjectChoice, u8, bool),
    /// Delivers the webhook event with this number. The flag, if set, says whether the event names the first
    /// payment attempt's intent or an unknown intent.
    ProviderEvent(ExistingObjectChoice, u8, Option<bool>),
    /// Delivers the refund webhook event with this number. The flag says whether it names the right
    /// reservation.
    RefundEvent(ExistingObjectChoice, u8, bool),
    EditReservation(ExistingObjectChoice, Caller, EditSpec),
    AbandonPayment(ExistingObjectChoice, Caller),
    ReturnUnits(ExistingObjectChoice, u32),
    SyncOrderPayment(ExistingObjectChoice),
    PaymentChanged(ExistingObjectChoice, u8),
    ReportPaymentSync(ExistingObjectChoice, SyncSpec),
    /// Records that a payment provider account's events were read up to this many milliseconds before now.
    AdvanceProviderCursor(&'static str, u64),
    /// Writes this byte to a versioned compare-and-set value that the shard stores. The write's version is
    /// the current version plus the `u64`.
    SetCasRegister(u8, u64),
    /// An action on the order archive, or the erasure of a buyer.
    Archiving(ArchivingAction),
    /// An action on a queue, waitlist or draw.
    Access(AccessAction),
    /// Resends an earlier command. The flag says whether it keeps its generated ids.
    Resend(PastRequestChoice, bool),
}

#[derive(Clone, Debug)]
pub(crate) struct ReserveSpec {
    pub(crate) product: u8,
    pub(crate) buyer: u8,
    pub(crate) quantity: u32,
    pub(crate) reservation_id: IdChoice,
    pub(crate) order_id: IdChoice,
    pub(crate) order_immediately: bool,
    pub(crate) card: Option<u8>,
    pub(crate) has_shop_reference: bool,
    pub(crate) metadata_key_count: u8,
}

/// A change to a product's sale terms.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TermsChange {
    Nothing,
    Price(u64),
    Stock(u64),
    MaxPerBuyer(u32),
    MaxPerBuyerInGroup(Option<u32>),
    HoldDuration(u64),
    /// Milliseconds from now.
    Opens(i64),
    Closes(Option<i64>),
    /// The payment mode: 0 is payment outside flashsale, 1 is no payment, 2 is the payment provider.
    PaymentMode(u8),
    StockLaneCount(u16),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum PaidAmount {
    Exact,
    TooLittle,
    OtherCurrency,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum RefundAmount {
    All,
    Remainder,
    Fixed(u64),
}

/// The index of a provider result, either among the results that advance the payment attempt or among all
/// results.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ProviderResultChoice {
    Advancing(u8),
    Any(u8),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum PastRequestChoice {
    /// Any earlier request, indexed from the newest.
    Sent(u8),
    /// A request with an idempotency record, indexed from the oldest.
    Recorded(u8),
}

/// How quickly time passes in a sequence, and which actions are frequent.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TimePace {
    /// Frequent time jumps and a balanced mix of actions.
    Fast,
    /// Few time jumps and more results from the payment provider, so that payments can finish.
    Slow,
}

/// Picks a reservation that satisfies `is_preferred`, if `choice` is `Preferred` and such a reservation
/// exists. Otherwise picks a reservation that satisfies `is_eligible`. Falls back to an unknown id.
pub(crate) fn pick_reservation(
    choice: ExistingObjectChoice,
    model: &ModelShard,
    is_preferred: impl Fn(&Reservation) -> bool,
    is_eligible: impl Fn(&Reservation) -> bool,
) -> ReservationId {
    let ids_of = |predicate: &dyn Fn(&Reservation) -> bool| {
        let all = model.reservations.iter().filter(|(_, reservation)| predicate(reservation));
        all.map(|(&id, _)| id).collect::<Vec<_>>()
    };
    let preferred =
        if matches!(choice, ExistingObjectChoice::Preferred(_)) { ids_of(&is_preferred) } else { Vec::new() };
    let ids = if preferred.is_empty() { ids_of(&is_eligible) } else { preferred };
    pick_from(&ids, choice).unwrap_or(reservation_id(0))
}

/// Picks an order that satisfies `is_preferred`, if `choice` is `Preferred` and such an order exists.
/// Otherwise picks any order. Falls back to an unknown id.
pub(crate) fn pick_order(
    choice: ExistingObjectChoice,
    model: &ModelShard,
    is_preferred: impl Fn(&Order) -> bool,
) -> OrderId {
    let picks_preferred =
        matches!(choice, ExistingObjectChoice::Preferred(_)) && model.orders.values().any(&is_preferred);
    let orders = model.orders.iter().filter(|(_, order)| !picks_preferred || is_preferred(order));
    pick_from(&orders.map(|(&id, _)| id).collect::<Vec<_>>(), choice).unwrap_or(order_id(0))
}

pub(crate) fn pick_from<T: Copy>(items: &[T], choice: ExistingObjectChoice) -> Option<T> {
    match choice {
        ExistingObjectChoice::Preferred(nth) | ExistingObjectChoice::Any(nth) => {
            nth_newest_index(items.len(), nth).map(|index| items[index])
        }
        ExistingObjectChoice::Unknown => None,
    }
}

/// Returns the index of the n-th item from the end, wrapping around.
pub(crate) fn nth_newest_index(len: usize, nth: u8) -> Option<usize> {
    (len > 0).then(|| len - 1 - usize::from(nth) % len)
}
