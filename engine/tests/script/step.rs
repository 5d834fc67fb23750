//! The steps of a script.

use engine::command::Reserve;
use engine::{ConsumerName, IdempotencyScope, LogDuration, LogTime, ProductId, Proposal, Query};

/// A parsed script line.
pub(crate) enum Step {
    /// Sets the clock.
    At(LogTime),
    /// Advances the clock.
    After(LogDuration),
    /// Replaces the shard with an uninitialized one.
    Uninitialized,
    /// Applies an empty batch.
    Tick,
    /// Applies one command in its own batch.
    Propose(Request),
    /// Starts a batch of several commands.
    StartBatch,
    /// Runs a query.
    Show(Query),
    /// Runs the leader's check of an attempt. The flag says whether it has a payment method.
    CheckAttempt(Reserve, bool),
    /// Shows the next deadline.
    Deadline,
    /// Shows how far time can advance while about this many timers fire.
    Cap(usize),
    /// Recounts a product's units and compares them with its stock.
    Audit(ProductId),
    /// Lists the pending provider tasks.
    Tasks,
    /// Shows the alarm counts.
    Alarms,
    /// Shows the captured and refunded totals of a product's orders.
    PaymentTotals(ProductId),
    /// Shows a product's payment counts and its open alarms.
    Payments(ProductId),
    /// Lists a consumer's unacknowledged events.
    Outbox(ConsumerName),
    /// Shows this shard's lane of a product.
    Lane(ProductId),
    /// Lists the unsettled outgoing transfers.
    Transfers,
    /// Replaces the shard with one loaded from its snapshot.
    Reload,
}

/// A parsed command and its options.
pub(crate) struct Request {
    pub(crate) proposal: Proposal,
    /// The idempotency scope, if any. The fingerprint is computed when the command is sent.
    pub(crate) scope: Option<IdempotencyScope>,
    /// The batch's rules version.
    pub(crate) rules: u16,
}
