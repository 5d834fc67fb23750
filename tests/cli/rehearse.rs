//! Tests `flashsale rehearse`, which runs a trial sale with simulated buyers, against real node processes.

use std::collections::HashMap;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use axum::routing::{get, post};
use axum::{Json, Router};
use cluster::{
    ADMIN_TOKEN, ApiRequest, CliOutput, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator,
    Product, flashsale_binary,
};
use futures_util::future::join_all;
use reqwest::Method;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::cli::cli_runner::assert_usage_error;

const STOCK: u64 = 40;

/// Runs `flashsale rehearse` against all nodes.
async fn rehearse(cluster: &Cluster, args: &str) -> CliOutput {
    cluster.run_cli(&cluster.running_nodes(), &format!("rehearse {args}")).await
}

fn parse_report(run: &CliOutput) -> Value {
    run.assert_success();
    run.json()
}

/// The documented fields of the report that `flashsale rehearse --json` prints.
const REPORT_FIELDS: [&str; 18] = [
    "stock",
    "attempts",
    "granted",
    "refused",
    "unknown",
    "sold",
    "oversold",
    "captured",
    "refunded",
    "leader_kills",
    "grants_before_kill",
    "grants_after_kill",
    "failover_ms",
    "seconds",
    "attempts_per_second",
    "latency_ms",
    "excluded",
    "audit",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rehearsal_with_payments_sells_out_and_passes_audit() {
    let mut cluster = Cluster::prepare(ClusterSettings::with_payment_provider());
    let payment_simulator = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", STOCK).with_provider_payment()).await;
    let report =
        parse_report(&rehearse(&cluster, "--product shoe --rate 100 --duration 2 --pay --json").await);
    for field in REPORT_FIELDS {
        assert!(report.get(field).is_some(), "no {field}: {report}");
    }
    let number = |field: &str| report[field].as_u64().unwrap_or_else(|| panic!("{field}: {report}"));
    assert_eq!((number("attempts"), number("unknown"), number("oversold")), (200, 0, 0));
    assert_eq!((number("stock"), number("sold"), number("captured")), (STOCK, STOCK, STOCK));
    let refused: u64 = report["refused"]
        .as_object()
        .expect("counts by refusal code")
        .values()
        .filter_map(Value::as_u64)
        .sum();
    assert_eq!(number("granted") + refused, 200);
    assert_eq!(report["audit"]["ok"], true);
    for percentile in ["p50", "p90", "p99", "p999", "max"] {
        assert!(report["latency_ms"][percentile].as_f64() > Some(0.0), "{percentile}: {report}");
    }
    let captured = payment_simulator.ledger().iter().filter(|intent| intent.captured_amount > 0).count();
    assert_eq!(captured as u64, STOCK);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rehearsal_without_payments_cancels_all_holds() {
    let cluster = Cluster::start(ClusterSettings::light_load()).await;
    cluster.api.put_product(&Product::new("shoe", STOCK)).await;
    let run = rehearse(&cluster, "--product shoe --buyers 10 --rate 100 --duration 1").await;
    run.assert_success();
    // The per-buyer limit is one unit, so each of the ten buyers gets one hold.
    for line in
        ["attempts   100 by 10 buyers", "granted    10", "refused    90 limit_reached", "audit      passed"]
    {
        assert!(run.stdout.contains(line), "{line}: {}", run.stdout);
    }
    let stock = cluster.api.fetch_stock(1, "shoe").await.expect("node responds");
    assert_eq!((&stock["available"], &stock["held"], &stock["sold"]), (&STOCK.into(), &0.into(), &0.into()));

    let with_pay = rehearse(&cluster, "--product shoe --pay").await;
    assert_usage_error(&with_pay, &["--pay", "shoe", "external"]);
    rehearse(&cluster, "--product boot").await.assert_fails(1, "boot");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rehearsal_passes_however_the_product_refuses_its_buyers() {
    let limits_toml = "challenge_always = [\"challenge\"]\n";
    let settings = ClusterSettings { storage_node_count: 1, limits_toml, ..ClusterSettings::light_load() };
    let cluster = &Cluster::start(settings).await;
    let tomorrow = api_model::whole_seconds_text(SystemTime::now() + Duration::from_secs(86_400));

    let cases = [
        ("code", json!({ "requires_code": true }), "", "not_found"),
        ("batched-code", json!({ "requires_code": true }), "--batch 4", "not_found"),
        ("copied-code", json!({ "requires_code": true }), "--copy", "sold_out"),
        ("scheduled-code", json!({ "requires_code": true, "opens_at": tomorrow }), "", "not_found"),
        ("queue", json!({}), "", "not_admitted"),
        ("draw", json!({}), "", "not_admitted"),
        ("waitlist", json!({ "waitlist": true }), "", "sold_out"),
        ("challenge", json!({}), "", "challenge_required"),
        ("scheduled", json!({ "opens_at": tomorrow }), "", "sale_not_started"),
        ("paused", json!({ "paused": true }), "", "sale_paused"),
        ("archived", json!({}), "", "sale_ended"),
        ("lanes", json!({ "lanes": 3 }), "", "sold_out"),
        ("quota.seat", json!({ "stock": STOCK }), "", "sold_out"),
    ];
    for (product, fields, ..) in &cases {
        let response = cluster.api.put_product_with_fields(&Product::new(*product, 3), fields.clone()).await;
        assert!(response.is_success(), "{product}: {response:?}");
    }
    for (group, access) in [
        ("queue", json!({ "mode": "queue", "max_active": 1 })),
        ("draw", json!({ "mode": "draw", "closes_at": tomorrow })),
    ] {
        let request = ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).with_admin_token();
        let response = cluster.api.call(1, &request.body(access)).await;
        assert!(response.is_success(), "{group}: {response:?}");
    }
    for command in ["product archive archived", "quota set quota room --capacity 2 --products quota.seat"] {
        cluster.run_cli(&[1], command).await.assert_success();
    }

    let runs = cases.iter().map(async |(product, _, flags, code)| {
        let args = format!("--product {product} --rate 10 --duration 1 --json {flags}");
        let report = parse_report(&rehearse(cluster, args.trim_end()).await);
        assert!(report["refused"][code].is_u64() && report["verdict"]["ok"] == true, "{product}: {report}");
    });
    join_all(runs).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rehearsal_against_an_admin_listener_fails_even_if_the_product_is_hidden() {
    let mut cluster =
        Cluster::prepare(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() });
    let admin = cluster.ports.http_address(1);
    let buyers = cluster.ports.http_address(2);
    let config = std::fs::read_to_string(cluster.config_path()).expect("the configuration is readable");
    let listeners = format!("admin = {{ listen = \"{admin}\" }}\nhttp = {{ listen = \"{buyers}\" }}");
    let config = config.replace(&format!("http = {{ listen = \"{admin}\" }}"), &listeners);
    std::fs::write(cluster.config_path(), config).expect("the configuration is written");
    cluster.start_all().await;

    for (product, requires_code) in [("shoe", false), ("boot", true)] {
        let fields = json!({ "requires_code": requires_code });
        assert!(
            cluster.api.put_product_with_fields(&Product::new(product, STOCK), fields).await.is_success()
        );

        let args = format!("--product {product} --rate 10 --duration 1");
        rehearse(&cluster, &args).await.assert_fails(1, "add --buyers-url");

        let run = rehearse(&cluster, &format!("{args} --buyers-url http://{buyers}")).await;
        run.assert_success();
        assert_eq!(run.stderr.contains("requires a code"), requires_code, "{}", run.stderr);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rehearsal_negotiates_http2_over_tls() {
    let settings = ClusterSettings { storage_node_count: 1, has_tls: true, ..ClusterSettings::light_load() };
    let cluster = Cluster::start(settings).await;
    cluster.api.put_product(&Product::new("shoe", STOCK)).await;

    let report =
        parse_report(&rehearse(&cluster, "--product shoe --http2 --rate 100 --duration 1 --json").await);
    let results = json!([report["http2"], report["granted"], report["refused"], report["unknown"]]);
    assert_eq!(results, json!([true, STOCK, {"sold_out": 100 - STOCK}, 0]), "{report}");
    assert_eq!(report["latency_all_ms"], report["latency_ms"]);
}

/// Starts a proxy that serves the routes of `router` and forwards all other requests to node 1. Returns its
/// URL.
async fn start_proxy(cluster: &Cluster, router: Router) -> String {
    let http = cluster::http_client_builder().build().expect("a client");
    let node = cluster.ports.http_address(1);
    let router = router.fallback(async move |method: Method, uri: http::Uri, headers: http::HeaderMap| {
        let response = http.request(method, format!("http://{node}{uri}")).headers(headers).send().await;
        let response = response.expect("the node responds");
        (response.status(), response.bytes().await.expect("a body"))
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, router).into_future());
    url
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batch_retries_reuse_idempotency_keys_and_count_toward_latency() {
    const ROUTE: &str = "/v1/reservations/batch";
    let cluster =
        Cluster::start(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() }).await;
    cluster.api.put_product(&Product::new("shoe", STOCK)).await;
    let http = cluster::http_client_builder().build().expect("a client");
    let route_url = format!("http://{}{ROUTE}", cluster.ports.http_address(1));
    let send_times_by_key: Arc<Mutex<HashMap<String, Vec<Instant>>>> = Arc::default();
    let proxy_send_times = Arc::clone(&send_times_by_key);
    // The node executes every reservation request, but the proxy replaces the first two results for each
    // idempotency key with retryable errors.
    let hide_results = async move |Json(batch): Json<Value>| {
        let response = http.post(route_url).bearer_auth(ADMIN_TOKEN).json(&batch).send().await;
        let mut body: Value = response.expect("the node responds").json().await.expect("valid JSON");
        let attempts = batch["attempts"].as_array().expect("JSON array");
        assert!(attempts.len() <= 7, "{batch}");
        let mut sends = proxy_send_times.lock().expect("not poisoned");
        for (index, attempt) in attempts.iter().enumerate() {
            let Some(key) = attempt["idempotency_key"].as_str() else { continue };
            let times = sends.entry(key.to_owned()).or_default();
            times.push(Instant::now());
            match times.len() {
                1 => body["results"][index] = json!({"status": 504, "code": "outcome_unknown"}),
                2 => body["results"][index] = json!({"status": 503, "code": "overloaded", "retry_after": 1}),
                _ => {}
            }
        }
        Json(body)
    };
    let args = "--product shoe --rate 100 --duration 1 --batch 7 --json --buyers-url";
    let proxy = start_proxy(&cluster, Router::new().route(ROUTE, post(hide_results))).await;
    let report = parse_report(&rehearse(&cluster, &format!("{args} {proxy}")).await);
    let results = json!([report["granted"], report["refused"], report["unknown"]]);
    assert_eq!(results, json!([STOCK, {"sold_out": 100 - STOCK}, 0]), "{report}");
    assert!(report["latency_ms"]["p50"].as_f64() >= Some(1_000.0), "{report}");
    assert!(report["rate"]["offered"] == 100 && report["rate"]["achieved"].as_u64() <= Some(50), "{report}");
    for times in send_times_by_key.lock().expect("not poisoned").values() {
        assert!(times.len() == 3 && times[2] - times[1] >= Duration::from_secs(1), "{times:?}");
    }

    let old_release_router = Router::new().route(ROUTE, post(async || http::StatusCode::METHOD_NOT_ALLOWED));
    let old_release_url = start_proxy(&cluster, old_release_router).await;
    let run = rehearse(&cluster, &format!("{args} {proxy},{old_release_url}")).await;
    assert_usage_error(&run, &[old_release_url.trim_start_matches("http://"), "upgrade every node"]);
}

/// Changes the body of a response, given the request's path.
type Forgery = fn(&str, &mut Value);

/// Starts a proxy for node 1 that forges its responses, and returns its URL.
async fn start_forger(cluster: &Cluster, forge: Forgery) -> String {
    let http = cluster::http_client_builder().build().expect("a client");
    let node = cluster.ports.http_address(1);
    let forward = async move |uri: http::Uri, headers: http::HeaderMap| {
        let response = http.get(format!("http://{node}{uri}")).headers(headers).send().await;
        let response = response.expect("the node responds");
        let status = response.status();
        let mut body = response.json().await.unwrap_or_default();
        forge(uri.path(), &mut body);
        (status, Json(body))
    };
    start_proxy(cluster, Router::new().route("/v1/{*path}", get(forward))).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_broken_guarantee_fails_the_verdict() {
    let mut cluster = Cluster::prepare(ClusterSettings {
        storage_node_count: 1,
        ..ClusterSettings::with_payment_provider()
    });
    let _payment_simulator = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;

    let cases: [(&str, Forgery); 4] = [
        ("exactly the stock", |path, body| {
            if path.ends_with("/stock") {
                body["sold"] = 3.into();
            }
        }),
        ("every acknowledged order", |path, body| {
            if path.starts_with("/v1/reservations/") {
                body["status"] = "expired".into();
            }
        }),
        ("one charge each", |path, body| match body.get_mut("data").and_then(Value::as_array_mut) {
            Some(orders) => {
                for order in orders.iter_mut().filter(|order| order.is_object()) {
                    order["captured_amount"] = 1.into();
                }
            }
            None if path.starts_with("/v1/orders/") => body["captured_amount"] = 1.into(),
            None => {}
        }),
        ("equal replicas", |path, body| {
            if path == "/v1/audit" {
                body["ok"] = false.into();
                body["violations"] = json!(["shard 1: the replicas' states differ at log index 7"]);
            }
        }),
    ];

    let cluster = &cluster;
    let run = async move |(index, (guarantee, forge))| {
        let product = format!("shoe-{index}");
        cluster.api.put_product(&Product::new(&product, 2).with_provider_payment()).await;
        let forger = start_forger(cluster, forge).await;
        let node = cluster.ports.http_address(1);
        let options = "--rate 10 --duration 1 --pay --config cluster.toml";
        let run = rehearse(
            cluster,
            &format!("--product {product} {options} --url {forger} --buyers-url http://{node}"),
        )
        .await;

        run.assert_fails(1, "verification failed");
        assert!(run.stdout.contains(&format!("BROKEN  {guarantee}")), "{}", run.stdout);
        assert!(
            run.stdout.matches("BROKEN").count() == 1 && run.stdout.ends_with("\nFAIL\n"),
            "{}",
            run.stdout
        );
    };
    join_all(cases.into_iter().enumerate().map(|case| run(case))).await;
}

#[tokio::test]
async fn terminal_shows_live_progress() {
    let cluster = Cluster::start(ClusterSettings::light_load()).await;
    cluster.api.put_product(&Product::new("shoe", STOCK)).await;
    let flashsale = env!("CARGO_BIN_EXE_flashsale");
    // `script` provides a pseudo-terminal and captures its output.
    let rehearsal = format!("stty cols 200; {flashsale} rehearse --product shoe --rate 100 --duration 2");
    let mut terminal = tokio::process::Command::new("script");
    terminal.args(["--quiet", "--return", "--command", &rehearsal, "/dev/null"]);
    let urls = NODE_IDS.map(|node| format!("http://{}", cluster.ports.http_address(node))).join(",");
    terminal.env("FLASHSALE_URL", urls).env("FLASHSALE_TOKEN", ADMIN_TOKEN).env("TERM", "xterm");
    terminal.env_remove("NO_COLOR").env_remove("CLICOLOR");
    let output = terminal.output().await.expect("`script` from util-linux is installed");
    let screen = String::from_utf8(output.stdout).expect("valid UTF-8");
    assert!(output.status.success(), "{screen}");
    // Each redraw of the progress line starts with a carriage return.
    let is_progress_line =
        |line: &&str| line.contains("/200 buyers") && line.contains("held 40 (paying 0)  sold 0");
    assert!(screen.split('\r').filter(is_progress_line).count() > 1, "{screen}");
    assert!(screen.trim_end().ends_with("\x1b[32m\x1b[1mPASS\x1b[0m"), "{screen:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn temporary_product_copy_is_archived_even_after_ctrl_c() {
    let cluster =
        Cluster::start(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() }).await;
    let send = async |request: ApiRequest| cluster.api.call(1, &request.with_admin_token()).await.body;
    let product = json!({
        "name": "Shoe", "price": {"amount": 900, "currency": "eur"}, "stock": STOCK, "payment": "none",
        "max_per_buyer": 3, "max_per_buyer_in_group": 2, "opens_at": "2099-01-01T00:00:00Z", "sku": "SHOE-42",
    });
    let product_before = send(ApiRequest::new(Method::PUT, "/v1/products/shoe.42").body(product)).await;
    let args = "--product shoe.42 --copy --buyers 10 --rate 50 --json --duration";
    let report = parse_report(&rehearse(&cluster, &format!("{args} 1s")).await);
    assert_eq!(report["granted"], 20, "the group limit applies to the copy: {report}");
    assert_usage_error(&rehearse(&cluster, &format!("{args} 2h")).await, &["1s to 1h"]);

    let mut command = tokio::process::Command::from(cluster.command(flashsale_binary(), &[1]));
    command.arg("rehearse").args(args.split(' ')).arg("10m");
    let mut child = command
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("run flashsale");
    let mut lines = BufReader::new(child.stderr.take().expect("stream is piped")).lines();
    let start_line = lines.next_line().await.expect("valid UTF-8").expect("start message is printed");
    assert!(start_line.contains("for 600 s"), "{start_line}");
    let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)).expect("valid process id");
    kill_process(pid, Signal::INT).expect("send SIGINT");
    child.wait().await.expect("wait for child process");

    let list = send(ApiRequest::get("/v1/products")).await;
    let products = list["data"].as_array().expect("JSON array");
    let (original, copies): (Vec<_>, Vec<_>) =
        products.iter().partition(|product| product["id"] == "shoe.42");
    for field in ["status", "revision", "current_stock"] {
        assert_eq!(original[0][field], product_before[field]);
    }
    assert_eq!(copies.len(), 2, "{list}");
    for copy in copies {
        assert!(copy["status"] == "archived" && copy["sku"].is_null(), "{copy}");
        assert!(copy["id"].as_str().is_some_and(|id| !id.contains('.')), "{copy}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn signed_in_browsers_load_the_page_and_buy_directly_or_through_the_queue() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    let [key, other_key] = ["key.pem", "other.pem"].map(|name| {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        std::fs::write(cluster.file_path(name), pair.serialize_pem()).expect("file is written");
        std::fs::write(cluster.file_path(&format!("{name}.pub")), pair.public_key_pem())
            .expect("file is written");
        cluster.file_path(name).display().to_string()
    });
    let settings = [("BUYERS", "jwt"), ("JWT__KEYS", &format!("{key}.pub")), ("JWT__AUDIENCES", "shop")];
    settings
        .into_iter()
        .for_each(|(name, value)| cluster.set_env(&format!("FLASHSALE__AUTH__{name}"), value));
    cluster.set_env("FLASHSALE__SHOP__ENABLED", "true");
    cluster.start_all().await;
    for product in ["shoe", "boot"] {
        cluster.api.put_product(&Product::new(product, 5)).await;
    }
    let queue = json!({ "mode": "queue", "max_active": 2, "admission_seconds": 30 });
    let request = ApiRequest::new(Method::PUT, "/v1/groups/boot/access").with_admin_token().body(queue);
    assert!(cluster.api.call(1, &request).await.is_success());

    let run = async |product: &str, key: &str| {
        let claims = r#"--jwt-claims {"aud":"shop"}"#;
        rehearse(
            &cluster,
            &format!("--product {product} --browsers 20 --duration 3 --jwt-key {key} {claims} --json"),
        )
        .await
    };
    run("shoe", &other_key).await.assert_fails(1, "has the public key of --jwt-key");
    assert_usage_error(&run("shoe", &format!("{key}.pub")).await, &["--jwt-key", "openssl genpkey"]);
    let (open, queued) = tokio::join!(run("shoe", &key), run("boot", &key));
    for (report, kinds) in [
        (parse_report(&open), "assets attempt lists page products stock"),
        (parse_report(&queued), "assets attempt join lists page place products stock"),
    ] {
        let requests = report["browsers"]["requests"].as_object().expect("requests by kind");
        let mut names = Vec::from_iter(requests.keys().map(String::as_str));
        names.sort_unstable();
        assert_eq!(names.join(" "), kinds, "{report}");
        assert!(requests["assets"]["count"].as_u64() >= Some(60), "{report}");
        assert_eq!([&report["granted"], &report["browsers"]["count"]], [5, 20], "{report}");
        assert!(report["refused"]["not_admitted"].is_null(), "{report}");
        assert_eq!(report["audit"]["ok"], true);
    }
    let place = ApiRequest::get("/v1/groups/boot/access").with_admin_token();
    assert_eq!(
        cluster.api.call(1, &place).await.body["queue"]["admitted_total"],
        0,
        "the original is only read"
    );
}
