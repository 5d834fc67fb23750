//! Tests the sync of an order, which reads the order's state from the payment provider. Also tests how the
//! API shows refunds, disputes and captures that were made directly at the provider.

use engine::UnixMillis;
use engine::saga::{ObservedPayment, ObservedRefund, ProviderResult};
use engine::view::{Dispute, RefundStatus};
use serde_json::{Value, json};

use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth};
use crate::payments::{authorize_payment, gateway_with_provider_product};

/// A gateway with one order, whose payment of 99,900 cents has been captured.
struct CapturedOrderFixture {
    gateway: GatewayFixture,
    reservation_id: String,
    order_id: String,
}

impl CapturedOrderFixture {
    async fn new() -> CapturedOrderFixture {
        let gateway = gateway_with_provider_product().await;
        let (reservation_id, order_id) = authorize_payment(&gateway).await;
        gateway.backend.report_provider_result(&reservation_id, ProviderResult::Captured);
        CapturedOrderFixture { gateway, reservation_id, order_id }
    }

    /// Requests a sync, then feeds `refunds` and `disputes` to the engine as the provider's answer. The
    /// request comes first because the engine ignores an answer that nobody requested.
    async fn sync_order(&self, refunds: Vec<ObservedRefund>, disputes: Vec<Dispute>) {
        let requested =
            self.gateway.post(&format!("/v1/orders/{}/sync", self.order_id)).bearer_token(ADMIN_TOKEN).await;
        assert_eq!(requested.assert_status(202), self.gateway.get_order(&self.order_id).await);
        let order = self.order_id.parse().expect("valid id");
        let payment = ObservedPayment { order, captured_amount: 99_900, refunds, disputes };
        self.gateway
            .backend
            .report_provider_result(&self.reservation_id, ProviderResult::PaymentObserved(Box::new(payment)));
    }

    async fn fetch_list(&self, path: &str) -> Value {
        self.gateway.get(path).bearer_token(SERVICE_TOKEN).await.assert_status(200)["data"].clone()
    }
}

fn dispute(status: &str) -> Dispute {
    Dispute {
        id: "dp_1".parse().expect("valid id"),
        status: status.parse().expect("valid status"),
        reason: "fraudulent".parse().expect("valid reason"),
        amount: 99_900,
        evidence_due_by: Some(UnixMillis(1_763_942_400_000)),
        created_at: UnixMillis(1_763_856_000_000),
    }
}

#[tokio::test]
async fn refund_shows_whether_it_came_from_the_api_or_the_provider() {
    let fixture = CapturedOrderFixture::new().await;
    let (id, status) = ("re_1".parse().expect("valid id"), RefundStatus::Succeeded);
    fixture
        .sync_order(
            vec![ObservedRefund { id, own_refund_id: None, amount: 500, status, error: None }],
            vec![],
        )
        .await;
    let path = format!("/v1/orders/{}/refunds", fixture.order_id);
    let provider_refund = &fixture.fetch_list(&path).await[0];
    assert_eq!((&provider_refund["source"], &provider_refund["amount"]), (&json!("provider"), &json!(500)));
    let remaining_refund = fixture
        .gateway
        .post(&path)
        .bearer_token(ADMIN_TOKEN)
        .idempotency_key("k")
        .json(&json!({}))
        .await
        .assert_status(202);
    assert_eq!((&remaining_refund["source"], &remaining_refund["amount"]), (&json!("api"), &json!(99_400)));
}

#[tokio::test]
async fn dispute_is_shown_on_order_in_audit_and_as_event() {
    let fixture = CapturedOrderFixture::new().await;
    let default_events = fixture.fetch_list("/v1/events?limit=100").await;
    for (index, (status, is_open)) in [("needs_response", true), ("won", false)].into_iter().enumerate() {
        fixture.sync_order(vec![], vec![dispute(status)]).await;
        let expected = json!({
            "id": "dp_1", "order_id": fixture.order_id, "status": status, "open": is_open, "reason": "fraudulent",
            "amount": 99_900, "currency": "usd", "evidence_due_by": "2025-11-24T00:00:00.000Z",
            "created_at": "2025-11-23T00:00:00.000Z",
        });
        assert_eq!(fixture.gateway.get_order(&fixture.order_id).await["dispute"], expected);
        let event = &fixture.fetch_list("/v1/events?types=dispute").await[index];
        assert_eq!((&event["type"], &event["data"]), (&json!("dispute"), &expected));
        let payments =
            &fixture.gateway.get("/v1/audit").bearer_token(VIEWER_TOKEN).await.assert_status(200)["payments"];
        assert_eq!(payments["alarms"]["disputed"], u64::from(is_open));
        assert_eq!(payments["open_alarms"][0]["alarm"].as_str(), is_open.then_some("disputed"));
    }
    let disputes = fixture.fetch_list("/v1/events?types=dispute").await;
    let expected = [default_events, disputes].map(|list| list.as_array().expect("a list").clone()).concat();
    assert_eq!(fixture.fetch_list("/v1/events?limit=100").await, json!(expected));
}

#[tokio::test]
async fn order_shows_captured_amount_only_after_capture() {
    let gateway = gateway_with_provider_product().await;
    let (reservation, order) = authorize_payment(&gateway).await;
    assert_eq!(gateway.get_order(&order).await["captured_amount"], Value::Null);
    gateway.backend.report_provider_result(&reservation, ProviderResult::PartiallyCaptured(50_000));
    let captured = gateway.get_order(&order).await;
    assert_eq!([&captured["amount"], &captured["captured_amount"]], [99_900, 50_000]);
}

#[tokio::test]
async fn order_sync_is_refused_without_a_provider_payment() {
    let gateway = gateway_without_buyer_auth().with_phone_product().await;
    let sync = |id: String| gateway.post(&format!("/v1/orders/{id}/sync")).bearer_token(ADMIN_TOKEN);
    let refused = sync(gateway.buy("phone", "b-1").await).await;
    refused.assert_problem_detail(409, "conflict", &["no payment at the payment provider"]);
    sync(gateway.reserve("phone", "b-2").await).await.assert_problem(404, "not_found");
}
