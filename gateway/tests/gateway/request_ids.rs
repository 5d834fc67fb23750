//! Every response has an `X-Request-Id` header.

use gateway::{BuyerAuth, Config};

use crate::fake_backend::Fault;
use crate::fixture::{GatewayFixture, gateway_without_buyer_auth, test_config};

#[tokio::test]
async fn request_id_is_echoed_on_every_status() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let overloaded_fixture = GatewayFixture::new(Config { in_flight_max: 0, ..test_config(BuyerAuth::Open) });
    fixture.backend.inject_fault(Fault::Panic);
    for (status, request) in [
        (500, fixture.reservation_request("phone", "b-1", "k", 1)),
        (201, fixture.reservation_request("phone", "b-1", "k", 1)),
        (404, fixture.get("/nothing")),
        (503, overloaded_fixture.get("/v1/products")),
    ] {
        let response = request.header("X-Request-Id", "cart-7").await;
        assert_eq!((response.status, response.header("x-request-id")), (status, Some("cart-7")));
    }
}

#[tokio::test]
async fn missing_or_invalid_request_id_is_generated() {
    let fixture = gateway_without_buyer_auth();
    let first = fixture.get("/healthz").await;
    let second = fixture.get("/healthz").header("X-Request-Id", "two words").await;
    let ids = [&first, &second].map(|response| response.header("x-request-id").expect("header is set"));
    assert!(ids[0] != ids[1] && ids.iter().all(|id| id.len() == 32), "{ids:?}");
}
