//! The payment saga: the state machine of one attempt to pay for a reservation through the provider.
//!
//! The saga authorizes the payment, creates the order and captures the amount. The saga's state determines
//! its next provider call, a [`PaymentTask`](crate::types::saga::PaymentTask). A call result that is invalid
//! in the current stage is refused without effect. However, the provider may authorize or capture a payment
//! after the saga has given up on it. The saga always records such a result, because it must undo the
//! payment. Refunding such a capture is called compensating.
//!
//! Each table cell gives the attempt's next stage. `–` means refused and `=` means accepted without effect.
//! "Reverts" means that the reservation goes from `paying` back to `held`, or to `expired` if its time is up.
//! `pay_by` is the authorization deadline. `release_by` is the later deadline at which the reserved units are
//! released regardless of the payment. "Unsettled" means that the attempt no longer holds any units, but its
//! payment intent must still be cancelled.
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
//! 1. Sells the held units, marks the reservation `paid` and confirms the order, all in one step. This fails
//!    if the product is frozen after an invariant violation, or if the order id is taken. The attempt then
//!    moves to cancelling, or to compensating if it was already captured.
//! 2. The units go back on sale, and refunds that were waiting for the capture fail. Operators see an alarm
//!    for a day, or until a late capture has been refunded.
//! 3. Only if an intent was recorded. Otherwise nothing was ever confirmed, and the result is refused.
//!
//! Version 2 of the shard's state machine adds four results, which behave like columns of the table:
//! - `StartedWithWindow` is `Started`, and also says how long the buyer has to pay.
//! - `RequestFailed` is a `Rejected` that the buyer did not cause.
//! - `PartiallyCaptured` is `Captured` with a smaller amount.
//! - `TimedOut` is the timeout at `pay_by`, reported after a last check of the payment intent. If this result
//!   never arrives, the attempt times out after a grace period.
//!
//! In version 2, the buyer can also abandon an attempt that "requires action", which moves it to
//! "cancelling".
//!
//! Version 3 adds `CardAuthorized`. It is `Authorized`, but moves the attempt to "cancelling" instead of placing
//! the order if the card has reached its group's limit.
//!
//! From version 7, the report that places the order also carries the payment's marks, so that the order's first event
//! has them.
//!
//! While compensating, `CompensationCreated` records the provider's refund. `Compensated` then closes the
//! attempt, and the reservation reverts if it is still `paying`. `CompensationFailed` starts another refund,
//! even if the attempt was already closed. Every succeeded refund is polled for thirty more days, because it
//! can still fail at the buyer's bank and the webhook may be lost.
//!
//! `Unchanged` and `RefundUnchanged` are accepted without a transition. Every accepted result also
//! acknowledges the provider's webhook events that arrived before the call started, so those events cause no
//! further call.
//!
//! The table also applies to a reservation's earlier attempts, which are all declined, unsettled,
//! compensating or closed. A reservation is `paying` only while its last attempt is queued, started, created,
//! processing, requires action, cancelling or compensating.

mod authorize;
mod capture;
mod compensate;
mod marks;
mod payment_sync;
mod refund;
mod tasks;
mod timeout;
mod transition;

/// A provider result is not valid in the current state. The state is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InvalidTransition;

type TransitionResult = Result<(), InvalidTransition>;
