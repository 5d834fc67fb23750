//! Tests the routes for audits, cluster status, cluster changes, node replacement and snapshots.

use engine::saga::ProviderResult;
use serde_json::{Value, json};

use crate::fixture::{ADMIN_TOKEN, GatewayFixture, VIEWER_TOKEN, gateway_without_buyer_auth};

/// Starts a purchase with the payment intent `intent`, and applies `results` as if the payment provider had
/// returned them. Returns the reservation id.
async fn purchase_with_provider_results(
    fixture: &GatewayFixture,
    buyer: &str,
    intent: &str,
    results: &[ProviderResult],
) -> String {
    let path = "/v1/products/phone/purchases";
    let body = json!({ "quantity": 1, "payment_method": "pm_card_visa" });
    let response = fixture.post(path).buyer(buyer).idempotency_key(buyer).json(&body).await;
    let id = response.assert_status(202)["id"].as_str().expect("valid id").to_owned();
    fixture.backend.report_provider_result(&id, ProviderResult::Started);
    fixture
        .backend
        .report_provider_result(&id, ProviderResult::Created(intent.parse().expect("valid intent id")));
    results.iter().for_each(|result| fixture.backend.report_provider_result(&id, result.clone()));
    id
}

#[tokio::test]
async fn audit_covers_all_products_or_one() {
    let fixture = gateway_without_buyer_auth();
    for id in ["phone", "pad"] {
        fixture.create_product(id, json!({})).await;
    }
    fixture.buy("phone", "b-1").await;
    let full_audit = fixture.get("/v1/audit").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!((&full_audit["ok"], full_audit["products"].as_array().map(Vec::len)), (&json!(true), Some(2)));
    let product_audit =
        fixture.get("/v1/audit?product_id=phone").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!(
        (&product_audit["products"][0]["product_id"], &product_audit["products"][0]["sold"]),
        (&json!("phone"), &json!(1))
    );
    assert_eq!(product_audit["products"].as_array().map(Vec::len), Some(1));
    fixture
        .get("/v1/audit?product_id=nothing")
        .bearer_token(VIEWER_TOKEN)
        .await
        .assert_problem(404, "not_found");
}

#[tokio::test]
async fn audit_counts_payments_and_lists_alarms() {
    let fixture = gateway_without_buyer_auth();
    for (id, payment) in [("phone", "provider"), ("pad", "external")] {
        fixture.create_product(id, json!({ "payment": payment })).await;
    }
    fixture.buy("pad", "b-1").await;
    let authorized = ProviderResult::Authorized { capture_before: None };
    let capture_failed = ProviderResult::CaptureFailed("expired".parse().expect("valid error code"));
    purchase_with_provider_results(&fixture, "b-1", "pi_1", &[authorized.clone(), ProviderResult::Captured])
        .await;
    purchase_with_provider_results(&fixture, "b-2", "pi_2", std::slice::from_ref(&authorized)).await;
    purchase_with_provider_results(&fixture, "b-3", "pi_3", &[]).await;
    let alarm_reservation =
        purchase_with_provider_results(&fixture, "b-4", "pi_4", &[authorized, capture_failed]).await;

    let audit = fixture.get("/v1/audit").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!(audit["ok"], true, "an open alarm is not a violation");
    let counts = json!({
        "orders": { "pending": 1, "captured": 1, "failed": 1 },
        "paying": 1,
        "refunds": { "pending": 0, "failed": 0 },
        "takings": [{ "currency": "usd", "pending": 99_900, "captured": 99_900, "refunded": 0, "refunding": 0 }],
        "alarms": { "unsettled": 1, "compensating": 0, "capture_failed": 1, "refund_returned": 0, "disputed": 0, "refund_unknown": 0 },
    });
    let payments_of = |id: &str| {
        let products = audit["products"].as_array().expect("JSON array");
        products.iter().find(|product| product["product_id"] == id).expect("the product is in the audit")["payments"].clone()
    };
    assert_eq!(payments_of("phone"), counts);
    assert_eq!(payments_of("pad")["orders"], json!({ "pending": 0, "captured": 0, "failed": 0 }));
    let alarm = |kind: &str| {
        json!({
            "alarm": kind,
            "reservation_id": alarm_reservation,
            "product_id": "phone",
            "try": 1,
            "payment_id": "pi_4",
        })
    };
    let mut payments = counts;
    payments["open_alarms"] = json!([alarm("unsettled"), alarm("capture_failed")]);
    assert_eq!(audit["payments"], payments);
    let product_audit =
        fixture.get("/v1/audit?product_id=pad").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!(
        (&product_audit["payments"]["open_alarms"], &product_audit["payments"]["takings"]),
        (&json!([]), &Value::Array(vec![]))
    );
}

