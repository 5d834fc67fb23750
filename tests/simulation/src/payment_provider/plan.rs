//! The parameters of the simulated payment provider, chosen at random before a simulation run.

use super::fault_script::random_fault_script;
use crate::rng::SimRng;

#[derive(Clone, Debug)]
pub(crate) struct PaymentProviderPlan {
    /// The TOML script of the faults that the provider simulator injects.
    pub(crate) fault_script: String,
    /// Whether nodes may time out calls that the provider is still processing.
    pub(crate) has_short_timeouts: bool,
    /// The time that a buyer has to authorize a payment.
    pub(crate) payment_window_secs: u64,
    /// Percentage of events whose webhook is never delivered.
    pub(crate) webhook_loss_percent: u64,
    /// Whether a simulated employee captures payments in Stripe's dashboard. If so, buyers avoid the test
    /// cards whose refunds always fail. A payment captured this way may get no order, and its refund must
    /// then succeed.
    pub(crate) has_dashboard_captures: bool,
}

impl PaymentProviderPlan {
    /// Chooses a random plan. A run with a rolling upgrade (`has_rolling_upgrade`) gets no dashboard
    /// captures, because such a capture can be partial and state machine version 1 cannot record a partial
    /// capture.
    pub(crate) fn random(rng: &SimRng, has_rolling_upgrade: bool) -> PaymentProviderPlan {
        PaymentProviderPlan {
            fault_script: random_fault_script(rng),
            has_short_timeouts: rng.percent_chance(50),
            payment_window_secs: *rng.choose(&[2, 4, 10, 120]),
            webhook_loss_percent: *rng.choose(&[0, 30, 30, 100]),
            has_dashboard_captures: !has_rolling_upgrade && rng.percent_chance(60),
        }
    }
}
