//! The node's actix actors. An actor does only the I/O: it passes its inputs to a synchronous state machine,
//! and performs the actions that the state machine returns.

pub mod expiry;
pub(crate) mod inventory;
pub mod payment_saga;

use std::time::Duration;

use actix::{Actor, AsyncContext, Context, SpawnHandle};
use engine::DurationMillis;
use raft::fatal_exit::abort_on_panic;
use tokio::time::Instant;

/// Longer timer delays are shortened to this. Firing early is harmless, because an actor checks the time
/// itself before it does any scheduled work.
const TIMER_DELAY_MAX: Duration = Duration::from_secs(3_600);

/// Returns a future that runs `actor` until it stops. Unlike `Actor::start`, it does not swallow a panic.
pub(crate) fn run<A: Actor<Context = Context<A>>>(actor: A) -> impl Future<Output = ()> {
    abort_on_panic(Context::new().into_future(actor))
}

/// An actor's single timer.
#[derive(Default)]
struct ActorTimer(Option<(Instant, SpawnHandle)>);

impl ActorTimer {
    /// Ensures that `on_timer` runs after at most `delay`. An existing timer that fires sooner is kept,
    /// because cancelling a timer takes time linear in the number of the actor's futures.
    fn fire_within<A: Actor<Context = Context<A>>>(
        &mut self,
        ctx: &mut Context<A>,
        delay: DurationMillis,
        on_timer: fn(&mut A, &mut Context<A>),
    ) {
        let delay = Duration::from_millis(delay.0).min(TIMER_DELAY_MAX);
        let fire_at = Instant::now() + delay;
        if self.0.is_none_or(|(scheduled_at, _)| fire_at < scheduled_at) {
            self.clear(ctx);
            self.0 = Some((fire_at, ctx.run_later(delay, on_timer)));
        }
    }

    /// Cancels the timer. The `on_timer` callback must call this first, or the fired timer would still count
    /// as pending and [`ActorTimer::fire_within`] would not start a new one.
    fn clear<A: Actor<Context = Context<A>>>(&mut self, ctx: &mut Context<A>) {
        if let Some((_, handle)) = self.0.take() {
            ctx.cancel_future(handle);
        }
    }
}