#[tokio::test]
async fn cluster_status_is_returned() {
    let fixture = gateway_without_buyer_auth();
    let cluster = fixture.get("/v1/cluster").bearer_token(VIEWER_TOKEN).await.assert_status(200);
    assert_eq!((&cluster["name"], &cluster["nodes"][0]["id"]), (&json!("test"), &json!(1)));
}

#[tokio::test]
async fn cluster_change_is_validated_and_reports_replica_moves() {
    let fixture = gateway_without_buyer_auth();
    let put_cluster_change =
        |body: &Value| fixture.put("/v1/cluster/change").bearer_token(ADMIN_TOKEN).json(body);
    let node = json!({ "id": 4, "peer": "node-4:9080" });
    let add = json!({ "type": "add_nodes", "nodes": [node], "replicas": 3 });
    let moves =
        json!([{ "shard": 0, "from": [1], "to": [4], "stage": "adding", "behind": null, "reason": null }]);
    let expected = json!({
        "type": "add_nodes", "nodes": [node], "node": null, "replicas": 3, "done": false, "moves": moves, "waiting": null,
        "started": true, "warnings": [],
    });
    assert_eq!(put_cluster_change(&add).await.assert_status(200), expected);
    let plan = put_cluster_change(&json!({ "type": "rebalance", "dry_run": true })).await.assert_status(200);
    assert_eq!(plan["moves"][0]["stage"], "waiting");

    let remove = |node: u64| json!({ "type": "remove_node", "node": node });
    assert_eq!(
        put_cluster_change(&remove(1)).await.assert_problem(409, "conflict")["detail"],
        "the last node"
    );
    assert_eq!(
        put_cluster_change(&remove(2)).await.assert_problem(503, "unavailable")["detail"],
        "no leader"
    );
    fixture
        .put("/v1/cluster/change")
        .bearer_token(VIEWER_TOKEN)
        .json(&add)
        .await
        .assert_problem(403, "forbidden");
    let invalid = [
        ("type", json!({})),
        ("nodes", json!({ "type": "add_nodes", "nodes": [] })),
        ("nodes", json!({ "type": "rebalance", "nodes": [node] })),
        ("nodes[1].id", json!({ "type": "add_nodes", "nodes": [node, node] })),
        (
            "nodes[1].peer",
            json!({ "type": "add_nodes", "nodes": [node, { "id": 5, "peer": "node-4:9080" }] }),
        ),
        ("nodes[0].peer", json!({ "type": "add_nodes", "nodes": [{ "id": 4, "peer": "node-4" }] })),
        ("nodes", json!({ "type": "set_address" })),
        ("node", json!({ "type": "abort", "node": 3 })),
        ("replicas", json!({ "type": "abort", "replicas": 1 })),
        ("node", json!({ "type": "remove_node" })),
        ("node", json!({ "type": "rebalance", "node": 3 })),
        ("replicas", json!({ "type": "rebalance", "replicas": 2 })),
        ("replicas", json!({ "type": "remove_node", "node": 3, "replicas": 1 })),
    ];
    for (field, body) in invalid {
        let problem = put_cluster_change(&body).await.assert_problem(400, "invalid_request");
        assert!(problem["detail"].to_string().contains(&format!("`{field}`")), "{body}: {problem}");
    }
}

