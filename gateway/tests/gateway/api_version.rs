//! Tests of the setting that gives a cluster the results of an earlier release.

use gateway::{ApiVersion, BuyerAuth, Config};
use serde_json::{Value, json};

use crate::fixture::*;

fn config(api_version: ApiVersion) -> Config {
    Config { api_version, ..test_config(BuyerAuth::Open) }
}

#[tokio::test]
async fn version_decides_what_a_refund_restocks_after_a_return() {
    for (version, other_version, restocked) in
        [(ApiVersion::V0_4, ApiVersion::V0_5, 1), (ApiVersion::V0_5, ApiVersion::V0_4, 0)]
    {
        let line = json!([{ "product_id": "mug", "quantity": 1 }]);
        for last_refund in [json!({ "lines": line, "restock": true }), json!({ "restock": true })] {
            let fixture = GatewayFixture::new(config(version));
            let price = json!({ "amount": 100, "currency": "usd" });
            fixture.create_product("mug", json!({ "price": price, "stock": 2, "max_per_buyer": 2 })).await;
            let hold = fixture.reservation_request("mug", "ann", "k", 2).await.assert_status(201);
            let paid = fixture.confirm_payment(text(&hold["id"]), 200, "usd").await.assert_status(200);
            let order = text(&paid["order_id"]);
            let post = |node: &GatewayFixture, path: &str, key: &str, body: &Value| {
                let request = node.post(&format!("/v1/orders/{order}/{path}")).bearer_token(ADMIN_TOKEN);
                request.idempotency_key(key).json(body)
            };

            fixture.return_units(order, "k", 1).await.assert_status(201);
            post(&fixture, "refunds", "first", &json!({ "lines": line })).await.assert_status(202);
            let preview = post(&fixture, "refunds/preview", "last", &last_refund).await.assert_status(200);
            assert_eq!(preview["restocked_quantity"], restocked);

            // A node that has just started must give the same result.
            fixture.backend.forget_rules();
            let refund = post(&fixture, "refunds", "last", &last_refund).await.assert_status(202);

            let other_node = fixture.other_node(config(other_version));
            let retry = post(&other_node, "refunds", "last", &last_refund).await.assert_status(202);
            assert_eq!(retry["id"], refund["id"]);
            assert_eq!(fixture.stock_counts("mug").await, [2, 1 + restocked, 0, 1 - restocked]);
        }
    }
}

#[tokio::test]
async fn version_decides_only_the_unnamed_options_of_a_new_gate() {
    let pinned = GatewayFixture::new(config(ApiVersion::V0_4));
    let unpinned = pinned.other_node(config(ApiVersion::V0_5));
    let put = async |node: &GatewayFixture, name: &str, key: &str| {
        let body = json!({ "origins": ["https://shop.example"], "max_active": 50, "keep_place_seconds": 60 });
        let request = node.put(&format!("/v1/gates/{name}")).bearer_token(ADMIN_TOKEN);
        let gate = request.idempotency_key(key).json(&body).await.assert_status(200);
        json!([gate["revision"], gate["keep_place_seconds"], gate["challenge_percent"]])
    };

    assert_eq!(put(&pinned, "old", "create").await, json!([1, 60, null]));
    assert_eq!(put(&unpinned, "old", "create").await, json!([1, 60, null]));
    assert_eq!(put(&unpinned, "old", "change").await, json!([2, 60, null]));

    assert_eq!(put(&unpinned, "new", "create").await, json!([1, 60, 10]));
    assert_eq!(put(&pinned, "new", "create").await, json!([1, 60, 10]));
    assert_eq!(put(&pinned, "new", "change").await, json!([2, 60, 10]));
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}
