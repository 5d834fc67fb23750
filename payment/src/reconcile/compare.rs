//! Matches sales to ledger entries by intent id. Intent ids are unique across all accounts.

use std::collections::BTreeMap;

use engine::types::text::AccountName;

use super::check;
use super::difference::{Difference, Reconciliation};
use super::money::{RefundTotals, held, kept};
use super::order_source::{CaptureState, SaleRecord};
use super::suspected::{OrphanIntent, SuspectedDifference};
use crate::client::Intent;

/// State of a running reconciliation. Memory use is proportional to the number of sales not yet seen in the
/// ledger.
#[derive(Debug)]
pub(super) struct Comparison {
    sales: BTreeMap<String, SaleRecord>,
    report: Reconciliation,
}

impl Comparison {
    pub(super) fn new(sales: impl IntoIterator<Item = SaleRecord>) -> Comparison {
        let keyed = |sale: SaleRecord| (sale.intent.to_string(), sale);
        let sales: BTreeMap<_, _> = sales.into_iter().map(keyed).collect();
        let orders = u64::try_from(sales.len()).unwrap_or(u64::MAX);
        Comparison { sales, report: Reconciliation { orders, ..Reconciliation::default() } }
    }

    /// Matches one intent from the ledger. Returns a suspected difference, which the caller must verify
    /// against current state.
    pub(super) fn match_intent(
        &mut self,
        account: &AccountName,
        intent: &Intent,
    ) -> Option<SuspectedDifference> {
        let sale = self.sales.remove(&intent.id);
        match (sale, intent.metadata("reservation")) {
            (Some(sale), _) => {
                self.report.intents += 1;
                let differences =
                    check::check_sale(account, &sale, intent, RefundTotals::from_intent(intent));
                (!differences.is_empty()).then(|| SuspectedDifference::Sale(Box::new(sale)))
            }
            (None, Some(reservation)) => {
                self.report.intents += 1;
                let has_funds = kept(intent) > 0 || held(intent) > 0;
                has_funds
                    .then(|| SuspectedDifference::Orphan(OrphanIntent::new(intent, reservation.to_owned())))
            }
            (None, None) => {
                self.report.foreign += 1;
                None
            }
        }
    }

    /// Records differences that have been verified.
    pub(super) fn record(&mut self, verified: Vec<Difference>) {
        verified.into_iter().for_each(|difference| self.report.push(difference));
    }

    /// Reports the unmatched sales as missing charges. They need no verification, because the sales were read
    /// before the ledger.
    pub(super) fn finish(mut self) -> Reconciliation {
        for sale in std::mem::take(&mut self.sales).into_values() {
            if sale.is_in_period && sale.capture != CaptureState::Failed {
                self.report.push(check::missing_charge(&sale, None));
            }
        }
        self.report
    }
}

#[cfg(test)]
mod tests {
    use engine::{Money, OrderId, ReservationId, ShardId};
    use serde_json::json;

    use super::*;
    use crate::reconcile::ReservationProgress;

    fn eu() -> AccountName {
        "eu".parse().expect("a name")
    }

    fn sale(n: u64, capture: CaptureState, refunded: u64) -> SaleRecord {
        SaleRecord {
            order: OrderId::new(ShardId(1), 1, n),
            reservation: ReservationId::new(ShardId(1), 2, n),
            intent: format!("pi_{n}").parse().expect("an id"),
            price: Money { amount: 500, currency: "usd".parse().expect("a currency") },
            capture,
            refunded,
            is_in_period: true,
        }
    }

    fn intent(n: u64, status: &str, received: u64, refunded: u64) -> Intent {
        let charge = json!({"id": "ch_1", "amount_refunded": refunded});
        serde_json::from_value(json!({
            "id": format!("pi_{n}"), "status": status, "amount": 500, "amount_received": received,
            "currency": "usd", "latest_charge": charge, "metadata": {"reservation": "r", "try": "2"},
        }))
        .expect("an intent")
    }

    /// Runs a comparison in which every reservation query returns `progress`.
    fn compare_with(
        sales: &[SaleRecord],
        intents: &[Intent],
        progress: &ReservationProgress,
    ) -> Reconciliation {
        let mut comparison = Comparison::new(sales.to_vec());
        for intent in intents {
            let verified = match comparison.match_intent(&eu(), intent) {
                None => Vec::new(),
                Some(SuspectedDifference::Sale(sale)) => {
                    check::check_sale(&eu(), &sale, intent, RefundTotals::from_intent(intent))
                }
                Some(SuspectedDifference::Orphan(orphan)) => orphan
                    .unexplained_by(intent, progress)
                    .and_then(|orphan| check::check_orphan(&eu(), orphan.reservation, orphan.order, intent))
                    .into_iter()
                    .collect(),
            };
            comparison.record(verified);
        }
        comparison.finish()
    }

    fn compare(sales: &[SaleRecord], intents: &[Intent]) -> Reconciliation {
        compare_with(sales, intents, &ReservationProgress::Closed)
    }

