//! The payment saga: the state machine of a payment attempt.
//!
//! The saga authorizes the payment, creates the order and captures the amount. Each provider call is a
//! [`Task`](crate::types::saga::Task) derived from the state, and each
//! [`ProviderResult`](crate::types::saga::ProviderResult) is validated against the state. An invalid
//! transition is refused without effect. The exception is an authorization or capture of an abandoned
//! attempt, which is always recorded because it must be undone.
//!
//! In the transition table, `–` means refused and `=` means accepted without effect. "Leaves" means that the
//! reservation leaves `paying` for `held`, or for `expired` if its hold has run out.
//!
//! | stage \ result | `Started` | `Created` | `Rejected` | `ActionRequired`, `Processing` | `Authorized` | `Declined` | `Cancelled` | `Captured` | `CaptureFailed` | timeout |
//! |---|---|---|---|---|---|---|---|---|---|---|
//! | queued | started | – | dead, leaves | – | – no intent | – | – | – | – | `release_by`: dead, expired |
//! | started | – | created | dead, leaves | – an intent is recorded before it is confirmed | – | dead, leaves | – | – | – | `pay_by`: dead, leaves |
//! | created | – | = if same intent | declined, leaves | requires action, processing | order (1) | declined, leaves | dead, leaves | order, captured (1) | – | `pay_by`: cancelling |
//! | processing | – | = if same intent | declined, leaves | requires action, = | order (1) | declined, leaves | dead, leaves | order, captured (1) | – | `pay_by`: cancelling |
//! | requires action | – | = if same intent | declined, leaves | requires action, processing | order (1) | declined, leaves | dead, leaves | order, captured (1) | – | `pay_by`: cancelling |
//! | authorized | – | = if same intent | – | – | = | – | dead, order cancelled (2) | captured | unsettled, order cancelled (2) | none: the order exists |
//! | captured | – | = if same intent | – | – | – | – | – | = | – too late | none |
//! | cancelling | – | = if same intent | – already cancelling | – already cancelling | = already cancelling | – already cancelling | dead, leaves | compensating | – | `release_by`: unsettled, expired |
//! | declined | – | = if same intent | – | – | unsettled | – | dead | compensating | – | none: the reservation has left |
//! | unsettled | – | = if same intent | – | – | = already cancelling | – | dead | compensating | – | none |
//! | compensating | – | = if same intent | – | – | – stale | – | – a capture is final | = | – | `release_by`: expired, refund continues |
//! | dead | – | = if same intent | – | – | unsettled (3) | – | = (3) | compensating (3) | – | none |
//!
//! 1. Atomically sells the held units, marks the reservation `paid` and confirms the order. If that is
//!    impossible (the product is frozen or the order id is taken), the attempt moves to cancelling, or to
//!    compensating if already captured.
//! 2. The units go back on sale, and refunds that were waiting for the capture fail. An alarm stays open for
//!    a day, or until a late capture has been refunded.
//! 3. Only if an intent was recorded. Otherwise nothing was ever confirmed, and the result is refused.
//!
//! A compensated attempt and a succeeded refund are rechecked for thirty days, because the bank may return
//! the refund and the webhook event may be lost.
//!
//! While compensating, `CompensationMade` records the provider's refund. After that, `Compensated` moves the
//! attempt to dead, and the reservation leaves if it was waiting. `CompensationFailed` requires another
//! refund, even for a dead attempt whose refund had succeeded. `Unchanged` and `RefundUnchanged` are accepted
//! without a transition. Every accepted report marks as handled the provider events that were known when its
//! request started.
//!
//! Every attempt but the last is declined, unsettled, compensating or dead, and follows the same rows. A
//! reservation is `paying` only while it waits for its last attempt, which is then between queued and
//! requires action, cancelling or compensating.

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
