//! Matches paid orders to the payment intents that the payment provider's API lists. Matching is by intent
//! id, which is unique across all of the merchant's provider accounts.

use std::collections::BTreeMap;

use engine::types::text::AccountName;

use super::check::{self, IntentOrigin, RefundTotals, net_captured, uncaptured_amount};
use super::difference::{Difference, ReconciliationReport};
use super::order_source::{CaptureState, PaidOrder, ReservationProgress};
use super::ownership::{Owner, owner_of};
use crate::client::Intent;

/// The state of a running reconciliation. Memory use is proportional to the number of orders whose intent has
/// not been seen yet.
#[derive(Debug)]
pub(super) struct Comparison {
    unmatched_orders: BTreeMap<String, PaidOrder>,
    shop_ids: Vec<String>,
    report: ReconciliationReport,
}

impl Comparison {
    pub(super) fn new(paid_orders: impl IntoIterator<Item = PaidOrder>, shop_ids: Vec<String>) -> Comparison {
        let with_intent_id = |paid_order: PaidOrder| (paid_order.intent.to_string(), paid_order);
        let paid_orders: BTreeMap<_, _> = paid_orders.into_iter().map(with_intent_id).collect();
        let order_count = u64::try_from(paid_orders.len()).unwrap_or(u64::MAX);
        Comparison {
            unmatched_orders: paid_orders,
            shop_ids,
            report: ReconciliationReport { order_count, ..ReconciliationReport::default() },
        }
    }

    /// Matches one of the provider's intents to its order. Returns a suspected difference if they disagree.
    /// The orders were read earlier, so the caller must confirm the difference with fresh data.
    pub(super) fn match_intent(
        &mut self,
        account: &AccountName,
        intent: &Intent,
    ) -> Option<SuspectedDifference> {
        let paid_order = self.unmatched_orders.remove(&intent.id);
        match (paid_order, owner_of(intent, &self.shop_ids)) {
            (Some(paid_order), _) => {
                self.report.intent_count += 1;
                let differences =
                    check::check_paid_order(account, &paid_order, intent, RefundTotals::from_intent(intent));
                (!differences.is_empty()).then(|| SuspectedDifference::PaidOrder(Box::new(paid_order)))
            }
            (None, Owner::Other) => {
                self.report.foreign_intent_count += 1;
                None
            }
            (None, owner) => {
                self.report.intent_count += 1;
                let has_funds = net_captured(intent) > 0 || uncaptured_amount(intent) > 0;
                has_funds.then(|| SuspectedDifference::Orphan(OrphanIntent::new(intent, owner)))
            }
        }
    }

    pub(super) fn record_differences(&mut self, intent: &Intent, confirmed: Vec<Difference>) {
        for difference in confirmed {
            self.report.push_for_intent(difference, intent);
        }
    }

    /// Reports a missing charge for each order whose intent was expected but not listed. These differences
    /// need no confirmation with fresh data: the orders were read first, so their intents already existed
    /// when the listing began.
    pub(super) fn finish(mut self) -> ReconciliationReport {
        for paid_order in std::mem::take(&mut self.unmatched_orders).into_values() {
            if !paid_order.is_in_period || paid_order.capture == CaptureState::Failed {
                continue;
            }
            // Live keys cannot see a sandbox's test orders. After a full refund, neither side has any money.
            if paid_order.refunded_amount >= paid_order.paid_amount.amount {
                self.report.refunded_elsewhere_count += 1;
            } else {
                self.report.push(check::missing_charge_difference(&paid_order, None));
            }
        }
        self.report
    }
}

/// An apparent difference that may only be due to outdated data. It must be confirmed with fresh data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SuspectedDifference {
    /// The intent does not match its order, which was read earlier.
    PaidOrder(Box<PaidOrder>),
    /// The intent has captured or authorized funds but matches none of the paid orders.
    Orphan(OrphanIntent),
}

/// An intent that has captured or authorized funds but matches none of the paid orders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OrphanIntent {
    pub(super) origin: IntentOrigin,
    /// The number of the reservation's payment attempt, from the intent's metadata.
    attempt: Option<u8>,
}

