//! Every response has an `X-Request-Id` header.

use gateway::{BuyerAuth, Config};
use serde_json::json;

use crate::backend::Fault;
use crate::fixture::{Fixture, config, open_mode};

#[tokio::test]
async fn request_id_is_echoed_on_every_status() {
    let shop = open_mode();
    shop.put_product("phone", json!({})).await.assert_status(201);
    let shed = Fixture::new(Config { in_flight_max: 0, ..config(BuyerAuth::Open) });
    shop.backend.inject(Fault::Panic);
    let responses = [
        (500, shop.attempt("phone", "b-1", "k", 1).header("X-Request-Id", "cart-7").send().await),
        (201, shop.attempt("phone", "b-1", "k", 1).header("X-Request-Id", "cart-7").send().await),
        (404, shop.get("/nothing").header("X-Request-Id", "cart-7").send().await),
        (503, shed.get("/v1/products").header("X-Request-Id", "cart-7").send().await),
    ];
    for (status, response) in responses {
        assert_eq!((response.status, response.header("x-request-id")), (status, Some("cart-7")));
    }
}

#[tokio::test]
async fn missing_or_invalid_request_id_is_generated() {
    let shop = open_mode();
    let first = shop.get("/healthz").send().await;
    let second = shop.get("/healthz").header("X-Request-Id", "two words").send().await;
    let ids = [&first, &second].map(|response| response.header("x-request-id").expect("header is set"));
    assert!(ids[0] != ids[1] && ids.iter().all(|id| id.len() == 32), "{ids:?}");
}
