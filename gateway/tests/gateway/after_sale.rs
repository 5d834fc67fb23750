//! Tests corrections, the activity log, the report and cancellations of orders and sales.

use axum::http::Method;
use serde_json::{Value, json};

use crate::client::TestRequest;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SUPPORT_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth};

async fn read(fixture: &GatewayFixture, path: &str) -> Value {
    fixture.get(path).bearer_token(VIEWER_TOKEN).await.assert_status(200)
}

fn patch(fixture: &GatewayFixture, path: &str, body: &Value) -> TestRequest {
    TestRequest::new(&fixture.app, Method::PATCH, path).json(body)
}

/// Returns the sorted values of one field in a list.
fn column(list: &Value, field: &str) -> Vec<String> {
    let items = list["data"].as_array().expect("a list").iter();
    let mut values = Vec::from_iter(items.map(|item| item[field].as_str().unwrap_or("null").to_owned()));
    values.sort();
    values
}

#[tokio::test]
async fn correction_merges_metadata_and_emits_only_an_opt_in_event() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let path = format!("/v1/orders/{}", fixture.buy("phone", "ann").await);
    let correct =
        |metadata| patch(&fixture, &path, &json!({ "metadata": metadata })).bearer_token(SUPPORT_TOKEN);
    correct(json!({ "city": "Bonn", "phone": "1" })).await.assert_status(200);
    for _repeat in 0..2 {
        let order = correct(json!({ "zip": "01067", "phone": null })).await.assert_status(200);
        assert_eq!(order["metadata"], json!({ "city": "Bonn", "zip": "01067" }));
    }
    correct(json!({ "email": "ann lee@example.org" })).await.assert_problem_detail(
        400,
        "invalid_request",
        &["metadata.email"],
    );
    patch(&fixture, &path, &json!({})).bearer_token(SUPPORT_TOKEN).await.assert_problem_detail(
        400,
        "invalid_request",
        &["metadata"],
    );

    let events = async |query| {
        fixture
            .get(&format!("/v1/events?limit=100{query}"))
            .bearer_token(ADMIN_TOKEN)
            .await
            .assert_status(200)
    };
    let by_default = events("").await;
    let types =
        Vec::from_iter(column(&by_default, "type").into_iter().filter(|kind| kind.starts_with("order")));
    assert_eq!(types, ["order", "order_correction", "order_correction"]);
    let corrections = events("&types=order_correction").await;
    assert_eq!(column(&corrections, "type"), ["order_correction"; 2]);
    let mut order = read(&fixture, &path).await;
    order["lines"][0].as_object_mut().expect("a line").remove("name");
    assert_eq!(corrections["data"][1]["data"], order);
}

#[tokio::test]
async fn activity_has_each_change_once_and_nothing_about_a_buyer() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let order = fixture.buy("phone", "erika").await;
    let path = format!("/v1/orders/{order}");
    let refund = |key, amount: u64| {
        let request =
            fixture.post(&format!("{}/refunds", path.to_uppercase().replace("V1/ORDERS", "v1/orders")));
        request.bearer_token(SUPPORT_TOKEN).idempotency_key(key).json(&json!({ "amount": amount }))
    };
    let correction = json!({ "metadata": { "name": "Erika M", "size_erika": "38" } });
    patch(&fixture, &path, &correction).bearer_token(SUPPORT_TOKEN).await.assert_status(200);
    refund("once", 500).await.assert_status(202);
    refund("once", 500).await.assert_status(202);
    refund("too much", 999_999).await.assert_problem(400, "invalid_request");
    let erase = |query| fixture.post(&format!("/v1/buyers/erika/erase{query}")).bearer_token(ADMIN_TOKEN);
    erase("").await.assert_problem_detail(409, "conflict", &["force"]);
    erase("?force=true").await.assert_status(200);
    patch(&fixture, &path, &correction).bearer_token(SUPPORT_TOKEN).await.assert_problem_detail(
        409,
        "conflict",
        &["erased"],
    );
    fixture.reserve("phone", "erika-2").await;

    let all = read(&fixture, "/v1/activity").await;
    assert_eq!(column(&all, "action"), ["erase_buyer", "put_product", "refund_order", "update_order"]);
    assert!(column(&all, "detail").contains(&"with force".to_owned()), "{all}");
    assert!(!all.to_string().to_lowercase().contains("erika"), "{all}");
    let on_order = read(&fixture, &format!("{path}/activity")).await;
    let fields =
        |entry: &Value| json!([entry["operator"], entry["object"], entry["detail"], entry["amount"]]);
    assert_eq!(fields(&on_order["data"][0]), json!(["Ann Lee", order, null, 500]));
    assert_eq!(
        fields(&on_order["data"][1]),
        json!(["Ann Lee", order, "changed name, 1 of the shop's own fields", null])
    );
    for filter in ["operator=ann+lee".to_owned(), format!("object={order}")] {
        assert_eq!(
            column(&read(&fixture, &format!("/v1/activity?{filter}")).await, "id"),
            column(&on_order, "id")
        );
    }

    let first = read(&fixture, "/v1/activity?limit=3").await;
    let rest =
        read(&fixture, &format!("/v1/activity?after={}", first["next_cursor"].as_str().expect("a cursor")))
            .await;
    assert_eq!((&rest["data"], &rest["has_more"]), (&json!([all["data"][3]]), &json!(false)));
}