impl OrphanIntent {
    fn new(intent: &Intent, owner: Owner) -> OrphanIntent {
        let attempt = intent.metadata("try").and_then(|attempt| attempt.parse().ok());
        let reservation = intent.metadata("reservation").unwrap_or_default().to_owned();
        let origin = IntentOrigin { reservation, order: None, is_unproven: owner == Owner::Unproven };
        OrphanIntent { origin, attempt }
    }

    /// Returns `None` if the reservation's current `progress` explains the intent, and returns its origin
    /// otherwise. The intent is explained if it belongs to a valid order or to a payment in progress. Earlier
    /// attempts of a payment in progress count too, because their cancellation or refund may still be
    /// running.
    pub(super) fn keep_if_unexplained_by(
        self,
        intent: &Intent,
        progress: &ReservationProgress,
    ) -> Option<IntentOrigin> {
        // No other shop has a reservation with the same id.
        let is_unproven = self.origin.is_unproven && *progress == ReservationProgress::Unknown;
        let origin = IntentOrigin { is_unproven, ..self.origin };

        match progress {
            ReservationProgress::InProgress { attempt } => {
                self.attempt.is_some_and(|intent_attempt| intent_attempt > *attempt).then_some(origin)
            }
            ReservationProgress::Sold(paid_order) if *paid_order.intent == *intent.id => {
                let PaidOrder { order, capture, .. } = paid_order;
                (*capture == CaptureState::Failed).then_some(IntentOrigin { order: Some(*order), ..origin })
            }
            ReservationProgress::Sold(_) | ReservationProgress::Closed | ReservationProgress::Unknown => {
                Some(origin)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use engine::{Money, OrderId, ReservationId, ShardId};
    use serde_json::json;

    use super::*;

    const RESERVATION: &str = "0193a0c0-7001-7001-8000-3f0c5a1d2e4f";

    fn eu_account() -> AccountName {
        "eu".parse().expect("a name")
    }

    fn paid_order_record(n: u64, capture: CaptureState, refunded_amount: u64) -> PaidOrder {
        PaidOrder {
            order: OrderId::new(ShardId(1), 1, n),
            reservation: ReservationId::new(ShardId(1), 2, n),
            intent: format!("pi_{n}").parse().expect("an id"),
            paid_amount: Money { amount: 500, currency: "usd".parse().expect("a currency") },
            capture,
            refunded_amount,
            is_in_period: true,
        }
    }

    fn test_intent(n: u64, status: &str, received: u64, refunded: u64) -> Intent {
        let charge = json!({"id": "ch_1", "amount_refunded": refunded});
        serde_json::from_value(json!({
            "id": format!("pi_{n}"), "status": status, "amount": 500, "amount_received": received,
            "currency": "usd", "latest_charge": charge, "metadata": {"reservation": RESERVATION, "try": "2"},
        }))
        .expect("an intent")
    }

    /// Runs a comparison in which every reservation query returns `progress`.
    fn compare_with_progress(
        paid_orders: &[PaidOrder],
        intents: &[Intent],
        progress: &ReservationProgress,
    ) -> ReconciliationReport {
        let mut comparison = Comparison::new(paid_orders.to_vec(), vec!["own".to_owned(); 2]);
        for intent in intents {
            let confirmed_differences = match comparison.match_intent(&eu_account(), intent) {
                None => Vec::new(),
                Some(SuspectedDifference::PaidOrder(paid_order)) => check::check_paid_order(
                    &eu_account(),
                    &paid_order,
                    intent,
                    RefundTotals::from_intent(intent),
                ),
                Some(SuspectedDifference::Orphan(orphan)) => orphan
                    .keep_if_unexplained_by(intent, progress)
                    .and_then(|origin| check::check_intent_without_order(&eu_account(), origin, intent))
                    .into_iter()
                    .collect(),
            };
            comparison.record_differences(intent, confirmed_differences);
        }
        comparison.finish()
    }

    fn compare(paid_orders: &[PaidOrder], intents: &[Intent]) -> ReconciliationReport {
        compare_with_progress(paid_orders, intents, &ReservationProgress::Closed)
    }

    #[test]
    fn matching_records_have_no_differences() {
        let paid_orders = [
            paid_order_record(1, CaptureState::Captured, 0),
            paid_order_record(2, CaptureState::Captured, 200),
            paid_order_record(3, CaptureState::Pending, 0),
            paid_order_record(4, CaptureState::Pending, 0),
            paid_order_record(5, CaptureState::Failed, 0),
            paid_order_record(6, CaptureState::Failed, 0),
        ];
        let mut foreign_intent = test_intent(9, "succeeded", 700, 0);
        foreign_intent.metadata = None;
        let intents = [
            test_intent(1, "succeeded", 500, 0),
            test_intent(2, "succeeded", 500, 200),
            test_intent(3, "requires_capture", 0, 0),
            test_intent(4, "succeeded", 500, 0),
            test_intent(5, "canceled", 0, 0),
            test_intent(7, "canceled", 0, 0),
            test_intent(8, "succeeded", 500, 500),
            foreign_intent,
        ];
        let report = compare(&paid_orders, &intents);
        assert!(report.is_clean(), "{report:?}");
        assert_eq!((report.order_count, report.intent_count, report.foreign_intent_count), (6, 7, 1));
    }

    #[test]
    fn order_paid_with_other_keys_is_a_difference_until_fully_refunded() {
        let report = compare(&[paid_order_record(1, CaptureState::Captured, 500)], &[]);
        assert!(report.is_clean(), "{report:?}");
        assert_eq!(report.refunded_elsewhere_count, 1);

        assert!(!compare(&[paid_order_record(1, CaptureState::Captured, 499)], &[]).is_clean());
    }

    #[test]
    fn product_totals_include_unlisted_payments_and_count_unknown_quantities() {
        let intents = Vec::from_iter((0..10_002).map(|n| {
            let mut intent = test_intent(n, "succeeded", 500, 0);
            let metadata = intent.metadata.get_or_insert_default();
            metadata.insert("product".to_owned(), "shoe".to_owned());
            metadata.extend((n > 0).then(|| ("quantity".to_owned(), "2".to_owned())));
            intent
        }));
        let shoe = &compare(&[], &intents).without_order_by_product["shoe"];
        assert_eq!(
            (shoe.count, shoe.units, shoe.unknown_quantity_count, shoe.listed.len()),
            (10_002, 20_002, 1, 10_000)
        );
    }

    #[test]
    fn cart_counts_for_each_product_or_is_reported_as_incomplete() {
        let cart = |n, description: &str, more: &[(&str, &str)]| {
            let mut intent = test_intent(n, "succeeded", 500, 0);
            intent.description = Some(description.to_owned());
            let entries = [("product", "gig.adult"), ("quantity", "1")].iter().chain(more);
            intent
                .metadata
                .get_or_insert_default()
                .extend(entries.map(|&(key, value)| (key.into(), value.into())));
            intent
        };
        let intents = [
            cart(1, "1 × Adult, 3 × Child", &[("lines", "2"), ("line_2", "3 x gig.child")]),
            cart(2, "1 × Adult", &[]),
            cart(3, "1 × Adult, 3 × Child", &[]),
            cart(4, "1 × Adult, …", &[]),
            cart(5, &format!("1 × {}", "A".repeat(199)), &[]),
            cart(6, "1 × Adult, 3 × Child", &[("lines", "3"), ("line_3", "2 x gig.child")]),
        ];
        let report = compare(&[], &intents);
        let units = report.without_order_by_product.iter().map(|(id, payments)| (&**id, payments.units));
        assert_eq!(Vec::from_iter(units), [("gig.adult", 6), ("gig.child", 5)]);
        let hidden = report.payments_with_hidden_lines.iter().map(|(id, _)| id);
        assert_eq!(Vec::from_iter(hidden), ["pi_3", "pi_4", "pi_5", "pi_6"]);
    }

    #[test]
    fn every_difference_is_found() {
        let (order, intent_id) = (OrderId::new(ShardId(1), 1, 1), || "pi_1".to_owned());
        let missing_charge = |status: Option<&str>| Difference::MissingPayment {
            order,
            intent: intent_id(),
            status: status.map(str::to_owned),
        };
        let extra_charge = |reservation: &str, net_captured| Difference::CaptureWithoutOrder {
            account: eu_account(),
            intent: intent_id(),
            reservation: reservation.to_owned(),
            net_captured,
            is_unproven: false,
        };
        let held_charge = |reservation: &str, order| Difference::AuthorizationWithoutOrder {
            account: eu_account(),
            intent: intent_id(),
            reservation: reservation.to_owned(),
            order,
            held: 500,
            is_unproven: false,
        };
        let failed_order = paid_order_record(1, CaptureState::Failed, 0);
        let failed_reservation = failed_order.reservation.to_string();
        let (captured, pending) =
            (paid_order_record(1, CaptureState::Captured, 0), paid_order_record(1, CaptureState::Pending, 0));
        let refunded = paid_order_record(1, CaptureState::Captured, 100);
        let (canceled, authorized) =
            (test_intent(1, "canceled", 0, 0), test_intent(1, "requires_capture", 0, 0));
        let charged = |received, refunded| test_intent(1, "succeeded", received, refunded);
        let wrong_amount = Difference::WrongCapturedAmount {
            order,
            intent: intent_id(),
            expected: "500 usd".to_owned(),
            captured: "499 usd".to_owned(),
        };
        let wrong_refund =
            Difference::WrongRefundAmount { order, intent: intent_id(), expected: 100, refunded: 0 };
        for (paid_order, intent, expected) in [
            (Some(&captured), None, missing_charge(None)),
            (Some(&pending), Some(&canceled), missing_charge(Some("canceled"))),
            (Some(&captured), Some(&authorized), missing_charge(Some("requires_capture"))),
            (None, Some(&charged(500, 100)), extra_charge(RESERVATION, 400)),
            (Some(&failed_order), Some(&charged(500, 0)), extra_charge(&failed_reservation, 500)),
            (None, Some(&authorized), held_charge(RESERVATION, None)),
            (Some(&failed_order), Some(&authorized), held_charge(&failed_reservation, Some(order))),
            (Some(&captured), Some(&charged(499, 0)), wrong_amount),
            (Some(&refunded), Some(&charged(500, 0)), wrong_refund),
        ] {
            assert_eq!(
                compare(paid_order.cloned().as_slice(), intent.cloned().as_slice()).differences,
                [expected]
            );
        }
    }

    #[test]
    fn intent_of_valid_order_or_running_payment_is_not_reported() {
        let sold = |n, capture| ReservationProgress::Sold(paid_order_record(n, capture, 0));
        for (progress, is_difference) in [
            (ReservationProgress::InProgress { attempt: 2 }, false),
            // The cancellation or refund of an earlier payment attempt may still be running.
            (ReservationProgress::InProgress { attempt: 3 }, false),
            (ReservationProgress::InProgress { attempt: 1 }, true),
            (sold(1, CaptureState::Pending), false),
            (sold(1, CaptureState::Captured), false),
            (sold(1, CaptureState::Failed), true),
            (sold(2, CaptureState::Captured), true),
            (ReservationProgress::Closed, true),
        ] {
            for status in ["requires_capture", "succeeded"] {
                let report = compare_with_progress(&[], &[test_intent(1, status, 500, 0)], &progress);
                assert_eq!(!report.is_clean(), is_difference, "{status} {progress:?}: {report:?}");
            }
            for status in ["requires_action", "processing", "canceled", "requires_payment_method"] {
                assert!(
                    compare_with_progress(&[], &[test_intent(1, status, 0, 0)], &progress).is_clean(),
                    "{status}"
                );
            }
        }
    }

    #[test]
    fn order_possibly_paid_before_period_is_not_reported_as_missing_charge() {
        let early_order =
            PaidOrder { is_in_period: false, ..paid_order_record(1, CaptureState::Captured, 0) };
        assert!(compare(std::slice::from_ref(&early_order), &[]).is_clean());
        assert!(!compare(&[early_order], &[test_intent(1, "canceled", 0, 0)]).is_clean());
    }
}
