//! Tests how a node verifies CAPTCHA tokens, using a fake `siteverify` service on a loopback address.

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use cluster::{Cluster, ClusterSettings, Product, http_client_builder};
use serde_json::{Value, json};

/// Fakes the CAPTCHA provider's verification endpoint. Each test token has the form `STATUS BODY`, and the
/// handler responds with that status and body.
async fn fake_siteverify(form: String) -> (StatusCode, String) {
    let (_, token) =
        form_urlencoded::parse(form.as_bytes()).find(|(name, _)| name == "response").expect("a token");
    let (status, body) = token.split_once(' ').expect("a status and a body");
    (status.parse().expect("a status"), body.to_owned())
}

#[tokio::test]
async fn bad_captcha_token_returns_403_and_verifier_failure_returns_503() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let siteverify_url = format!("http://{}/", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, Router::new().route("/", post(fake_siteverify))).into_future());
    let limits_toml = "challenge_always = [\"shoe\"]\n\
                  verifier = { site_key = \"k\", secret = \"s\", action = \"buy\", hostnames = [\"Shop.example\"] }\n";
    let mut cluster = Cluster::prepare(ClusterSettings {
        storage_node_count: 1,
        limits_toml,
        ..ClusterSettings::light_load()
    });
    cluster.set_env("FLASHSALE__LIMITS__VERIFIER__URL", &siteverify_url);
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 10)).await;

    let failure = |codes: &[&str]| json!({ "success": false, "error-codes": codes });
    let success =
        |action: Value, hostname| json!({ "success": true, "action": action, "hostname": hostname });
    let cases = [
        (400, failure(&["invalid-input-secret"]), 503),
        (200, failure(&["internal-error"]), 503),
        (200, failure(&["sitekey-secret-mismatch"]), 503),
        (200, failure(&["invalid-input-response", "invalid-input-secret"]), 503),
        (500, failure(&[]), 503),
        (502, json!("Bad Gateway"), 503),
        (200, failure(&["invalid-input-response"]), 403),
        (400, failure(&["timeout-or-duplicate"]), 403),
        (200, json!({ "success": false }), 403),
        (200, success(json!("login"), "shop.example"), 403),
        (200, success(Value::Null, "shop.example"), 403),
        (200, success(json!("buy"), "other.example"), 403),
        (200, success(json!("buy"), "shop.example"), 201),
    ];
    let client = http_client_builder().build().expect("a client");
    let reservations_url = format!("http://{}/v1/products/shoe/reservations", cluster.node(1).http_address);
    for (verifier_status, verifier_body, expected_status) in cases {
        let request =
            client.post(&reservations_url).header("Buyer-Id", "anna").header("Idempotency-Key", "k");
        let request = request.header("Challenge-Solution", format!("{verifier_status} {verifier_body}"));
        let response = request.json(&json!({ "quantity": 1 })).send().await.expect("the node responds");
        assert_eq!(response.status(), expected_status, "{verifier_status} {verifier_body}");
    }
    assert_eq!(cluster.api.metric_sum(1, "flashsale_challenges_total", "unjudged").await, Some(6));
    let node = cluster.node(1);
    node.wait_for_log("invalid-input-secret").await;
    node.wait_for_log("does not match `limits.verifier.action`").await;
    assert!(node.count_in_log("CAPTCHA verification failed") < 6, "the log is rate limited");
}