#[tokio::test]
async fn node_replacement_reports_progress_per_shard() {
    let fixture = gateway_without_buyer_auth();
    let path = "/v1/cluster/nodes/2/replacement";
    let body = json!({ "new": 4, "peer": "node-4.example.net:9080" });
    let status = fixture.put(path).bearer_token(ADMIN_TOKEN).json(&body).await.assert_status(200);
    let shards = json!([{ "id": 0, "stage": "done" }, { "id": 1, "stage": "catching_up", "behind": 7 }]);
    assert_eq!(status, json!({ "old": 2, "new": 4, "done": false, "shards": shards, "waiting": null }));
    let self_replacement = json!({ "new": 2, "peer": "node-2.example.net:9080" });
    let refused = fixture
        .put(path)
        .bearer_token(ADMIN_TOKEN)
        .json(&self_replacement)
        .await
        .assert_problem(409, "conflict");
    assert_eq!(refused["detail"], "node 2 cannot replace itself");
    let local_node_path = "/v1/cluster/nodes/1/replacement";
    let unavailable = fixture
        .put(local_node_path)
        .bearer_token(ADMIN_TOKEN)
        .json(&body)
        .await
        .assert_problem(503, "unavailable");
    assert_eq!(
        unavailable["detail"],
        "this node is being added or removed; send the request to another member"
    );
    fixture.put(path).bearer_token(VIEWER_TOKEN).json(&body).await.assert_problem(403, "forbidden");
    for invalid in [json!({ "new": 0, "peer": "a:1" }), json!({ "new": 4, "peer": "a" }), json!({ "new": 4 })]
    {
        fixture
            .put(path)
            .bearer_token(ADMIN_TOKEN)
            .json(&invalid)
            .await
            .assert_problem(400, "invalid_request");
    }
    let invalid_path = "/v1/cluster/nodes/two/replacement";
    fixture
        .put(invalid_path)
        .bearer_token(ADMIN_TOKEN)
        .json(&body)
        .await
        .assert_problem(400, "invalid_request");
}

#[tokio::test]
async fn snapshot_download_includes_log_index() {
    let fixture = gateway_without_buyer_auth();
    let path = |shard: &str| format!("/v1/cluster/shards/{shard}/snapshot");
    let response = fixture.get(&path("0")).bearer_token(ADMIN_TOKEN).await;
    assert_eq!((response.text(), response.header("log-index")), ("a snapshot", Some("7")));
    assert_eq!(response.header("content-length"), Some("10"));
    fixture.get(&path("0")).bearer_token(VIEWER_TOKEN).await.assert_problem(403, "forbidden");
    fixture.get(&path("1")).bearer_token(ADMIN_TOKEN).await.assert_problem(503, "unavailable");
    fixture.get(&path("2")).bearer_token(ADMIN_TOKEN).await.assert_problem(404, "not_found");
    fixture.get(&path("one")).bearer_token(ADMIN_TOKEN).await.assert_problem(400, "invalid_request");

    fixture.post("/v1/cluster/cuts").bearer_token(VIEWER_TOKEN).await.assert_problem(403, "forbidden");
    let response = fixture.post("/v1/cluster/cuts").bearer_token(ADMIN_TOKEN).await;
    let name = response.assert_status(200)["shards"][0]["capture"].as_str().expect("a name").to_owned();
    let path = |name: &str| format!("/v1/cluster/shards/0/capture?name={name}");
    assert_eq!(fixture.get(&path(&name)).bearer_token(ADMIN_TOKEN).await.text(), "a snapshot");
    fixture.get(&path(&name)).bearer_token(VIEWER_TOKEN).await.assert_problem(403, "forbidden");
    fixture.get(&path("1-0000000000000000")).bearer_token(ADMIN_TOKEN).await.assert_problem(404, "not_found");
}
