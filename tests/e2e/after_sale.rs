//! Tests what must hold on every node after a sale: revocations, counts of refusals, and a cancellation across lanes.

use std::fs;
use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, ReservationRequest, confirm_payment_request,
    wait_until,
};
use serde_json::json;

use super::sign_in::{wait_for_mail, wait_for_status, with_sign_in_by_email};

const TIMEOUT: Duration = Duration::from_secs(30);
const SUPPORT_TOKEN: &str = "support-token-of-a-test";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sale_in_lanes_is_reported_and_cancelled_and_a_token_is_revoked() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    let support = format!("[auth.tokens]\nsupport = [{{ name = \"Ann\", token = \"{SUPPORT_TOKEN}\" }}]");
    let config =
        fs::read_to_string(cluster.config_path()).expect("a file").replace("[auth.tokens]", &support);
    fs::write(cluster.config_path(), with_sign_in_by_email(&config)).expect("file is written");
    cluster.start_all().await;
    let api = &cluster.api.clone();
    assert!(api.put_product_with_fields(&Product::new("shoe", 9), json!({ "lanes": 3 })).await.is_success());
    for number in 0..15 {
        let (buyer, node) = (format!("email:{number}@example.org"), NODE_IDS[number % 3]);
        let hold = api
            .call(node, &ReservationRequest::new("shoe", &buyer, "k").to_api_request().with_service_token())
            .await;
        assert_eq!(hold.status, if number < 9 { 201 } else { 409 }, "{hold:?}");
        if number < 6 {
            assert!(
                api.call(node, &confirm_payment_request(hold.str_field("id"), &buyer)).await.is_success()
            );
        }
    }
    let report = async || cluster.run_cli(&NODE_IDS, "sale report shoe --json").await.json();
    wait_until("every node's refusals are counted", TIMEOUT, async || {
        report().await["products"][0]["refused"] == 6
    })
    .await;

    let output = cluster.run_cli(&NODE_IDS, "sale cancel shoe --yes").await;
    output.assert_fails(1, "6 orders");
    assert_eq!(output.stdout.matches("paid_externally").count(), 6, "{output:?}");
    let packing_list = cluster.run_cli(&NODE_IDS, "order export --preset packing-list").await.stdout;
    assert_eq!(packing_list.lines().count(), 1, "{packing_list}");
    let export = cluster.run_cli(&NODE_IDS, "order export").await.stdout;
    assert!(export.contains(",\"quantity_to_ship\",\"sale_cancelled\""), "{export}");
    assert_eq!(export.lines().filter(|row| row.contains(",\"0\",\"true\",\"\"")).count(), 6, "{export}");
    let list = cluster.run_cli(&NODE_IDS, "order list").await.stdout;
    assert_eq!(list.matches(" 0 (sale cancelled)").count(), 6, "{list}");
    let funnel = json!({
        "refused": 6, "held": 9, "checkouts": 0, "started_paying": 0, "ordered": 6,
        "expired": 0, "cancelled": 3, "open": 0,
    });
    assert_eq!(report().await["funnel"], funnel);
    assert!(cluster.run_cli(&NODE_IDS, "sale report shoe").await.stdout.contains("6 (66.7% of holds)"));
    for number in 0..6 {
        wait_for_mail(&cluster, &["has cancelled this sale", &format!("{number}@example.org")]).await;
    }

    wait_for_status(&cluster, SUPPORT_TOKEN, 200).await;
    cluster.run_cli(&[1], "token revoke Ann").await.assert_success();
    wait_for_status(&cluster, SUPPORT_TOKEN, 401).await;
    let is_saved = async || cluster.data_dir(2).join("revocations").exists();
    wait_until("node 2 has saved the revocation", TIMEOUT, is_saved).await;
    cluster.kill(&NODE_IDS);
    cluster.start_node(2);
    let health = ApiRequest::get("/healthz");
    wait_until("node 2 responds", TIMEOUT, async || api.try_fetch_json(2, &health).await.is_some()).await;
    let without_quorum = api.call(2, &ApiRequest::get("/v1/orders").bearer_token(SUPPORT_TOKEN)).await;
    assert_eq!(without_quorum.status, 401, "{without_quorum:?}");
    cluster.start_and_wait(&[1, 3]).await;
    let activity = cluster.run_cli(&[2], "activity --object Ann").await;
    assert_eq!(activity.stdout.matches("Revoke an API token").count(), 1, "{activity:?}");
    assert_eq!(api.call(3, &ApiRequest::get("/v1/audit").with_admin_token()).await.body["ok"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shortfall_stops_checkouts_and_is_reported_until_the_sale_ends() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    cluster.start_all().await;
    let api = &cluster.api.clone();
    api.put_product(&Product::new("shoe", 3)).await;

    let mut holds = Vec::new();
    for buyer in ["ann", "ben", "cy"] {
        let hold = api.call(1, &ReservationRequest::new("shoe", buyer, "k").to_api_request()).await;
        holds.push(hold.str_field("id").to_owned());
    }
    let count = "product adjust shoe --on-hand 1 --expected-sold 0 --allow-shortfall --protect-payments --reason count";
    cluster.run_cli(&NODE_IDS, count).await.assert_success();

    let check_out = async |node, hold: &str| {
        let request = ApiRequest::post(format!("/v1/reservations/{hold}/checkout"));
        api.call(node, &request.with_service_token().idempotency_key("k")).await
    };
    assert_eq!(check_out(1, &holds[0]).await.status, 200);
    // The first response may be lost, so a retry must also say why.
    for node in NODE_IDS {
        let response = check_out(node, &holds[1]).await;
        assert_eq!((response.status, response.str_field("reason")), (409, "out_of_stock"));
    }
    for (hold, buyer) in [(&holds[0], "ann"), (&holds[2], "cy")] {
        assert!(api.call(1, &confirm_payment_request(hold, buyer)).await.is_success());
    }

    let await_alert = async |units| {
        wait_until("the alert's metric has the shortfall", TIMEOUT, async || {
            let mut sum = 0;
            for node in NODE_IDS {
                sum += api.metric_sum(node, "flashsale_stock_active_shortfall_units", "").await.unwrap_or(0);
            }
            sum == units
        })
        .await;
    };
    await_alert(1).await;
    cluster.run_cli(&NODE_IDS, "product archive shoe").await.assert_success();
    await_alert(0).await;

    assert!(cluster.run_cli(&NODE_IDS, "sale report shoe").await.stdout.contains("1 of shoe"));
    let packing_list = cluster.run_cli(&NODE_IDS, "order export --preset packing-list").await.stdout;
    assert_eq!(
        packing_list.lines().filter(|row| row.ends_with(",\"1\",\"\",\"\"")).count(),
        2,
        "{packing_list}"
    );
    let stats = ApiRequest::get("/v1/stats").with_admin_token();
    wait_until("the statistics have the shortfall", TIMEOUT, async || {
        api.call(1, &stats).await.body["sale"]["stock"]["shortfall"] == 1
    })
    .await;
}
