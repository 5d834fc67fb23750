//! Tests the report and both corrections of a log time that differs from the nodes' clocks.

use std::fs;
use std::time::Duration;

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, ReservationRequest, wait_until};
use http::Method;
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::sign_in::{read_mail, with_sign_in_by_email};

const TIMEOUT: Duration = Duration::from_secs(60);
const MINUTE_MS: i64 = 60_000;

fn set_clocks(cluster: &Cluster, nodes: &[u64], offset_ms: i64) {
    for &node in nodes {
        cluster.clock(node).set_offset_ms(offset_ms);
    }
}

async fn put_scheduled_product(cluster: &Cluster, id: &str, opens_in_minutes: i64) {
    let mut body = Product::new(id, 10).to_json();
    body["opens_at"] =
        format!("{:.0}", Timestamp::now() + SignedDuration::from_mins(opens_in_minutes)).into();
    let request = ApiRequest::new(Method::PUT, format!("/v1/products/{id}")).with_admin_token().body(body);
    assert!(cluster.api.call(1, &request).await.is_success());
}

async fn wait_for_warning(cluster: &Cluster, text: &str) {
    wait_until(&format!("the status says {text:?}"), TIMEOUT, async || {
        cluster.run_cli(&NODE_IDS, "cluster status").await.stdout.contains(text)
    })
    .await;
}

#[tokio::test]
async fn stepped_clocks_are_reported_and_followed_only_on_request() {
    let mut cluster = Cluster::prepare(ClusterSettings { shard_count: 1, ..ClusterSettings::light_load() });
    cluster.install_clocks();
    cluster.start_all().await;
    put_scheduled_product(&cluster, "shoe", 10).await;
    cluster.api.put_product(&Product::new("hat", 1).with_hold_seconds(600)).await;
    let reserve = |product, buyer| ReservationRequest::new(product, buyer, product).to_api_request();
    assert!(cluster.api.call(1, &reserve("hat", "ann")).await.is_success());

    set_clocks(&cluster, &[1], 20 * MINUTE_MS);
    let result = cluster.run_cli(&[2], "cluster advance-time --yes").await;
    assert!(result.stdout.contains("shard 0: not behind"), "one clock does not count: {result:?}");

    set_clocks(&cluster, &NODE_IDS, 20 * MINUTE_MS);
    wait_for_warning(&cluster, "is 20m behind the nodes' clocks").await;
    let leader = cluster.leader_of("shoe").await;
    cluster.node(leader).wait_for_log("log time differs").await;
    wait_until("the metric has the offset", TIMEOUT, async || {
        let metrics =
            cluster.api.client.send_for_text(leader, &ApiRequest::get("/metrics").with_admin_token()).await;
        metrics.is_some_and(|text| text.contains("flashsale_log_time_offset_seconds{shard=\"0\"} -1"))
    })
    .await;

    let preview = cluster.run_cli(&[2], "cluster advance-time").await;
    for part in ["forward by 20m", "payments that end: 1", "opens: shoe", "nothing was changed"] {
        assert!(preview.stdout.contains(part), "{preview:?}");
    }
    assert_eq!(cluster.api.call(2, &reserve("shoe", "bob")).await.str_field("code"), "sale_not_started");

    // The step must outlast its leader.
    cluster.run_cli(&[2], "cluster advance-time --yes").await.assert_success();
    cluster.kill(&[leader]);
    for product in ["shoe", "hat"] {
        assert!(cluster.api.call(leader % 3 + 1, &reserve(product, "carol")).await.is_success());
    }
}

async fn sign_in(cluster: &Cluster, node: u64) -> &'static str {
    let start = ApiRequest::post("/v1/sign-in").body(json!({ "email": "ann@example.org" }));
    let started = cluster.api.call(node, &start).await;
    let id = started.str_field("sign_in_id");
    let [code, _] = read_mail(cluster, id).await;

    let verify = ApiRequest::post("/v1/sign-in/verify").body(json!({ "sign_in_id": id, "code": code }));
    cluster.api.call(node, &verify.idempotency_key(id)).await.str_field("token").to_owned().leak()
}

#[tokio::test]
async fn restore_sets_back_the_time_of_a_cluster_that_started_with_fast_clocks() {
    let settings = ClusterSettings { shard_count: 1, spare_nodes: &[4], ..ClusterSettings::light_load() };
    let mut cluster = Cluster::prepare(settings);
    let new_config = cluster.write_other_cluster_config("restored", &[4], false);
    for path in [cluster.config_path(), new_config.clone()] {
        let config = with_sign_in_by_email(&fs::read_to_string(&path).expect("a file"));
        fs::write(path, config).expect("file is written");
    }
    cluster.install_clocks();
    set_clocks(&cluster, &NODE_IDS, 480 * MINUTE_MS);
    cluster.start_all().await;
    put_scheduled_product(&cluster, "shoe", 60).await;
    let old_token = sign_in(&cluster, 1).await;

    set_clocks(&cluster, &NODE_IDS, 0);
    wait_for_warning(&cluster, "is 8h ahead of the nodes' clocks").await;
    let reserve = |token, key| {
        let request = ApiRequest::post("/v1/products/shoe/reservations").body(json!({ "quantity": 1 }));
        request.bearer_token(token).idempotency_key(key)
    };
    assert_eq!(cluster.api.call(1, &reserve(old_token, "early")).await.status, 201);
    cluster.run_cli(&NODE_IDS, "backup --out backup").await.assert_success();
    cluster.kill(&NODE_IDS);

    let restore = "restore --from backup --config restored.toml";
    let plain = cluster.run_cli(&[4], restore).await;
    assert!(plain.stderr.contains("restore with --reset-log-time"), "{plain:?}");
    fs::remove_dir_all(cluster.file_path("restored")).expect("the directory exists");
    let mistakes = [
        ("2099-01-01T00:00:00Z", "in this machine's future"),
        ("2020-01-01T00:00:00Z", "over a week ago"),
        ("2020-01-01T00:00:00", "an offset"),
    ];
    for (time, cause) in mistakes {
        let command = format!("{restore} --reset-log-time --taken-at {time}");
        cluster.run_cli(&[4], &command).await.assert_one_line_error(2, &[cause]);
    }
    cluster.run_cli(&[4], &format!("{restore} --reset-log-time --no-paused")).await.assert_success();

    cluster.api.client.replace_member(1, 4);
    cluster.start_node_with_config(4, &new_config);
    wait_until("the old token is refused", TIMEOUT, async || {
        cluster
            .api
            .client
            .send(4, &reserve(old_token, "late"))
            .await
            .is_ok_and(|response| response.status == 401)
    })
    .await;
    let new_token = sign_in(&cluster, 4).await;
    assert_eq!(cluster.api.call(4, &reserve(new_token, "late")).await.str_field("code"), "sale_not_started");

    let shard = &cluster.run_cli(&[4], "cluster advance-time --json").await.json()["shards"][0];
    assert!(shard["offset_millis"].as_i64().is_some_and(|offset| offset.abs() < 5_000), "{shard}");
    cluster.run_cli(&[4], "audit").await.assert_success();
}
