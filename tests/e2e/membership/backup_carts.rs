//! Restores a backup that lacks paid carts, and follows the runbook. The quota must hold.

use std::time::Duration;

use cluster::{
    ApiRequest, ApiResponse, CliOutput, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator,
    Product, TestCard, pay_request, wait_until,
};
use http::Method;
use serde_json::json;

use super::cluster_loss::NEW_NODE_IDS;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn reserve(cluster: &Cluster, buyer: &str, lines: &[(&str, u32)]) -> ApiResponse {
    let lines =
        Vec::from_iter(lines.iter().map(|(id, quantity)| json!({ "product_id": id, "quantity": quantity })));
    let request = ApiRequest::post("/v1/groups/gig/reservations").buyer(buyer).idempotency_key("k");
    let body = json!({ "lines": lines, "access_code": "FAN-1" });
    cluster.api.call(cluster.api.client.members()[0], &request.body(body)).await
}

/// Starts a sale of four products in a quota of six.
async fn start_sale() -> (Cluster, PaymentProviderSimulator) {
    let mut cluster = Cluster::prepare(ClusterSettings {
        spare_nodes: &NEW_NODE_IDS,
        ..ClusterSettings::with_payment_provider()
    });
    let provider = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;
    for id in ["gig.adult", "gig.child", "gig.senior", "gig.vip"] {
        let fields = json!({ "max_per_buyer": 9, "requires_code": id == "gig.vip" });
        assert!(
            cluster
                .api
                .put_product_with_fields(&Product::new(id, 9).with_provider_payment(), fields)
                .await
                .is_success()
        );
    }
    for (method, path, body) in [
        (Method::PATCH, "", json!({ "carts": true })),
        (
            Method::PUT,
            "/quotas/hall",
            json!({ "capacity": 6, "products": ["gig.adult", "gig.child", "gig.senior", "gig.vip"] }),
        ),
        (Method::PUT, "/code-sets/fans", json!({ "unlocks": ["gig.vip"], "max_uses": 1 })),
        (Method::POST, "/code-sets/fans/codes", json!({ "codes": ["FAN-1"] })),
    ] {
        let request = ApiRequest::new(method, format!("/v1/groups/gig{path}")).with_admin_token().body(body);
        let response = cluster.api.call(1, &request).await;
        assert!(response.is_success(), "{response:?}");
    }
    (cluster, provider)
}

async fn pay(cluster: &Cluster, provider: &PaymentProviderSimulator, hold: &ApiResponse) {
    let capture_count = || provider.ledger().iter().filter(|intent| intent.net_captured_amount() > 0).count();
    let before = capture_count();
    let payment = pay_request(hold.str_field("id"), "ann", "pay", TestCard::GOOD.payment_method);
    assert_eq!(cluster.api.call(1, &payment).await.status, 202);
    wait_until("the hold is paid", TIMEOUT, async || capture_count() > before).await;
}

async fn restore_paused(cluster: &mut Cluster) {
    cluster.kill(&NODE_IDS);
    let config = cluster.write_other_cluster_config("restored", &NEW_NODE_IDS, true);
    for (old, new) in NODE_IDS.into_iter().zip(NEW_NODE_IDS) {
        let restore = format!("restore --from backup --config restored.toml --node {new}");
        cluster.run_cli(&NEW_NODE_IDS, &restore).await.assert_success();
        cluster.api.client.replace_member(old, new);
        cluster.start_node_with_config(new, &config);
    }
    cluster.wait_until_ready().await;
}

