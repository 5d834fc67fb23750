//! The node's actix actors. Each feeds a synchronous core and performs the actions that the core returns.
//!
//! | Actor | Instances | Core | Job |
//! |---|---|---|---|
//! | `inventory` | One per shard | [`crate::shard::core::Core`] | Owns the stock, admits requests and applies the log |
//! | [`expiry`] | One per shard | [`expiry::ExpiryCore`] | Makes the leader advance log time when a deadline is due |
//! | [`payment_saga`] | One per node | [`payment::saga::SagaCore`] | Calls the payment provider and reports the results |
//!
//! Only the inventory actor has replicated state. The others change it by asking for a log entry.

pub mod expiry;
pub(crate) mod inventory;
pub mod payment_saga;

use actix::{Actor, AsyncContext, Context, SpawnHandle};
use raft::process::abort_on_panic;

/// Returns a future that runs `actor` until it stops. Unlike `Actor::start`, it does not swallow a panic.
pub(crate) fn run<A: Actor<Context = Context<A>>>(actor: A) -> impl Future<Output = ()> {
    abort_on_panic(Context::new().into_future(actor))
}

/// An actor's single timer.
#[derive(Default)]
struct Timer(Option<SpawnHandle>);

impl Timer {
    /// Replaces the timer with one that calls `on_timer` after `delay`, or with none.
    fn reset<A: Actor<Context = Context<A>>>(
        &mut self,
        ctx: &mut Context<A>,
        delay: Option<engine::LogDuration>,
        on_timer: fn(&mut A, &mut Context<A>),
    ) {
        if let Some(previous) = self.0.take() {
            ctx.cancel_future(previous);
        }
        self.0 = delay.map(|delay| ctx.run_later(std::time::Duration::from_millis(delay.0), on_timer));
    }
}