    #[test]
    fn matching_records_have_no_differences() {
        let sales = [
            sale(1, CaptureState::Captured, 0),
            sale(2, CaptureState::Captured, 200),
            sale(3, CaptureState::Pending, 0),
            sale(4, CaptureState::Pending, 0),
            sale(5, CaptureState::Failed, 0),
            sale(6, CaptureState::Failed, 0),
        ];
        let mut foreign = intent(9, "succeeded", 700, 0);
        foreign.metadata = None;
        let intents = [
            intent(1, "succeeded", 500, 0),
            intent(2, "succeeded", 500, 200),
            intent(3, "requires_capture", 0, 0),
            intent(4, "succeeded", 500, 0),
            intent(5, "canceled", 0, 0),
            intent(7, "canceled", 0, 0),
            intent(8, "succeeded", 500, 500),
            foreign,
        ];
        let report = compare(&sales, &intents);
        assert!(report.is_clean(), "{report:?}");
        assert_eq!((report.orders, report.intents, report.foreign), (6, 7, 1));
    }

    #[test]
    fn every_difference_is_found() {
        let order = |n| OrderId::new(ShardId(1), 1, n);
        let id = |n: u64| format!("pi_{n}");
        let missing = |n, status: Option<&str>| Difference::MissingCharge {
            order: order(n),
            intent: id(n),
            status: status.map(str::to_owned),
        };
        let extra = |n, reservation: String, kept| Difference::ExtraCharge {
            account: eu(),
            intent: id(n),
            reservation,
            kept,
        };
        let held = |n, reservation: String, order| Difference::HeldCharge {
            account: eu(),
            intent: id(n),
            reservation,
            order,
            held: 500,
        };
        let failed = sale(1, CaptureState::Failed, 0);
        let failed_reservation = failed.reservation.to_string();
        for (sales, intents, expected) in [
            (vec![sale(1, CaptureState::Captured, 0)], vec![], missing(1, None)),
            (
                vec![sale(1, CaptureState::Pending, 0)],
                vec![intent(1, "canceled", 0, 0)],
                missing(1, Some("canceled")),
            ),
            (
                vec![sale(1, CaptureState::Captured, 0)],
                vec![intent(1, "requires_capture", 0, 0)],
                missing(1, Some("requires_capture")),
            ),
            (vec![], vec![intent(1, "succeeded", 500, 100)], extra(1, "r".to_owned(), 400)),
            (
                vec![failed.clone()],
                vec![intent(1, "succeeded", 500, 0)],
                extra(1, failed_reservation.clone(), 500),
            ),
            (vec![], vec![intent(1, "requires_capture", 0, 0)], held(1, "r".to_owned(), None)),
            (
                vec![failed],
                vec![intent(1, "requires_capture", 0, 0)],
                held(1, failed_reservation, Some(order(1))),
            ),
            (
                vec![sale(1, CaptureState::Captured, 0)],
                vec![intent(1, "succeeded", 499, 0)],
                Difference::WrongAmount {
                    order: order(1),
                    intent: id(1),
                    expected: "500 usd".to_owned(),
                    captured: "499 usd".to_owned(),
                },
            ),
            (
                vec![sale(1, CaptureState::Captured, 100)],
                vec![intent(1, "succeeded", 500, 0)],
                Difference::WrongRefund { order: order(1), intent: id(1), expected: 100, refunded: 0 },
            ),
        ] {
            assert_eq!(compare(&sales, &intents).differences, [expected]);
        }
    }

    #[test]
    fn intent_explained_by_current_state_is_no_difference() {
        let sold = |n, capture| ReservationProgress::Sold(sale(n, capture, 0));
        for (progress, differs) in [
            (ReservationProgress::InProgress { attempt: 2 }, false),
            // An earlier attempt may still be being reversed.
            (ReservationProgress::InProgress { attempt: 3 }, false),
            (ReservationProgress::InProgress { attempt: 1 }, true),
            (sold(1, CaptureState::Pending), false),
            (sold(1, CaptureState::Captured), false),
            (sold(1, CaptureState::Failed), true),
            (sold(2, CaptureState::Captured), true),
            (ReservationProgress::Closed, true),
        ] {
            for status in ["requires_capture", "succeeded"] {
                let report = compare_with(&[], &[intent(1, status, 500, 0)], &progress);
                assert_eq!(!report.is_clean(), differs, "{status} {progress:?}: {report:?}");
            }
            for status in ["requires_action", "processing", "canceled", "requires_payment_method"] {
                assert!(compare_with(&[], &[intent(1, status, 0, 0)], &progress).is_clean(), "{status}");
            }
        }
    }

    #[test]
    fn payment_that_may_predate_period_is_not_missing() {
        let early = SaleRecord { is_in_period: false, ..sale(1, CaptureState::Captured, 0) };
        assert!(compare(std::slice::from_ref(&early), &[]).is_clean());
        assert!(!compare(&[early], &[intent(1, "canceled", 0, 0)]).is_clean());
    }
}
