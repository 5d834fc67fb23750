//! Checks a single intent against the local records.

use engine::OrderId;
use engine::types::text::AccountName;

use super::difference::Difference;
use super::money::{RefundTotals, held, kept, received};
use super::order_source::{CaptureState, SaleRecord};
use crate::client::{Intent, IntentStatus};

/// Returns the differences between an order and its intent.
pub(super) fn check_sale(
    account: &AccountName,
    sale: &SaleRecord,
    intent: &Intent,
    refunds: RefundTotals,
) -> Vec<Difference> {
    match (sale.capture, &intent.status) {
        (CaptureState::Failed, _) => {
            let reservation = sale.reservation.to_string();
            check_orphan(account, reservation, Some(sale.order), intent).into_iter().collect()
        }
        (_, IntentStatus::Succeeded) => {
            wrong_amount(sale, intent).into_iter().chain(wrong_refund(sale, intent, refunds)).collect()
        }
        // The saga has yet to capture the funds.
        (CaptureState::Pending, IntentStatus::RequiresCapture) => Vec::new(),
        (_, status) => vec![missing_charge(sale, Some(status.as_str().to_owned()))],
    }
}

/// Checks an intent that should neither keep nor hold funds, because its order is missing or cancelled.
pub(super) fn check_orphan(
    account: &AccountName,
    reservation: String,
    order: Option<OrderId>,
    intent: &Intent,
) -> Option<Difference> {
    let (account, kept, held) = (account.clone(), kept(intent), held(intent));
    let intent = intent.id.clone();
    if kept > 0 {
        Some(Difference::ExtraCharge { account, intent, reservation, kept })
    } else if held > 0 {
        Some(Difference::HeldCharge { account, intent, reservation, order, held })
    } else {
        None
    }
}

pub(super) fn missing_charge(sale: &SaleRecord, status: Option<String>) -> Difference {
    Difference::MissingCharge { order: sale.order, intent: sale.intent.to_string(), status }
}

fn wrong_amount(sale: &SaleRecord, intent: &Intent) -> Option<Difference> {
    let currency = intent.currency.clone().unwrap_or_else(|| sale.price.currency.to_string());
    let (expected, captured) = (sale.price.to_string(), format!("{} {currency}", received(intent)));
    let (order, intent) = (sale.order, intent.id.clone());
    (expected != captured).then_some(Difference::WrongAmount { order, intent, expected, captured })
}

fn wrong_refund(sale: &SaleRecord, intent: &Intent, refunds: RefundTotals) -> Option<Difference> {
    let (order, intent, expected) = (sale.order, intent.id.clone(), sale.refunded);
    let refunded = refunds.total();
    (!refunds.is_consistent_with(expected)).then_some(Difference::WrongRefund {
        order,
        intent,
        expected,
        refunded,
    })
}
