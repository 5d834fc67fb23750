//! Compares the payments recorded by the Stripe simulator (its ledger) with the cluster's orders.

use std::collections::BTreeMap;
use std::time::Duration;

use api_model::OrderJson;
use cli::admin_client::ApiClient;
use engine::view::CaptureStatus;
use simulator::{AuditedIntent, RunningSimulator};

use super::Error;
use super::sale_plan::DemoPlan;
use crate::loadgen;

/// How long captures and cancellations may take to finish after the sale.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Totals from the simulator's ledger, and the ways in which it disagrees with the orders.
pub(super) struct LedgerSummary {
    pub(super) captured_payment_count: u64,
    pub(super) successful_refund_count: u64,
    pub(super) injected_fault_count: u64,
    pub(super) violations: Vec<String>,
}

impl LedgerSummary {
    pub(super) fn describe(&self, order_count: u64) -> String {
        let refunds = match self.successful_refund_count {
            0 => String::new(),
            count => format!(" and {count} refunds"),
        };
        format!(
            "the provider's ledger has {} charges{refunds} for {order_count} orders",
            self.captured_payment_count
        )
    }
}

/// Compares the ledger with the orders, retrying until they match or `SETTLE_TIMEOUT` elapses.
pub(super) async fn verify_ledger(
    payment_simulator: &RunningSimulator,
    api: &ApiClient,
) -> Result<LedgerSummary, Error> {
    let mut intents: Vec<AuditedIntent> = Vec::new();
    let violations = loadgen::retry_until_no_violations(SETTLE_TIMEOUT, async || {
        let orders = loadgen::fetch_orders(api, DemoPlan::PRODUCT_ID).await?;
        intents =
            payment_simulator.audit().accounts.into_iter().flat_map(|account| account.intents).collect();
        Ok(compare_orders_with_payments(&orders, &intents))
    });
    let violations = violations.await?;
    let refunds = intents.iter().flat_map(|intent| &intent.refunds);
    Ok(LedgerSummary {
        captured_payment_count: intents.iter().filter(|intent| intent.captured > 0).count() as u64,
        successful_refund_count: refunds
            .filter(|refund| refund.status == simulator::RefundStatus::Succeeded)
            .count() as u64,
        injected_fault_count: payment_simulator.fault_counts().into_iter().sum(),
        violations,
    })
}

/// Checks that each order has exactly one payment that is not fully refunded, and that its amount after
/// refunds is right. Also checks that no reservation without an order was charged, and that no authorization
/// is left open.
fn compare_orders_with_payments(orders: &[OrderJson], intents: &[AuditedIntent]) -> Vec<String> {
    let mut violations = Vec::new();
    let mut payments_by_reservation: BTreeMap<&str, Vec<&AuditedIntent>> = BTreeMap::new();
    for intent in intents {
        let reservation = intent.metadata.get("reservation").map_or("", String::as_str);
        if intent.captured > intent.refunded {
            payments_by_reservation.entry(reservation).or_default().push(intent);
        }
        if intent.status == simulator::IntentStatus::RequiresCapture {
            violations
                .push(format!("reservation {reservation} has an uncaptured authorization: {}", intent.id));
        }
    }

    for order in orders {
        let payments = payments_by_reservation.remove(order.reservation_id.as_str()).unwrap_or_default();
        let amounts: Vec<i64> = payments.iter().map(|intent| intent.captured - intent.refunded).collect();
        if amounts.len() != 1 || amounts.first().copied() != i64::try_from(order.amount).ok() {
            let format_money = |amount| catalog::money::format_with_currency(amount, &order.currency);
            let charges: Vec<String> =
                amounts.iter().map(|amount| format_money(amount.unsigned_abs())).collect();
            let price = format_money(order.amount);
            let charges = charges.join(", ");
            violations.push(format!("order {} of {price} was charged [{charges}]", order.id));
        }
        if order.capture != CaptureStatus::Captured {
            violations.push(format!("the capture of order {} is {}", order.id, order.capture));
        }
    }

    let payments_without_order = payments_by_reservation.into_iter();
    violations.extend(payments_without_order.map(|(reservation, payments)| {
        format!("reservation {reservation} has no order but was charged {} times", payments.len())
    }));
    violations
}
