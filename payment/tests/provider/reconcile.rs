//! Tests reconciliation, which compares orders with Stripe's payment intents. Covers pagination, retries and
//! orphan intents (intents that have funds but no order).

use std::time::Duration;

use engine::{OrderId, ReservationId};
use payment::reconcile::{
    CaptureState, Difference, OrderSource, PaidOrder, ReconcileError, ReconcilePeriod, ReconciliationReport,
    ReservationProgress, reconcile,
};
use tokio::time::timeout;

use crate::fixtures::{self, SHARD};
use crate::server::{MockResponse, MockServer, RecordedRequest};

const PERIOD: ReconcilePeriod = ReconcilePeriod { since: 1_763_850_000, until: 1_763_860_000 };

pub(crate) fn captured_order(n: u64) -> PaidOrder {
    PaidOrder {
        order: OrderId::new(SHARD, 1, n),
        reservation: ReservationId::new(SHARD, 1, n),
        intent: format!("pi_{n}").parse().expect("an id"),
        paid_amount: fixtures::payment_task(fixtures::create_step()).price,
        capture: CaptureState::Captured,
        refunded_amount: 0,
        is_in_period: true,
    }
}

/// Order source that returns the same progress for every reservation and expects no other queries.
struct FixedProgressSource(Result<ReservationProgress, &'static str>);

const RESERVATION: &str = "0193a0c0-7001-7001-8000-3f0c5a1d2e4f";
const ALL_RESERVATIONS_CLOSED: FixedProgressSource = FixedProgressSource(Ok(ReservationProgress::Closed));

impl OrderSource for FixedProgressSource {
    type Error = &'static str;

    async fn shop_ids(&self) -> Result<Vec<String>, &'static str> {
        Ok(vec!["own".to_owned(); 16])
    }

    async fn reservation_progress(&self, reservation: &str) -> Result<ReservationProgress, &'static str> {
        assert_eq!(reservation, RESERVATION);
        self.0.clone()
    }

    async fn paid_order(&self, order: OrderId) -> Result<Option<PaidOrder>, &'static str> {
        panic!("unexpected query for order {order}")
    }

    async fn is_refund_pending(&self, refund: &str) -> Result<bool, &'static str> {
        panic!("unexpected query for refund {refund}")
    }
}

fn intent_json(n: u64) -> String {
    fixtures::intent_json("succeeded").replace("pi_1", &format!("pi_{n}")).replace(
        "\"amount\": 99900",
        &format!(
            r#""amount": 99900, "amount_received": 99900, "metadata": {{"reservation": "{RESERVATION}"}}"#
        ),
    )
}