fn printed_commands(review: &CliOutput) -> Vec<String> {
    let commands = review.stdout.lines().filter_map(|line| line.strip_prefix("  flashsale "));
    commands.map(|command| command.replace("\"sold before the restore\"", "restore")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconcile_prints_the_commands_that_keep_a_quota_after_a_restore() {
    let (mut cluster, provider) = start_sale().await;
    let stale_hold = reserve(&cluster, "eve", &[("gig.adult", 1), ("gig.senior", 3)]).await;
    let stale_path = format!("/v1/reservations/{}", stale_hold.str_field("id"));
    cluster.run_cli(&NODE_IDS, "backup --out backup").await.assert_success();
    assert!(
        cluster.api.call(1, &ApiRequest::new(Method::DELETE, stale_path).buyer("eve")).await.is_success()
    );
    let hold = reserve(&cluster, "ann", &[("gig.adult", 1), ("gig.child", 3), ("gig.vip", 1)]).await;
    pay(&cluster, &provider, &hold).await;

    restore_paused(&mut cluster).await;
    let review = cluster.run_cli(&NEW_NODE_IDS, "reconcile --config restored.toml").await;
    assert!(review.stdout.contains("product gig.child: 1 payments have no order, for 3 units"), "{review:?}");
    assert!(review.stderr.contains("access codes") && review.stderr.contains("cancellations"), "{review:?}");
    for command in printed_commands(&review) {
        cluster.run_cli(&NEW_NODE_IDS, &command).await.assert_success();
    }
    cluster.run_cli(&NEW_NODE_IDS, "cluster resume").await.assert_success();
    let review = cluster.run_cli(&NEW_NODE_IDS, "reconcile --config restored.toml").await;
    assert!(review.stdout.contains("gig.child") && !review.stdout.contains("quota set"), "{review:?}");
    assert!(review.stderr.contains("cluster is paused") && review.stderr.contains("quotas"), "{review:?}");

    // One of the six seats is left, whichever products and code ask for it.
    assert_eq!(reserve(&cluster, "ben", &[("gig.senior", 1), ("gig.vip", 1)]).await.body["code"], "sold_out");
    assert_eq!(reserve(&cluster, "cat", &[("gig.senior", 1)]).await.status, 201);
    assert_eq!(reserve(&cluster, "dan", &[("gig.vip", 1)]).await.body["code"], "sold_out");
    let stock = cluster.api.fetch_stock(NEW_NODE_IDS[0], "gig.child").await.expect("the stock");
    assert_eq!(stock["total"], 6);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn correction_that_fails_leaves_nothing_oversold() {
    let (mut cluster, provider) = start_sale().await;
    let product = |id, stock| Product { max_per_buyer: 2, ..Product::new(id, stock).with_provider_payment() };
    cluster.api.put_product(&product("cap", 1)).await;
    let attempt = |id: &str, buyer: &str, quantity: u32| {
        let request = ApiRequest::post(format!("/v1/products/{id}/reservations"));
        request.buyer(buyer).idempotency_key("k").body(json!({ "quantity": quantity }))
    };

    // Two scarves are held, but only one exists.
    cluster.api.put_product(&product("scarf", 2)).await;
    cluster.api.call(1, &attempt("scarf", "ben", 2)).await;
    let recount = "product adjust scarf --on-hand 1 --expected-sold 0 --allow-shortfall --reason count";
    cluster.run_cli(&NODE_IDS, recount).await.assert_success();
    cluster.run_cli(&NODE_IDS, "backup --out backup").await.assert_success();

    // The backup lacks the deliveries, and the hat.
    cluster.run_cli(&NODE_IDS, "product adjust scarf --delta 3 --reason delivery").await.assert_success();
    cluster.run_cli(&NODE_IDS, "product adjust cap --delta 1 --reason delivery").await.assert_success();
    cluster.api.put_product(&product("hat", 2)).await;
    for id in ["cap", "hat", "scarf"] {
        pay(&cluster, &provider, &cluster.api.call(1, &attempt(id, "ann", 2)).await).await;
    }
    pay(&cluster, &provider, &reserve(&cluster, "ann", &[("gig.adult", 6)]).await).await;

    restore_paused(&mut cluster).await;
    let review = cluster.run_cli(&NEW_NODE_IDS, "reconcile --config restored.toml").await;
    for note in ["cap has 1 unsold units", "scarf has 1 unsold units", "hat is not in the backup"] {
        assert!(review.stderr.contains(note), "{review:?}");
    }
    for command in printed_commands(&review) {
        let output = cluster.run_cli(&NEW_NODE_IDS, &command).await;
        if command.starts_with("product adjust cap") {
            assert_eq!(output.status, 1, "{output:?}");
            break;
        }
        output.assert_success();
    }
    cluster.run_cli(&NEW_NODE_IDS, "cluster resume").await.assert_success();
    for (id, code) in [("gig.child", "sold_out"), ("cap", "sale_paused")] {
        assert_eq!(cluster.api.call(NEW_NODE_IDS[0], &attempt(id, "ben", 1)).await.body["code"], code);
    }
}
