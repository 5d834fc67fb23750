//! Tests gates as a proxy and its visitors use them. Time is paused, so a node's loop runs without delay.

mod addresses;
mod cookie_domain;
mod preflights;
mod returning;
mod shared_host;
mod waiting_page;
mod without_pass;

use std::time::Duration;

use axum::http::Method;
use engine::ShardId;
use gateway::BuyerAuth;
use serde_json::{Value, json};

use crate::bot_challenges::solve_proof_of_work;
use crate::client::{TestRequest, TestResponse};
use crate::fake_backend::SHARD_COUNT;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, service_auth_gateway, test_config};

const GATE: &str = "/v1/gates/shop";
const ORIGIN: &str = "https://shop.example";

async fn put(node: &GatewayFixture, mut fields: Value) -> TestResponse {
    for (name, default) in [("origins", json!([ORIGIN])), ("max_active", json!(1))] {
        fields.as_object_mut().expect("an object").entry(name).or_insert(default);
    }
    node.put(GATE).bearer_token(ADMIN_TOKEN).json(&fields).await
}

async fn gate(fields: Value) -> GatewayFixture {
    let mut config = test_config(BuyerAuth::Service);
    config.limiter_config.proxies.networks.push("10.0.0.1/32".parse().expect("a network"));
    let node = GatewayFixture::new(config);
    put(&node, fields).await.assert_status(200);
    node
}

async fn status(node: &GatewayFixture) -> Value {
    node.get(GATE).bearer_token(ADMIN_TOKEN).await.assert_status(200)["status"].take()
}

pub(crate) async fn sync(node: &GatewayFixture) {
    tokio::time::timeout(Duration::from_millis(2_500), node.gateway.follow_shards())
        .await
        .expect_err("it never ends");
}

fn state_hashes(node: &GatewayFixture) -> Vec<impl PartialEq + std::fmt::Debug> {
    (0..SHARD_COUNT).map(|shard| node.backend.inspect_shard(ShardId(shard), |it| it.state_hash())).collect()
}

#[derive(Clone, Default)]
struct Browser {
    cookie: String,
    drops_cookies: bool,
    /// What the proxy forwards beside the cookie.
    headers: Vec<(&'static str, &'static str)>,
}

impl Browser {
    fn with(headers: &[(&'static str, &'static str)]) -> Browser {
        Browser { headers: headers.to_vec(), ..Browser::default() }
    }

    /// Opens the home page, and asserts the status that it ends with: 204 on the site, or 200 on the waiting page.
    async fn arrive(node: &GatewayFixture, expected: u16) -> Browser {
        let mut browser = Browser::default();
        assert_eq!(browser.open(node, Method::GET, "/").await.0.status, expected);
        browser
    }

    async fn send(&mut self, request: TestRequest) -> TestResponse {
        let request = self.headers.iter().fold(request, |request, (name, value)| request.header(name, value));
        let response = request.client_ip("10.0.0.1").header("Cookie", &self.cookie).await;
        if let Some(cookie) = response.header("set-cookie").filter(|_| !self.drops_cookies) {
            self.cookie = cookie.split(';').next().expect("a value").to_owned();
        }
        response
    }

    /// Sends one request as the proxy does.
    async fn request(&mut self, node: &GatewayFixture, method: &Method, uri: &str) -> TestResponse {
        self.send(match uri.starts_with("/_flashsale/") {
            true => TestRequest::new(&node.app, method.clone(), &format!("{GATE}{uri}")),
            false => node
                .get(&format!("{GATE}/check"))
                .header("X-Forwarded-Uri", uri)
                .header("X-Forwarded-Method", method.as_str()),
        })
        .await
    }

    async fn check(&mut self, node: &GatewayFixture, uri: &str) -> u16 {
        self.request(node, &Method::GET, uri).await.status
    }

    /// Follows redirects, and returns the last response and URI.
    async fn open(&mut self, node: &GatewayFixture, method: Method, uri: &str) -> (TestResponse, String) {
        let mut uri = uri.to_owned();
        for _ in 0..5 {
            let response = self.request(node, &method, &uri).await;
            assert_eq!(response.header("cache-control"), Some("no-store"));
            let Some(location) = response.header("location") else { return (response, uri) };
            assert_eq!(response.status, if method == Method::POST { 307 } else { 302 });
            uri = location.strip_prefix(ORIGIN).filter(|it| it.starts_with('/')).expect(location).to_owned();
        }
        panic!("a redirect loop at {uri}");
    }

    async fn place(&mut self, node: &GatewayFixture) -> Value {
        self.request(node, &Method::GET, "/_flashsale/place").await.assert_status(200)
    }