#[tokio::test]
async fn activity_says_what_each_action_on_the_cluster_did() {
    let nodes = json!([{ "id": 4, "peer": "d:9080" }, { "id": 5, "peer": "e:9080" }]);
    let change = |body: Value| ("change", Some(body));
    let cases = [
        (change(json!({ "type": "rejoin", "node": 3 })), "3", "let node 3 rejoin"),
        (change(json!({ "type": "remove_node", "node": 3 })), "3", "remove node 3"),
        (change(json!({ "type": "add_nodes", "nodes": nodes })), "null", "add nodes 4, 5"),
        (change(json!({ "type": "rebalance", "replicas": 5 })), "null", "rebalance, with 5 replicas"),
        (change(json!({ "type": "abort" })), "null", "abort"),
        (
            change(json!({ "type": "set_address", "nodes": [nodes[0]] })),
            "4",
            "set the address of node 4 to d:9080",
        ),
        (("nodes/2/replacement", Some(json!({ "new": 4, "peer": "d:9080" }))), "2", "by node 4, in progress"),
        (("accept-loss", None), "3", "gave up any writes that only node 3 had, on shard 0"),
        (("advance-time", None), "null", "moved 1 of the shards forward by up to 2m; no answer from shard 1"),
        (("compactions", None), "null", "finished on every node"),
    ];

    for ((route, body), object, detail) in cases {
        let fixture = gateway_without_buyer_auth();
        let path = format!("/v1/cluster/{route}");
        let request = body.map_or_else(|| fixture.post(&path), |body| fixture.put(&path).json(&body));
        request.bearer_token(ADMIN_TOKEN).await.assert_status(200);

        let log = read(&fixture, "/v1/activity").await;
        assert_eq!([column(&log, "object"), column(&log, "detail")], [[object], [detail]]);
    }
}

#[tokio::test]
async fn report_keeps_its_funnel_after_the_reservations_are_purged() {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("gig.a", json!({ "stock": 2, "hold_seconds": 60 })).await;
    fixture.reserve("gig.a", "slow").await;
    fixture.buy("gig.a", "ann").await;
    fixture.backend.advance_secs(90);
    assert_eq!(read(&fixture, "/v1/groups/gig/report").await["sold_out_at"], Value::Null);
    fixture.buy("gig.a", "bob").await;
    fixture.backend.advance_secs(2 * 86_400);

    let report = read(&fixture, "/v1/groups/gig/report").await;
    let funnel = json!({
        "refused": 0, "held": 3, "checkouts": 0, "started_paying": 0, "ordered": 2, "expired": 1, "cancelled": 0,
        "open": 0,
    });
    assert_eq!((&report["funnel"], &report["seconds_to_sell_out"]), (&funnel, &json!(90.0)));
    assert_eq!((&report["units_sold"], &report["revenue"][0]["amount"]), (&json!(2), &json!(199_800)));
    let timeline = report["timeline"].as_array().expect("a list");
    assert_eq!(Vec::from_iter(timeline.iter().map(|point| &point["ordered"])), [1, 2]);
    fixture.get("/v1/groups/none/report").bearer_token(VIEWER_TOKEN).await.assert_problem_detail(
        404,
        "not_found",
        &["group"],
    );
}