/// Returns a list response that contains the JSON objects `items`.
pub(crate) fn list_response(items: &str, has_more: bool) -> MockResponse {
    MockResponse::ok(&format!(r#"{{"object": "list", "data": [{items}], "has_more": {has_more}}}"#))
}

fn intent_page(intent_numbers: &[u64], has_more: bool) -> MockResponse {
    list_response(&intent_numbers.iter().map(|n| intent_json(*n)).collect::<Vec<_>>().join(","), has_more)
}

/// Reconciles `paid_orders` against a mock provider that replies with `responses`. Also returns the requests
/// that the mock received.
pub(crate) async fn reconcile_against_mock<S: OrderSource + Sync>(
    paid_orders: &[PaidOrder],
    order_source: S,
    responses: Vec<MockResponse>,
) -> (Result<ReconciliationReport, ReconcileError<S::Error>>, Vec<RecordedRequest>) {
    let server = MockServer::start(responses).await;
    let provider = fixtures::provider(&fixtures::config(&server));
    let result = reconcile(&provider, paid_orders.to_vec(), &order_source, PERIOD).await;
    provider.shutdown().await;
    (result, server.requests())
}

#[tokio::test]
async fn reconcile_reads_all_pages_and_retries_failed_page() {
    let refetch_response = MockResponse::ok(&intent_json(4));
    let responses = vec![
        intent_page(&[4, 3], true),
        refetch_response,
        MockResponse::CloseAfterRead,
        intent_page(&[2], false),
    ];
    let (report, requests) = reconcile_against_mock(
        &[captured_order(1), captured_order(2), captured_order(3)],
        ALL_RESERVATIONS_CLOSED,
        responses,
    )
    .await;
    let report = report.expect("the ledger");
    assert_eq!((report.order_count, report.intent_count), (3, 3));
    assert_eq!(report.differences.len(), 2, "{report:?}");
    assert!(
        matches!(&report.differences[0], Difference::CaptureWithoutOrder { intent, .. } if intent == "pi_4")
    );
    assert!(matches!(&report.differences[1], Difference::MissingPayment { intent, .. } if intent == "pi_1"));
    assert_eq!(
        requests[0].request_line,
        "GET /v1/payment_intents?created%5Bgte%5D=1763850000&created%5Blte%5D=1763860000&limit=100\
         &expand%5B0%5D=data.latest_charge"
    );
    assert!(requests[3].request_line.ends_with("&starting_after=pi_3"), "{}", requests[3].request_line);
}

#[tokio::test]
async fn failure_to_list_intents_is_reported_promptly_with_a_remedy() {
    let unavailable = |seconds| MockResponse::Http(503, vec![("retry-after", seconds)], String::new());
    // Reconciliation gives up after eight attempts, so it must not wait for the eighth `Retry-After`.
    let outage_responses = [vec![unavailable("0"); 7], vec![unavailable("60")]].concat();
    let wrong_key_responses = vec![MockResponse::error(401, "invalid_request_error", "")];
    for (responses, message_suffix) in [
        (outage_responses, "cannot be read: server; try again later"),
        (
            wrong_key_responses,
            "unauthorized (status 401, code \"\"); check the account's key and the base URL",
        ),
    ] {
        let attempt_count = responses.len();
        let finished = timeout(
            Duration::from_secs(30),
            reconcile_against_mock(&[captured_order(1)], ALL_RESERVATIONS_CLOSED, responses),
        )
        .await;
        let (result, requests) = finished.expect("no wait after the last attempt");
        let Err(ReconcileError::ReadProviderLedger(error)) = &result else { panic!("{result:?}") };
        assert_eq!((&error.account, requests.len()), (&fixtures::eu_account(), attempt_count));
        assert!(error.to_string().ends_with(message_suffix), "{error}");
    }
}

#[tokio::test]
async fn orphan_intent_is_not_reported_if_refetch_shows_it_cancelled() {
    let uncaptured_intent = intent_json(4)
        .replace("succeeded", "requires_capture")
        .replace("\"amount_received\": 99900", "\"a\": 0");
    for (refetched_intent, expects_difference) in [
        (uncaptured_intent.clone(), true),
        (uncaptured_intent.replace("requires_capture", "canceled"), false),
    ] {
        let (report, requests) = reconcile_against_mock(
            &[],
            ALL_RESERVATIONS_CLOSED,
            vec![list_response(&uncaptured_intent, false), MockResponse::ok(&refetched_intent)],
        )
        .await;
        let report = report.expect("the ledger");
        let [Difference::AuthorizationWithoutOrder { intent, held: 99_900, order: None, .. }] =
            &report.differences[..]
        else {
            assert!(!expects_difference && report.is_clean(), "{report:?}");
            continue;
        };
        assert!(expects_difference && intent == "pi_4", "{report:?}");
        assert_eq!(requests[1].request_line, "GET /v1/payment_intents/pi_4?expand%5B0%5D=latest_charge");
    }
}

#[tokio::test]
async fn intent_is_not_refetched_if_payment_is_in_progress_or_order_query_fails() {
    for (progress, expected) in [
        (Ok(ReservationProgress::InProgress { attempt: 1 }), Ok(true)),
        (Err("no node answers"), Err(ReconcileError::ReadClusterOrders("no node answers"))),
    ] {
        let (report, requests) =
            reconcile_against_mock(&[], FixedProgressSource(progress), vec![intent_page(&[4], false)]).await;
        assert_eq!(report.map(|report| report.is_clean()), expected);
        assert_eq!(requests.len(), 1);
    }
}