    async fn join(&mut self, node: &GatewayFixture, body: Value) -> TestResponse {
        let request = || node.post(&format!("{GATE}/_flashsale/place")).json(&body);
        let solution =
            solve_proof_of_work(&self.send(request()).await.assert_problem(403, "challenge_required"));
        self.send(request().header("Challenge-Solution", &solution)).await
    }
}

#[tokio::test(start_paused = true)]
async fn exit_frees_the_slot_for_the_next_visitor_on_every_node() {
    let node = &gate(json!({ "exit": ["/thanks"], "bypass": ["/assets"], "message": "Soon" })).await;
    let other = &node.other_node(test_config(BuyerAuth::Service));
    let mut ann = Browser::arrive(node, 204).await;
    let mut bob = Browser::arrive(other, 200).await;
    assert_eq!(bob.place(node).await["status"], "none");
    let place = bob.join(node, json!({})).await.assert_status(200);
    assert!(place["status"] == "waiting" && place["ahead"] == 0 && place["message"] == "Soon", "{place}");
    assert_eq!([bob.check(node, "/").await, bob.check(node, "/assets/a.css").await], [302, 204]);

    ann.check(node, "/thanks.png").await;
    sync(node).await;
    node.backend.advance_secs(5);
    assert_eq!(bob.place(node).await["status"], "waiting");

    let before = (node.backend.local_and_leader_query_counts(), state_hashes(node));
    assert_eq!(ann.check(other, "/thanks").await, 204);
    assert_eq!((node.backend.local_and_leader_query_counts(), state_hashes(node)), before);
    sync(other).await;
    other.assert_metric(r#"flashsale_gate_visitors{gate="shop",status="waiting"} 1"#).await;
    node.backend.advance_secs(5);
    assert_eq!(bob.place(node).await["status"], "admitted");
    for node in [node, other] {
        assert_eq!(bob.check(node, "/").await, 204);
        sync(node).await;
        assert_eq!([ann.check(node, "/").await, bob.check(node, "/").await], [302, 204]);
    }
}

#[tokio::test(start_paused = true)]
async fn prefetch_takes_no_slot_and_ends_no_pass() {
    let node = &gate(json!({ "exit": ["/thanks"] })).await;
    let wait_for_exits = async || {
        sync(node).await;
        node.backend.advance_secs(5);
    };

    for purpose in ["prefetch", "prefetch;prerender"] {
        let mut speculation = Browser::with(&[("Sec-Purpose", purpose)]);
        assert_eq!(speculation.open(node, Method::GET, "/").await.0.status, 429);
    }
    let mut ann = Browser::arrive(node, 204).await;
    let mut bob = Browser::arrive(node, 200).await;
    bob.join(node, json!({})).await.assert_status(200);

    let mut speculation = Browser { headers: vec![("Sec-Purpose", "prefetch")], ..ann.clone() };
    assert_eq!(speculation.check(node, "/shoes").await, 204);
    assert_eq!(speculation.open(node, Method::GET, "/thanks").await.0.status, 429);
    wait_for_exits().await;
    assert_eq!(bob.place(node).await["status"], "waiting");

    assert_eq!(ann.check(node, "/thanks").await, 204);
    wait_for_exits().await;
    assert_eq!(bob.place(node).await["status"], "admitted");
}

#[tokio::test(start_paused = true)]
async fn visitor_returns_to_their_url_and_never_to_another_host() {
    let node = &gate(json!({ "origins": ["HTTPS://Shop.example:443/", "http://www.shop.example:81"] })).await;
    let mut ann = Browser::default();
    let uri = "/gr%C3%BCn/a+b?x=1&y=%26%2B";
    assert_eq!(ann.open(node, Method::GET, uri).await.1, uri);
    for target in
        ["https://other.example", "//other.example", "@other.example", ".other.example", "/%0d%0aa:b"]
    {
        assert_eq!(ann.open(node, Method::GET, &format!("/_flashsale/wait?to={target}")).await.0.status, 204);
    }
    for (host, origin) in [("www.shop.example:81", "http://www.shop.example:81"), ("other.example", ORIGIN)] {
        let check = node.get(&format!("{GATE}/check?status=401")).header("X-Forwarded-Uri", "/a");
        let response = check.header("X-Forwarded-Host", host).await;
        assert_eq!((response.status, response.header("flashsale-status")), (401, Some("307")));
        assert_eq!(response.header("location"), Some(&*format!("{origin}/_flashsale/wait?to=%2Fa")));
    }
    node.get(&format!("{GATE}/check")).await.assert_invalid_request(&["X-Forwarded-Uri"]);
}

#[tokio::test(start_paused = true)]
async fn form_stays_a_post_or_is_reported_as_unsent() {
    let node = &gate(json!({})).await;
    assert_eq!(Browser::default().open(node, Method::POST, "/cart").await.0.status, 204);
    let (page, _) = Browser::default().open(node, Method::POST, "/cart").await;
    assert!(page.status == 429 && page.text().contains("unsent_form&quot;:true"), "{}", page.text());
    assert_eq!(Browser::default().open(node, Method::PUT, "/cart").await.0.status, 429);
}

#[tokio::test(start_paused = true)]
async fn client_without_cookies_writes_nothing() {
    let node = &gate(json!({})).await;
    let before = state_hashes(node);
    let mut crawler = Browser { drops_cookies: true, ..Browser::default() };
    assert_eq!(crawler.open(node, Method::GET, "/").await.0.status, 429);
    let join = crawler.request(node, &Method::POST, "/_flashsale/place").await;
    assert_eq!(join.assert_problem(403, "forbidden")["reason"], "no_cookie");
    sync(node).await;
    assert_eq!(state_hashes(node), before);
}

#[tokio::test(start_paused = true)]
async fn pass_has_a_rate_limit_and_ends_with_its_gate() {
    let node = &gate(json!({ "requests_per_minute": 2 })).await;
    let mut ann = Browser::arrive(node, 204).await;
    assert_eq!([ann.clone().check(node, "/").await, ann.check(node, "/").await], [204, 429]);
    tokio::time::advance(Duration::from_secs(30)).await;
    assert_eq!(ann.check(node, "/").await, 204);

    put(node, json!({ "opens_at": "2099-01-01T00:00:00Z" })).await.assert_problem_detail(
        409,
        "buyers_waiting",
        &["pause the gate"],
    );
    node.delete(GATE).bearer_token(ADMIN_TOKEN).await.assert_status(200);
    assert_eq!(Browser::default().check(node, "/").await, 204);
    assert_eq!(node.get("/v1/gates").bearer_token(ADMIN_TOKEN).await.json()["data"], json!([]));
    put(node, json!({})).await.assert_status(200);
    assert_eq!(ann.check(node, "/").await, 302);
}

#[tokio::test(start_paused = true)]
async fn code_skips_the_queue_without_a_slot() {
    let node = &gate(json!({ "paused": true })).await;
    let set = "/v1/groups/shop/code-sets/crew";
    node.put(set).bearer_token(ADMIN_TOKEN).json(&json!({ "skips_queue": true })).await.assert_status(200);
    let add = node.post(&format!("{set}/codes")).bearer_token(ADMIN_TOKEN).idempotency_key("k");
    add.json(&json!({ "codes": ["CREW-1"] })).await.assert_status(200);
    let mut ann = Browser::arrive(node, 200).await;
    ann.join(node, json!({ "access_code": "crew 2" })).await.assert_problem(403, "access_code_refused");
    ann.join(node, json!({ "access_code": "crew 1" })).await.assert_status(200);
    let status = status(node).await;
    assert!(
        status["active"] == 0 && status["active_by_code"] == 1 && status["admitted_total"] == 0,
        "{status}"
    );
    assert_eq!(ann.check(node, "/").await, 204);
}

#[tokio::test(start_paused = true)]
async fn slots_follow_the_stock_within_its_quota() {
    let node = &service_auth_gateway().with_phone_product().await;
    let quota = json!({ "capacity": 1, "products": ["phone"] });
    node.put("/v1/groups/phone/quotas/q").bearer_token(ADMIN_TOKEN).json(&quota).await.assert_status(200);
    put(node, json!({ "max_active": 9, "group": "phone" })).await.assert_status(200);
    sync(node).await;
    Browser::arrive(node, 204).await;
    Browser::arrive(node, 204).await;
    let mut cat = Browser::arrive(node, 200).await;
    cat.join(node, json!({})).await.assert_status(200);
    let hold = node.reserve("phone", "ann").await;
    sync(node).await;
    assert_eq!(cat.place(node).await["state"], "waiting_for_stock");
    node.confirm_payment(&hold, 99_900, "usd").await.assert_status(200);
    sync(node).await;
    assert_eq!(cat.place(node).await["state"], "sold_out");
}

#[tokio::test(start_paused = true)]
async fn outage_keeps_passes_and_opens_only_a_running_gate_that_fails_open() {
    for (fails_open, is_paused, newcomer) in [(false, false, 200), (true, false, 204), (true, true, 200)] {
        let node = &gate(json!({})).await;
        let mut ann = Browser::arrive(node, 204).await;
        put(node, json!({ "fail_open": fails_open, "paused": is_paused })).await.assert_status(200);
        Browser::arrive(node, 200).await;
        // The node's copy ages as it does without a quorum.
        tokio::time::advance(Duration::from_secs(11)).await;
        assert_eq!(ann.check(node, "/").await, 204);
        Browser::arrive(node, newcomer).await;
        sync(node).await;
        let status = status(node).await;
        assert!(
            status["admitted_total"] == 1 && status["failed_open_total"] == u8::from(newcomer == 204),
            "{status}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn node_without_a_quorum_issues_passes_at_its_rate() {
    let node = &gate(json!({ "fail_open": true, "fail_open_per_minute": 60 })).await;
    tokio::time::advance(Duration::from_secs(11)).await;

    // One address gets half of a burst of ten seconds.
    for _ in 0..5 {
        Browser::arrive(node, 204).await;
    }
    let mut ann = Browser::arrive(node, 200).await;
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(ann.place(node).await["status"], "admitted");

    sync(node).await;
    assert_eq!(status(node).await["failed_open_total"], 6);
}

#[tokio::test(start_paused = true)]
async fn rate_lets_a_few_visitors_in_at_once() {
    let node = &gate(json!({ "max_active": 500, "admit_per_minute": 250 })).await;
    for _ in 0..10 {
        Browser::arrive(node, 204).await;
    }
    Browser::arrive(node, 200).await;
}

#[tokio::test(start_paused = true)]
async fn pass_from_failing_open_acts_on_the_turn_that_comes_later() {
    let node = &gate(json!({ "fail_open": true })).await;
    Browser::arrive(node, 204).await;
    let mut bob = Browser::arrive(node, 200).await;
    bob.join(node, json!({})).await.assert_status(200);
    tokio::time::advance(Duration::from_secs(11)).await;
    assert_eq!(bob.place(node).await["status"], "admitted");
    assert_eq!(
        put(node, json!({ "max_active": 2, "exit": ["/thanks"] })).await.json()["status"]["active"],
        2
    );
    assert_eq!(bob.check(node, "/thanks").await, 204);
    sync(node).await;
    node.backend.advance_secs(5);
    assert_eq!(status(node).await["active"], 1);
}

#[tokio::test]
async fn invalid_setting_is_named() {
    let node = &gate(json!({})).await;
    for (field, value) in [
        ("origins", json!([])),
        ("origins", json!(["shop.example"])),
        ("origins", json!(["https://shop.example/de"])),
        ("origins", json!(["https://*.example"])),
        ("origins", json!(["https://a;b"])),
        ("max_active", json!(0)),
        ("max_active", json!(50_001)),
        ("admit_per_minute", json!(0)),
        ("opens_at", json!("soon")),
        ("protect", json!(["cart"])),
        ("bypass", json!(["/a/../b"])),
        ("bypass", json!(["/"])),
        ("exit", json!(vec!["/a"; 51])),
        ("idle_seconds", json!(9)),
        ("requests_per_minute", json!(0)),
        ("group", json!("unknown")),
        ("fail_open", json!("yes")),
        ("waiting_starts_at", json!("soon")),
        ("bypass_networks", json!(["office"])),
        ("block_networks", json!(["10.0.0.0/33"])),
        ("bypass_secret", json!("short")),
        ("keep_place_seconds", json!(9)),
        ("challenge_percent", json!(101)),
        ("max_per_address", json!(0)),
        ("silence_grace_seconds", json!(601)),
        ("max_missed_turns", json!(0)),
        ("count_absent", json!("yes")),
        ("well_known_requests_per_minute", json!(0)),
        ("fail_open_per_minute", json!(0)),
    ] {
        put(node, json!({ field: value })).await.assert_invalid_request(&[&format!("`{field}")]);
    }
    let retrieved = node.get(GATE).bearer_token(ADMIN_TOKEN).await.json();
    put(node, retrieved.clone()).await.assert_status(200);
    put(node, retrieved).await.assert_problem(412, "precondition_failed");
}

#[tokio::test]
async fn omitted_option_is_kept_until_the_gate_is_deleted() {
    let options = json!({
        "site_name": "Shop", "waiting_starts_at": "2098-01-01T00:00:00.000Z", "guest_requests_per_minute": 0,
        "bypass_networks": ["192.0.2.0/24"], "block_networks": ["2001:db8::/48"], "keep_place_seconds": null,
        "challenge_percent": 50, "max_per_address": 3, "cookie_domain": "shop.example",
        "silence_grace_seconds": 60, "max_missed_turns": 2, "count_absent": true,
        "well_known_requests_per_minute": 7, "fail_open_per_minute": 8,
    });
    let node = &gate(options.clone()).await;
    let restarted = put(node, json!({ "opens_at": "2099-01-01T00:00:00Z" })).await.assert_status(200);
    for (name, value) in options.as_object().expect("an object") {
        assert_eq!(restarted[name], *value, "{name}");
    }

    node.delete(GATE).bearer_token(ADMIN_TOKEN).await.assert_status(200);
    let new = put(node, json!({})).await.assert_status(200);
    assert!(new["keep_place_seconds"] == 3_600 && new["site_name"].is_null(), "{new}");
}