#[tokio::test]
async fn report_has_every_product_of_a_large_group() {
    let (fixture, count) = (gateway_without_buyer_auth(), engine::limits::REPORT_PRODUCTS_PER_PAGE + 1);
    for number in 0..count {
        fixture.create_product(&format!("gig.{number}"), json!({})).await;
    }
    assert_eq!(
        read(&fixture, "/v1/groups/gig/report").await["products"].as_array().map(Vec::len),
        Some(count)
    );
}

#[tokio::test]
async fn cancelled_sale_lists_an_external_payment_until_its_refund_is_recorded() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let (order, hold) = (fixture.buy("phone", "ann").await, fixture.reserve("phone", "bob").await);
    let path = "/v1/groups/phone/cancellation";
    let progress = |it: &Value| {
        json!([it["status"], it["holds"], it["needs_attention"], it["amounts"][0]["remaining_amount"]])
    };
    assert_eq!(progress(&read(&fixture, path).await), json!(["not_cancelled", 1, 0, 99_900]));
    fixture.admin_post(&format!("{path}?retry_failed=true"), "early").await.assert_problem(409, "conflict");
    for key in ["first", "repeat"] {
        assert_eq!(
            progress(&fixture.admin_post(path, key).await.assert_status(202)),
            json!(["finished", 0, 1, 99_900])
        );
    }
    let command_count = async || {
        column(&read(&fixture, "/v1/activity?object=phone").await, "action")
            .iter()
            .filter(|it| *it == "cancel_sale")
            .count()
    };
    assert_eq!(command_count().await, 1);
    fixture.admin_post(&format!("{path}?retry_failed=true"), "retry").await.assert_status(202);
    assert_eq!(command_count().await, 2);
    fixture.confirm_payment(&hold, 99_900, "usd").await.assert_problem(409, "conflict");
    fixture.put_product("phone.new", json!({})).await.assert_problem_detail(409, "conflict", &["cancelled"]);
    let listed = read(&fixture, &format!("{path}/orders")).await;
    assert_eq!(
        (column(&listed, "reason"), &listed["data"][0]["order"]["id"]),
        (vec!["paid_externally".to_owned()], &json!(order))
    );

    let refund = fixture.post(&format!("/v1/orders/{order}/refunds")).bearer_token(SUPPORT_TOKEN);
    refund.idempotency_key("k").json(&json!({})).await.assert_status(202);
    assert_eq!(progress(&read(&fixture, path).await), json!(["finished", 0, 0, 0]));
    let on_order = read(&fixture, &format!("/v1/orders/{order}/activity")).await;
    assert_eq!(column(&on_order, "action"), ["cancel_sale", "refund_order"]);
}

#[tokio::test]
async fn buyer_cancels_their_own_free_order_if_the_group_allows_it() {
    let fixture = gateway_without_buyer_auth();
    let free = json!({ "payment": "none", "price": { "amount": 0, "currency": "usd" } });
    fixture.create_product("talk", free).await;
    let purchase = fixture.post("/v1/products/talk/purchases").buyer("ann").idempotency_key("k");
    let order = purchase.json(&json!({ "quantity": 1 })).await.string_field("order_id");
    let cancel = |buyer| fixture.post(&format!("/v1/orders/{order}/cancel")).buyer(buyer);
    cancel("ann").await.assert_problem_detail(409, "conflict", &["buyers_cancel_free_orders"]);
    let allow = patch(&fixture, "/v1/groups/talk", &json!({ "buyers_cancel_free_orders": true }));
    allow.bearer_token(ADMIN_TOKEN).await.assert_status(200);
    cancel("bob").await.assert_problem(404, "not_found");
    for _repeat in 0..2 {
        assert_eq!(cancel("ann").await.assert_status(200)["status"], "refunded");
        assert_eq!(fixture.stock_counts("talk").await, [10, 10, 0, 0]);
    }
}
