//! Tests a rolling upgrade from a released binary to the current build. Holds, payments and orders are
//! created before the upgrade, and changed after it with commands that need rules 2.

use cluster::{
    Api, ApiRequest, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator, Product, ProviderApi,
    TestCard,
};
use reqwest::Method;
use serde_json::{Value, json};

use super::super::cli_runner;
use super::super::recorded_call::{RecordedCall, json_str, record_get, send_as_admin};
use super::super::release::Release;
use super::super::sample_sale::await_field;
use super::{Build, restart_with_build, select_build, wait_for_state_machine_upgrade};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary; run `.ci/extended upgrade`"]
async fn payments_survive_upgrade_and_new_commands_need_all_nodes_upgraded() {
    let release = Release::from_env();
    let mut cluster = release.prepare_cluster(ClusterSettings::with_payment_provider());
    let provider = PaymentProviderSimulator::start(&cluster, "").await;
    NODE_IDS.into_iter().for_each(|node| select_build(&mut cluster, node, Build::Released));
    cluster.start_all().await;
    let (api, provider_api) = (&cluster.api.clone(), ProviderApi::new(&cluster));
    api.put_product(&Product { max_per_buyer: 2, ..Product::new("shoe", 10).with_provider_payment() }).await;
    let order_path = await_captured_order(api, &purchase(api, "buys", TestCard::GOOD).await).await;
    verify_cli_reads(&cluster, &order_path).await;
    // `verify_cli_reads` refunded part of the order. Refund the rest directly at the provider, which
    // release 0.1.0 does not notice.
    let intent = &provider.ledger()[0];
    let refund_form = format!("payment_intent={}", intent.id);
    provider_api.post(&intent.secret_key(), "/v1/refunds", &refund_form).await.assert_ok();
    let held_reservation_path =
        create_reservation(api, "holds", "reservations", json!({"quantity": 1})).await;
    let passing_3ds_path = purchase(api, "passes", TestCard::AUTH_SUCCEEDS).await;
    let abandoned_3ds_path = purchase(api, "abandons", TestCard::AUTH_ABANDONED).await;
    await_field(api, 1, &abandoned_3ds_path, "/payment/status", "requires_action").await;
    await_field(api, 1, &passing_3ds_path, "/payment/status", "requires_action").await;
    let reservation_awaiting_3ds =
        api.call(1, &ApiRequest::get(&passing_3ds_path).buyer("passes")).await.body;

    restart_with_build(&mut cluster, 1, Build::Current).await;
    restart_with_build(&mut cluster, 2, Build::Current).await;
    let requests = requests_for_new_features(&held_reservation_path, &abandoned_3ds_path, &order_path);
    let read_state = async || {
        let mut state = Vec::new();
        for path in [&held_reservation_path, &abandoned_3ds_path, &order_path, "/v1/products/shoe"] {
            let mut object = record_get(api, 1, path).await.response;
            // Ignore this URL, because it contains an access token that depends on the time of the request.
            object["stream_url"].take();
            state.push(object);
        }
        state
    };
    if release.rules < 2 {
        let before = read_state().await;
        for request in &requests {
            for (node, statuses) in [(1, &[503][..]), (3, &[400, 404, 405])] {
                let response =
                    api.client.send(node, &request.clone().with_admin_token()).await.expect("a response");
                assert!(statuses.contains(&response.status), "node {node}: {request:?}: {response:?}");
            }
        }
        assert_eq!(read_state().await, before);
    }

    restart_with_build(&mut cluster, 3, Build::Current).await;
    wait_for_state_machine_upgrade(&cluster).await;
    let three_d_secure_url =
        json_str(&reservation_awaiting_3ds["payment"]["next_action"]["redirect_to_url"]["url"]);
    provider_api.post("", three_d_secure_url, "outcome=succeed").await;
    await_captured_order(api, &passing_3ds_path).await;
    // The upgraded cluster polls the provider's events, and so finds the earlier refund without the `/sync`
    // request that is sent below.
    let refunded = await_field(api, 1, &order_path, "/status", "refunded").await;
    assert_eq!(refunded["returned_quantity"], 0);
    for request in requests {
        let response = send_as_admin(api, 3, request.clone()).await;
        assert!(response.is_success() && !response.is_idempotent_replay, "{request:?}: {response:?}");
    }
    await_field(api, 1, &abandoned_3ds_path, "/status", "held").await;
    await_captured_order(api, &held_reservation_path).await;
    cli_runner::run_cli(&cluster, "audit").await;
    cli_runner::run_cli(&cluster, "reconcile --config cluster.toml").await;
}

/// Returns one request for each checkout feature that needs rules 2.
fn requests_for_new_features(held_path: &str, awaiting_3ds_path: &str, order_path: &str) -> [ApiRequest; 7] {
    let put_product = |field: &str, value: Value| {
        let mut product = Product::new(field, 1).to_json();
        product[field] = value;
        ApiRequest::new(Method::PUT, format!("/v1/products/{field}")).body(product)
    };
    let payment =
        json!({"payment_method": TestCard::GOOD.payment_method, "receipt_email": "ann@shop.example"});
    [
        ApiRequest::new(Method::PATCH, held_path).body(json!({"quantity": 2})),
        ApiRequest::post(format!("{held_path}/payment")).buyer("holds").idempotency_key("pay").body(payment),
        ApiRequest::new(Method::DELETE, format!("{awaiting_3ds_path}/payment")),
        ApiRequest::post(format!("{order_path}/returns"))
            .idempotency_key("return")
            .body(json!({"quantity": 1})),
        ApiRequest::post(format!("{order_path}/sync")),
        put_product("require_charges", json!(true)),
        put_product("hold_seconds", json!(14 * 86_400)),
    ]
}

/// Checks that the current CLI accepts the released server's responses, which lack the fields added since.
async fn verify_cli_reads(cluster: &Cluster, order_path: &str) {
    let id = order_path.trim_start_matches("/v1/orders/");
    cli_runner::run_cli(cluster, &format!("order refund {id} --amount 100")).await;
    await_field(&cluster.api, 1, order_path, "/status", "partially_refunded").await;
    for (args, expected) in [
        (&*format!("order show {id}"), "1.00 USD"),
        ("order list", id),
        ("product show shoe", "10.00 USD"),
        ("audit", "audit passed"),
        ("reconcile --config cluster.toml", "no differences: 1 orders"),
    ] {
        let output = cli_runner::run_cli(cluster, args).await;
        assert!(output.contains(expected), "{args}: {output}");
    }
}

/// Starts a reservation or purchase and returns the reservation's path.
async fn create_reservation(api: &Api, buyer: &str, route: &str, body: Value) -> String {
    let request =
        ApiRequest::post(format!("/v1/products/shoe/{route}")).buyer(buyer).idempotency_key("key").body(body);
    format!("/v1/reservations/{}", json_str(&RecordedCall::record(api, 1, request).await.response["id"]))
}

async fn purchase(api: &Api, buyer: &str, card: TestCard) -> String {
    let body =
        json!({"quantity": 1, "payment_method": card.payment_method, "return_url": "https://shop.example/"});
    create_reservation(api, buyer, "purchases", body).await
}

/// Waits until the reservation is paid and its payment is captured. Returns the order's path.
async fn await_captured_order(api: &Api, reservation_path: &str) -> String {
    let paid = await_field(api, 1, reservation_path, "/status", "paid").await;
    let order_path = format!("/v1/orders/{}", json_str(&paid["order_id"]));
    await_field(api, 1, &order_path, "/capture", "captured").await;
    order_path
}
