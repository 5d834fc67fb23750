//! The payment saga: the state machine of a payment attempt.
//!
//! The saga authorizes the payment, creates the order and captures the amount. Each provider call is a
//! [`Task`](crate::types::saga::Task) derived from the state, and each
//! [`ProviderResult`](crate::types::saga::ProviderResult) is validated against the state. An invalid
//! transition is refused without effect. The exception is an authorization or capture of an abandoned
//! attempt, which is always recorded because it must be undone.
//!
//! In the transition table, `–` means refused and `=` means accepted without effect. "Reverts" means that the
//! reservation goes from `paying` back to `held`, or to `expired` if its hold has run out. `pay_by` is the
//! authorization deadline, and `release_by` is the later deadline at which the units are released regardless.
//!
//! | stage \ result | `Started` | `Created` | `Rejected` | `ActionRequired`, `Processing` | `Authorized` | `Declined` | `Cancelled` | `Captured` | `CaptureFailed` | timeout |
//! |---|---|---|---|---|---|---|---|---|---|---|
//! | queued | started | – | closed, reverts | – | – no intent | – | – | – | – | `release_by`: closed, expired |
//! | started | – | created | closed, reverts | – an intent is recorded before it is confirmed | – | closed, reverts | – | – | – | `pay_by`: closed, reverts |
//! | created | – | = if same intent | declined, reverts | requires action, processing | order (1) | declined, reverts | closed, reverts | order, captured (1) | – | `pay_by`: cancelling |
//! | processing | – | = if same intent | declined, reverts | requires action, = | order (1) | declined, reverts | closed, reverts | order, captured (1) | – | `pay_by`: cancelling |
//! | requires action | – | = if same intent | declined, reverts | requires action, processing | order (1) | declined, reverts | closed, reverts | order, captured (1) | – | `pay_by`: cancelling |
//! | authorized | – | = if same intent | – | – | = | – | closed, order cancelled (2) | captured | unsettled, order cancelled (2) | none: the order exists |
//! | captured | – | = if same intent | – | – | – | – | – | = | – too late | none |
//! | cancelling | – | = if same intent | – already cancelling | – already cancelling | = already cancelling | – already cancelling | closed, reverts | compensating | – | `release_by`: unsettled, expired |
//! | declined | – | = if same intent | – | – | unsettled | – | closed | compensating | – | none: the reservation has reverted |
//! | unsettled | – | = if same intent | – | – | = already cancelling | – | closed | compensating | – | none |
//! | compensating | – | = if same intent | – | – | – stale | – | – a capture is final | = | – | `release_by`: expired, refund continues |
//! | closed | – | = if same intent | – | – | unsettled (3) | – | = (3) | compensating (3) | – | none |
//!
//! 1. Atomically sells the held units, marks the reservation `paid` and confirms the order. If that is
//!    impossible (the product is frozen or the order id is taken), the attempt moves to cancelling, or to
//!    compensating if already captured.
//! 2. The units go back on sale, and refunds that were waiting for the capture fail. An alarm stays open for
//!    a day, or until a late capture has been refunded.
//! 3. Only if an intent was recorded. Otherwise nothing was ever confirmed, and the result is refused.
//!
//! Every succeeded refund, including a compensating one, is rechecked for thirty days, because the bank may
//! return it and the webhook event may be lost.
//!
//! While compensating, `CompensationCreated` records the provider's refund. After that, `Compensated` closes
//! the attempt, and the reservation reverts if it is still `paying`. `CompensationFailed` requires another
//! refund, even for a closed attempt whose refund had succeeded. `Unchanged` and `RefundUnchanged` are
//! accepted without a transition. Every accepted report marks as handled the provider events that were known
//! when its request started.
//!
//! Every attempt but the last is declined, unsettled, compensating or closed, and the table applies to those
//! attempts too. A reservation is `paying` only while its last attempt is queued, started, created,
//! processing, requires action, cancelling or compensating.

mod authorize;
mod capture;
mod compensate;
mod refund;
mod tasks;
mod timeout;
mod transition;

/// A provider result is not valid in the current state. The state is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InvalidTransition;

type TransitionResult = Result<(), InvalidTransition>;
