//! Checks that a run of the payment chaos test exercised every scenario often enough.

use cluster::{HoldState, KillCycle};

use super::buyer_session::BuyerSession;
use super::forged_webhooks::ForgeryResults;
use super::settlement::FinalPaymentState;

pub(crate) const PAYMENTS_PER_KILL_CYCLE: usize = 50;

/// Number of times each scenario occurred.
#[derive(Debug, Default)]
pub(crate) struct ScenarioCoverage {
    payment_count: usize,
    order_count: usize,
    /// Orders whose payment was authorized after the reservation's expiry time.
    late_orders: usize,
    /// Orders cancelled because the capture failed.
    failed_captures: usize,
    refunds_requested: usize,
    units_restocked: usize,
    /// Refunds that failed after the order's units went back on sale.
    refunds_failed_after_restock: usize,
    holds_still_active: usize,
    expired_holds: usize,
    abandoned_payments: usize,
    /// Webhook events with an invalid or stale signature that were rejected.
    bad_signature_events_rejected: usize,
    /// Correctly signed webhook events with made-up content that were accepted.
    fabricated_events_accepted: usize,
    kill_cycle_count: usize,
    leader_kills: usize,
    nodes_killed: usize,
}

impl ScenarioCoverage {
    pub(crate) fn new(
        sessions: &[BuyerSession],
        final_state: &FinalPaymentState,
        kill_cycles: &[KillCycle],
        forgery_results: &ForgeryResults,
    ) -> ScenarioCoverage {
        let count_in_state = |predicate: fn(&HoldState) -> bool| {
            final_state.reservation_requests.iter().filter(|record| predicate(&record.hold_state)).count()
        };
        ScenarioCoverage {
            payment_count: sessions.len(),
            order_count: final_state
                .reservation_requests
                .iter()
                .filter(|record| record.order().is_some())
                .count(),
            late_orders: final_state.late_order_count,
            failed_captures: final_state.failed_capture_count,
            refunds_requested: sessions.iter().filter(|session| session.refund.is_some()).count(),
            refunds_failed_after_restock: final_state.refunds_failed_after_restock,
            units_restocked: count_in_state(|hold_state| matches!(hold_state, HoldState::Reversed { .. })),
            holds_still_active: count_in_state(|hold_state| *hold_state == HoldState::Held),
            expired_holds: count_in_state(|hold_state| *hold_state == HoldState::Expired),
            abandoned_payments: sessions.iter().filter(|session| session.abandoned_payment.is_some()).count(),
            bad_signature_events_rejected: forgery_results.rejected_count,
            fabricated_events_accepted: forgery_results.accepted_count,
            kill_cycle_count: kill_cycles.len(),
            leader_kills: kill_cycles.iter().filter(|cycle| cycle.killed_leader).count(),
            nodes_killed: kill_cycles.iter().map(|cycle| cycle.victims.len()).sum(),
        }
    }

    /// Reports the scenarios that occurred too rarely.
    pub(crate) fn missing_scenarios(&self, is_long_run: bool) -> Vec<String> {
        let (one, half_of_payments) = (1, self.payment_count / 2);
        let required = [
            ("orders", self.order_count, half_of_payments),
            ("late orders", self.late_orders, one),
            ("failed captures", self.failed_captures, one),
            ("refunds", self.refunds_requested, self.payment_count / 10),
            ("restocked units", self.units_restocked, one),
            ("refunds returned", self.refunds_failed_after_restock, usize::from(is_long_run)),
            ("holds that outlasted their payment", self.holds_still_active, one),
            ("expired holds", self.expired_holds, one),
            (
                "abandoned payments",
                self.abandoned_payments,
                if is_long_run { self.payment_count / 50 } else { 0 },
            ),
            ("forged events", self.bad_signature_events_rejected, one),
            ("false events", self.fabricated_events_accepted, one),
            ("kill cycles", self.kill_cycle_count, self.payment_count / PAYMENTS_PER_KILL_CYCLE),
            ("leader kills", self.leader_kills, self.kill_cycle_count.div_ceil(2)),
            ("kills", self.nodes_killed, self.kill_cycle_count),
        ];
        let missing = required.into_iter().filter(|(_, count, min)| count < min);
        missing.map(|(scenario, count, min)| format!("{count} {scenario}, expected at least {min}")).collect()
    }
}
