//! Reconciliation compares orders with the provider's payment intents. These tests check that it reads a
//! mismatched order and intent again before it reports a difference.

use engine::OrderId;
use payment::reconcile::{CaptureState, Difference, OrderSource, PaidOrder, ReservationProgress};

use crate::server::MockResponse;
use crate::{fixtures, reconcile};

fn paid_order(capture: CaptureState, refunded_amount: u64) -> PaidOrder {
    PaidOrder { capture, refunded_amount, ..reconcile::captured_order(1) }
}

/// What reconciliation finds when it reads the order again.
struct MockOrderSource {
    current_order: PaidOrder,
    /// Whether the shop still records its own refund (whose id is "ours") as pending.
    refund_pending: bool,
}

impl OrderSource for MockOrderSource {
    type Error = &'static str;

    async fn shop_ids(&self) -> Result<Vec<String>, &'static str> {
        Ok(vec!["own".to_owned(); 16])
    }

    async fn reservation_progress(&self, reservation: &str) -> Result<ReservationProgress, &'static str> {
        panic!("unexpected query for reservation {reservation}")
    }

    async fn paid_order(&self, order: OrderId) -> Result<Option<PaidOrder>, &'static str> {
        assert_eq!(order, self.current_order.order);
        Ok(Some(self.current_order.clone()))
    }

    async fn is_refund_pending(&self, refund: &str) -> Result<bool, &'static str> {
        Ok(refund == "ours" && self.refund_pending)
    }
}

fn intent_with_refund(status: &str, refunded: u64) -> String {
    let charge = format!(r#""latest_charge": {{"id": "ch_1", "amount_refunded": {refunded}}}"#);
    let received = if status == "succeeded" { 99_900 } else { 0 };
    let fields = format!(r#""amount": 99900, "amount_received": {received}, {charge}"#);
    fixtures::intent_json(status).replace(r#""amount": 99900"#, &fields)
}

fn single_item_page(item: &str) -> MockResponse {
    reconcile::list_response(item, false)
}

fn refund_json(status: &str, metadata: &str) -> String {
    format!(r#"{{"id": "re_1", "status": "{status}", "amount": 100, "metadata": {metadata}}}"#)
}

/// Reconciles the order `listed_order` against a mock provider that sends `responses`. Returns the
/// differences and the number of requests that the provider received.
async fn run_reconcile(
    listed_order: PaidOrder,
    order_source: MockOrderSource,
    responses: Vec<MockResponse>,
) -> (Vec<Difference>, usize) {
    let (report, requests) =
        reconcile::reconcile_against_mock(&[listed_order], order_source, responses).await;
    (report.expect("both sides are readable").differences, requests.len())
}

#[tokio::test]
async fn order_that_changed_after_listing_is_not_reported() {
    for (listed_order, reread_order, intent_json) in [
        // After the order was listed, a refund succeeded (first case) or the capture failed (second case).
        (
            paid_order(CaptureState::Captured, 0),
            paid_order(CaptureState::Captured, 100),
            intent_with_refund("succeeded", 100),
        ),
        (
            paid_order(CaptureState::Pending, 0),
            paid_order(CaptureState::Failed, 0),
            intent_with_refund("canceled", 0),
        ),
    ] {
        let order_source = MockOrderSource { current_order: reread_order, refund_pending: false };
        let responses = vec![single_item_page(&intent_json), MockResponse::ok(&intent_json)];
        assert_eq!(run_reconcile(listed_order, order_source, responses).await, (Vec::new(), 2));
    }
}

#[tokio::test]
async fn difference_is_reported_only_if_it_persists_across_rereads() {
    let missing_charge = |status: &str| Difference::MissingPayment {
        order: reconcile::captured_order(1).order,
        intent: "pi_1".to_owned(),
        status: Some(status.to_owned()),
    };
    let (order, canceled_intent) = (paid_order(CaptureState::Captured, 0), intent_with_refund("canceled", 0));
    let order_source = MockOrderSource { current_order: order.clone(), refund_pending: false };
    let responses = vec![
        single_item_page(&canceled_intent),
        MockResponse::ok(&canceled_intent),
        MockResponse::ok(&canceled_intent),
    ];
    assert_eq!(
        run_reconcile(order.clone(), order_source, responses).await,
        (vec![missing_charge("canceled")], 3)
    );
    // The intent changes between reads and finally matches.
    let (authorized, captured) =
        (intent_with_refund("requires_capture", 0), intent_with_refund("succeeded", 0));
    let order_source = MockOrderSource { current_order: order.clone(), refund_pending: false };
    let responses =
        vec![single_item_page(&canceled_intent), MockResponse::ok(&authorized), MockResponse::ok(&captured)];
    assert_eq!(run_reconcile(order, order_source, responses).await, (Vec::new(), 3));
}

#[tokio::test]
async fn refund_difference_is_not_reported_while_the_refund_is_pending() {
    let (operator_metadata, dashboard_metadata) = (r#"{"refund": "ours"}"#, "{}");
    for (status, metadata, refund_pending, expects_difference) in [
        ("pending", operator_metadata, true, false),
        ("succeeded", operator_metadata, true, false),
        ("pending", dashboard_metadata, false, false),
        ("succeeded", dashboard_metadata, true, true),
        ("succeeded", operator_metadata, false, true),
    ] {
        let (order, intent_json) =
            (paid_order(CaptureState::Captured, 0), intent_with_refund("succeeded", 100));
        let reread_responses =
            || [MockResponse::ok(&intent_json), single_item_page(&refund_json(status, metadata))];
        let responses = [single_item_page(&intent_json)]
            .into_iter()
            .chain(reread_responses())
            .chain(reread_responses())
            .collect();
        let order_source = MockOrderSource { current_order: order.clone(), refund_pending };
        let expected = Difference::WrongRefundAmount {
            order: order.order,
            intent: "pi_1".to_owned(),
            expected: 0,
            refunded: 100,
        };
        let expected = if expects_difference { (vec![expected], 5) } else { (Vec::new(), 3) };
        let case = format!("{status} {metadata} {refund_pending}");
        assert_eq!(run_reconcile(order, order_source, responses).await, expected, "{case}");
    }
}
