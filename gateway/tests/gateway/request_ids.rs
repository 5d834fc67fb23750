//! Every response has an `X-Request-Id` header.

use gateway::{Buyers, Config};
use serde_json::json;

use crate::fixture::{Fixture, config, open};
use crate::house::Fault;

#[tokio::test]
async fn a_request_keeps_its_name_whatever_becomes_of_it() {
    let shop = open();
    shop.put_product("phone", json!({})).await.done(201);
    let shed = Fixture::with(Config { in_flight_max: 0, ..config(Buyers::Open) });
    shop.house.meets(Fault::Panic);
    let replies = [
        (500, shop.attempt("phone", "b-1", "k", 1).header("X-Request-Id", "cart-7").send().await),
        (201, shop.attempt("phone", "b-1", "k", 1).header("X-Request-Id", "cart-7").send().await),
        (404, shop.get("/nothing").header("X-Request-Id", "cart-7").send().await),
        (503, shed.get("/v1/products").header("X-Request-Id", "cart-7").send().await),
    ];
    for (status, reply) in replies {
        assert_eq!((reply.status, reply.header("x-request-id")), (status, Some("cart-7")));
    }
}

#[tokio::test]
async fn a_request_without_a_name_gets_one() {
    let shop = open();
    let first = shop.get("/healthz").send().await;
    let second = shop.get("/healthz").header("X-Request-Id", "two words").send().await;
    let names = [&first, &second].map(|reply| reply.header("x-request-id").expect("header is set"));
    assert!(names[0] != names[1] && names.iter().all(|name| name.len() == 32), "{names:?}");
}
