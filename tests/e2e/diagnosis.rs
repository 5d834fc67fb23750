//! Tests the problems that the status lists, and how the commands use the list.

use std::fs;
use std::time::{Duration, UNIX_EPOCH};

use axum::Router;
use axum::routing::get;
use cluster::{
    ApiRequest, CliOutput, Cluster, ClusterSettings, NODE_IDS, RunningCommand, flashsale_binary, wait_until,
    wait_until_some,
};
use serde_json::{Value, json};
use tokio::net::TcpListener;

const TIMEOUT: Duration = Duration::from_secs(60);
const STRICT_CHECK: &str = "cluster status --check --strict";

/// Waits until `node` has a status that is expected, and returns it.
async fn wait_for_status(
    cluster: &Cluster,
    node: u64,
    what: &str,
    is_expected: impl Fn(&Value) -> bool,
) -> Value {
    let request = ApiRequest::get("/v1/cluster").with_admin_token();
    wait_until_some(what, TIMEOUT, async || {
        cluster.api.try_fetch_json(node, &request).await.filter(&is_expected)
    })
    .await
}

fn problems<'a>(status: &'a Value, code: &str) -> Vec<&'a Value> {
    status["problems"].as_array().expect("a list").iter().filter(|problem| problem["code"] == code).collect()
}

async fn wait_for_problem(cluster: &Cluster, node: u64, code: &str) -> Value {
    let status = wait_for_status(cluster, node, code, |status| !problems(status, code).is_empty()).await;
    problems(&status, code)[0].clone()
}

async fn wait_for_metric(cluster: &Cluster, node: u64, name: &str, value: u64) {
    let has_value = async || cluster.api.metric_sum(node, name, "").await == Some(value);
    wait_until(&format!("{name} is {value}"), TIMEOUT, has_value).await;
}

async fn wait_for_strict_check(cluster: &Cluster) {
    wait_until("the strict check passes", TIMEOUT, async || {
        cluster.run_cli(&[2], STRICT_CHECK).await.status == 0
    })
    .await;
}

async fn assert_only_strict_check_fails(cluster: &Cluster, code: &str) {
    cluster.run_cli(&NODE_IDS, "cluster status --check").await.assert_success();
    cluster.run_cli(&NODE_IDS, STRICT_CHECK).await.assert_last_stderr_line(1, &["needs attention", code]);
}

fn now_seconds() -> u64 {
    UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs()
}

fn add_backups(cluster: &Cluster) {
    fs::create_dir(cluster.file_path("backups")).expect("a new directory");
    let config = fs::read_to_string(cluster.config_path()).expect("a configuration");
    fs::write(cluster.config_path(), config + "\n[backup]\nurl = \"backups\"\ninterval = \"200ms\"\n")
        .expect("written");
}

#[tokio::test]
async fn differing_settings_are_reported_only_by_name() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    let incomplete = cluster.file_path("incomplete.toml");
    fs::copy(cluster.config_path(), &incomplete).expect("a copy");
    add_backups(&cluster);
    let webhook = "[[webhook]]\nname = \"erp\"\nurl = \"http://127.0.0.1:1/\"\n\
                   secrets = [\"whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz\"]\n";
    let config = fs::read_to_string(cluster.config_path()).expect("a configuration");
    fs::write(cluster.config_path(), config + webhook).expect("written");

    // Node 2 has the same values in other words, and differs where it may.
    cluster.set_env("FLASHSALE__AUTH__TOKENS__VIEWER", "first-viewer,second-viewer");
    fs::write(cluster.file_path("viewer"), "first-viewer\n").expect("written");
    cluster.node(2).set_env("FLASHSALE__AUTH__TOKENS__VIEWER", "second-viewer,file:viewer");
    cluster.node(2).set_env("FLASHSALE__CLUSTER__AUTO_HEAL_AFTER", "600s");
    cluster.node(2).set_env("FLASHSALE__LIMITS__STREAMS", "77");
    cluster.node(3).set_env("FLASHSALE__AUTH__TOKENS__VIEWER", "first-viewer,third-viewer");
    cluster.start_node_with_config(1, &incomplete);
    cluster.start_and_wait(&[2, 3]).await;

    let expected = json!([
        { "name": "auth.tokens.viewer", "nodes": [[3], [1, 2]] },
        { "name": "backup.interval", "nodes": [[1], [2, 3]] },
        { "name": "backup.url", "nodes": [[1], [2, 3]] },
        { "name": "webhook.erp", "nodes": [[1], [2, 3]] },
    ]);
    for node in NODE_IDS {
        wait_for_status(&cluster, node, "the differences", |status| status["differing_settings"] == expected)
            .await;
    }
    wait_for_metric(&cluster, 1, "flashsale_differing_settings", 4).await;

    // The nodes have only just started, as during a rolling restart.
    wait_for_strict_check(&cluster).await;
    let text = cluster.run_cli(&[2], "cluster status").await.stdout;
    let line = "note: settings differ between node 1 and nodes 2, 3: `backup.interval`, `backup.url`, `webhook.erp`;";
    assert!(text.contains(line) && !text.contains("-viewer"), "{text}");

    cluster.set_env("FLASHSALE__AUTH__TOKENS__VIEWER", "first-viewer,second-viewer");
    cluster.set_env("FLASHSALE__CLUSTER__BOOTSTRAP", "false");
    for node in [1, 3] {
        cluster
            .run_cli(&NODE_IDS, &format!("cluster can-stop {node} --strict --within 1m"))
            .await
            .assert_success();
        cluster.stop(node).await;
        cluster.start_and_wait(&[node]).await;
    }
    wait_for_status(&cluster, 2, "all nodes report equal settings", |status| {
        status["differing_settings"] == json!([])
            && (0..3).all(|node| status["nodes"][node]["started_at"].is_string())
    })
    .await;
    wait_for_metric(&cluster, 2, "flashsale_differing_settings", 0).await;
}

