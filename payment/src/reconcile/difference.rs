//! The results of comparing flashsale's orders with the payment provider's records.

use std::collections::BTreeMap;

use engine::limits::CART_LINES_MAX;
use engine::types::text::AccountName;
use engine::{OrderId, ProductName};

use crate::client::Intent;

/// Maximum number of differences listed. Further differences are only counted.
const DIFFERENCES_MAX: usize = 10_000;

/// A difference between flashsale's own (local) records and the provider's. Amounts are in minor units.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The order is captured or awaiting capture, but the provider shows no matching capture or
    /// authorization.
    MissingPayment {
        order: OrderId,
        intent: String,
        /// Status of the intent, or `None` if the provider does not list the intent.
        status: Option<String>,
    },
    /// The provider captured funds that have no order and were not refunded.
    CaptureWithoutOrder {
        account: AccountName,
        intent: String,
        /// Reservation that the intent was created for.
        reservation: String,
        /// Amount captured and not refunded.
        net_captured: u64,
        /// Whether the payment may be another shop's.
        is_unproven: bool,
    },
    /// Funds are authorized on a card, but the order is missing or cancelled.
    AuthorizationWithoutOrder {
        account: AccountName,
        intent: String,
        /// Reservation that the intent was created for.
        reservation: String,
        /// The cancelled order, if any.
        order: Option<OrderId>,
        /// Authorized amount.
        held: u64,
        /// Whether the payment may be another shop's.
        is_unproven: bool,
    },
    /// The provider captured a different amount or currency.
    WrongCapturedAmount {
        order: OrderId,
        intent: String,
        /// Amount paid according to the local records.
        expected: String,
        /// Amount and currency captured.
        captured: String,
    },
    /// The provider refunded a different amount.
    WrongRefundAmount {
        order: OrderId,
        intent: String,
        /// Refunded amount according to the local records.
        expected: u64,
        /// Refunded amount according to the provider.
        refunded: u64,
    },
}

impl Difference {
    pub fn is_unproven(&self) -> bool {
        matches!(
            self,
            Difference::CaptureWithoutOrder { is_unproven: true, .. }
                | Difference::AuthorizationWithoutOrder { is_unproven: true, .. }
        )
    }
}

/// One product's captured or authorized payments without a valid order, such as those that a backup lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PaymentsWithoutOrder {
    pub count: u64,
    pub units: u64,
    /// Number of payments that `units` omits, because their intents have no quantity.
    pub unknown_quantity_count: u64,
    /// The intent and quantity of each payment that is a listed difference.
    pub listed: Vec<(String, Option<u32>)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReconciliationReport {
    /// The totals include unlisted differences.
    pub without_order_by_product: BTreeMap<String, PaymentsWithoutOrder>,
    /// The id and description of each listed payment without an order that may have lines beyond those counted.
    pub payments_with_hidden_lines: Vec<(String, String)>,
    /// The first 10,000 differences.
    pub differences: Vec<Difference>,
    /// Number of differences beyond those in `differences`.
    pub unlisted_difference_count: u64,
    /// Number of orders compared.
    pub order_count: u64,
    /// Number of fully refunded orders whose intent the provider does not list. They are not differences.
    pub refunded_elsewhere_count: u64,
    /// Number of payment intents at the provider that this shop created, or may have created.
    pub intent_count: u64,
    /// Number of intents that other shops and software created with the same accounts.
    pub foreign_intent_count: u64,
}

impl ReconciliationReport {
    pub fn is_clean(&self) -> bool {
        self.differences.is_empty()
    }

    /// Like [`ReconciliationReport::push`], and counts a payment without an order for each of its products.
    pub(super) fn push_for_intent(&mut self, difference: Difference, intent: &Intent) {
        if let Difference::CaptureWithoutOrder { .. } | Difference::AuthorizationWithoutOrder { .. } =
            difference
            && let Some(product) = intent.metadata("product")
        {
            let is_listed = self.differences.len() < DIFFERENCES_MAX;
            let quantity = intent.metadata("quantity").and_then(|text| text.parse::<u32>().ok());
            let (more_lines, has_hidden_lines) = read_more_lines(intent);
            let more_lines = more_lines.into_iter().map(|(product, quantity)| (product, Some(quantity)));
            for (product, quantity) in std::iter::once((product, quantity)).chain(more_lines) {
                let payments = self.without_order_by_product.entry(product.to_owned()).or_default();
                payments.count += 1;
                payments.units += u64::from(quantity.unwrap_or(0));
                payments.unknown_quantity_count += u64::from(quantity.is_none());
                if is_listed {
                    payments.listed.push((intent.id.clone(), quantity));
                }
            }
            if has_hidden_lines && is_listed {
                self.payments_with_hidden_lines
                    .push((intent.id.clone(), intent.description.clone().unwrap_or_default()));
            }
        }
        self.push(difference);
    }

    pub(super) fn push(&mut self, difference: Difference) {
        if self.differences.len() < DIFFERENCES_MAX {
            self.differences.push(difference);
        } else {
            self.unlisted_difference_count += 1;
        }
    }
}

/// Returns a cart's lines after the first, and whether the payment may have others.
fn read_more_lines(intent: &Intent) -> (Vec<(&str, u32)>, bool) {
    let Some(line_count) = intent.metadata("lines") else {
        // Before rules 4, only the description had the other lines, for as long as they fitted.
        let description = intent.description.as_deref().unwrap_or_default();
        let names = description.split_once(" × ").map_or("", |(_, names)| names);
        let is_full = ProductName::new(&format!("{names}, …")).is_err();
        return (Vec::new(), names.contains(" × ") || names.ends_with(", …") || is_full);
    };
    let read_line = |number| {
        let (quantity, product) = intent.metadata(&format!("line_{number}"))?.split_once(" x ")?;
        Some((product, quantity.parse().ok()?))
    };
    let lines = Vec::from_iter((2..=CART_LINES_MAX).filter_map(read_line));
    let is_complete = line_count.parse() == Ok(lines.len() + 1);
    (lines, !is_complete)
}