#[tokio::test]
async fn failing_backups_show_the_error_and_the_last_good_one_on_every_node() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    add_backups(&cluster);
    cluster.start_all().await;
    wait_for_status(&cluster, 2, "node 1 has taken a backup", |status| {
        status["shards"][0]["leader"] == 1 && status["backups"]["last_good"].is_string()
    })
    .await;
    wait_for_strict_check(&cluster).await;

    let [storage, unmounted] = ["backups", "unmounted"].map(|name| cluster.file_path(name));
    fs::rename(&storage, &unmounted).expect("moved");
    let problem = wait_for_problem(&cluster, 3, "backup_failing").await;
    let backups = &cluster.run_cli(&[2], "cluster status --json").await.json()["backups"];
    let last_good = backups["last_good"].as_str().expect("an id");
    assert!(backups["error"].as_str().is_some_and(|error| error.contains("backups")), "{backups}");
    assert!(problem["cause"].as_str().is_some_and(|cause| cause.contains(last_good)), "{problem}");
    assert_only_strict_check_fails(&cluster, "backup_failing").await;
    wait_for_metric(&cluster, 1, "flashsale_backup_failing", 1).await;

    let can_stop = cluster.run_cli(&NODE_IDS, "cluster can-stop 3 --strict --within 1m").await;
    assert!(can_stop.status == 0 && can_stop.stderr.contains("backups are failing"), "{can_stop:?}");

    fs::rename(&unmounted, &storage).expect("moved back");
    wait_for_strict_check(&cluster).await;
    wait_for_metric(&cluster, 1, "flashsale_backup_failing", 0).await;
}

#[tokio::test]
async fn expiry_is_that_of_the_ca_that_has_signed_the_certificates() {
    let mut cluster = Cluster::prepare(ClusterSettings { has_tls: true, ..ClusterSettings::light_load() });
    cluster.start_all().await;
    wait_for_strict_check(&cluster).await;

    // Rotate to a CA that expires within five days.
    let expires_at = now_seconds() + 5 * 86_400;
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(expires_at);
    let key = rcgen::KeyPair::generate().expect("a key");
    let ca = params.self_signed(&key).expect("a certificate").pem();
    let bundle = fs::read_to_string(cluster.certificate_path("ca.crt")).expect("a CA");
    fs::write(cluster.certificate_path("ca.crt"), ca + &bundle).expect("written");
    fs::write(cluster.certificate_path("ca.key"), key.serialize_pem()).expect("written");
    cluster.change_certificates(&["--renew"]).await;

    let day = params.not_after.date();
    let is_reported = async || {
        let check = cluster.run_cli(&NODE_IDS, STRICT_CHECK).await;
        check.stdout.contains(&format!("the CA of nodes 1, 2, 3 expires at {day}"))
    };
    wait_until("every node reports the CA", TIMEOUT, is_reported).await;
    assert_only_strict_check_fails(&cluster, "ca_expires").await;
    let config_check = cluster.run_cli(&[], "config check --config cluster.toml").await;
    assert!(config_check.stdout.contains(&format!("the CA is valid only until {day}")), "{config_check:?}");

    // A new CA helps only once it has signed the certificates.
    cluster.change_certificates(&["--new-ca"]).await;
    assert_only_strict_check_fails(&cluster, "ca_expires").await;
    let metric = cluster.api.metric_sum(1, "flashsale_ca_expiry_timestamp_seconds", "nodes").await;
    assert_eq!(metric, Some(expires_at));
    cluster.change_certificates(&["--renew"]).await;
    wait_for_strict_check(&cluster).await;
}

#[tokio::test]
async fn rejoin_is_reported_and_waiting_nodes_are_not_called_stopped() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    cluster.set_env("FLASHSALE__CLUSTER__AUTO_HEAL", "true");
    cluster.start_all().await;
    cluster.set_env("FLASHSALE__CLUSTER__BOOTSTRAP", "false");
    let has_rules = |status: &Value| status["rules"]["active"].as_u64() >= Some(6);
    wait_for_status(&cluster, 1, "the rules allow a rejoin", has_rules).await;

    cluster.wipe(&[2]);
    cluster.start_node(2);
    assert_eq!(wait_for_problem(&cluster, 1, "recent_rejoin").await["nodes"], json!([2]));
    cluster.wait_for_cluster_change().await;
    cluster.wait_until_ready().await;
    assert_only_strict_check_fails(&cluster, "recent_rejoin").await;
    let rejoined_at = cluster.api.metric_sum(3, "flashsale_rejoin_timestamp_seconds", "node=\"2\"").await;
    assert!(now_seconds() - rejoined_at.expect("metrics") < 600);

    cluster.wipe(&[2, 3]);
    cluster.start_node(2);
    cluster.start_node(3);
    wait_for_status(&cluster, 1, "both nodes wait", |status| {
        problems(status, "waiting_to_rejoin").len() == 2
    })
    .await;
    let check = cluster.run_cli(&[1], "cluster status --check").await;
    check.assert_last_stderr_line(1, &["no quorum", "mount the data directory of nodes 2, 3"]);
    assert!(check.stdout.contains("waiting to rejoin") && !check.stdout.contains("start "), "{check:?}");

    cluster.kill(&[3]);
    assert_eq!(wait_for_problem(&cluster, 1, "node_unreachable").await["nodes"], json!([3]));
}

/// Runs the CLI against a server that always answers with `status`.
async fn run_with_recorded_status(status: &Value, args: &str) -> CliOutput {
    let body = status.to_string();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let app = Router::new().route("/v1/cluster", get(move || std::future::ready(body.clone())));
    let server = tokio::spawn(axum::serve(listener, app).into_future());

    let mut command = std::process::Command::new(flashsale_binary());
    command.env_clear().env("FLASHSALE_URL", url).args(args.split_whitespace());
    let output = RunningCommand::spawn(&mut command).wait().await;
    server.abort();
    output
}

#[tokio::test]
async fn commands_go_by_the_nodes_list_of_problems() {
    let nodes = [1, 2, 3, 4].map(|id| json!({ "id": id, "http": "", "peer": "", "reachable": id <= 2 }));
    let members = [(1, "voter"), (2, "voter"), (3, "leaving"), (4, "joining")]
        .map(|(node, role)| json!({ "node": node, "role": role }));
    let replicas = [1, 2].map(|node| json!({ "node": node, "applied_index": 9, "lag": 0 }));
    let shard = json!({ "id": 0, "leader": 1, "term": 1, "members": members, "replicas": replicas });
    let mut status = json!({ "name": "shop", "answered_by": 1, "nodes": nodes, "shards": [shard] });

    status["problems"] = json!([]);
    run_with_recorded_status(&status, STRICT_CHECK).await.assert_success();

    status["problems"] = json!([{
        "code": "of_a_later_release", "severity": "grave", "cause": "one\nline", "remedy": "act", "runbook": "a.md",
        "nodes": [], "shards": [],
    }]);
    let newer = run_with_recorded_status(&status, STRICT_CHECK).await;
    newer.assert_last_stderr_line(1, &["of_a_later_release"]);
    assert!(
        newer.stdout.lines().any(|line| line.starts_with("warning: one") && line.contains("; act")),
        "{newer:?}"
    );
    run_with_recorded_status(&status, "cluster status --check").await.assert_success();
}
