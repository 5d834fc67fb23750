//! Tests the clients that cannot wait on a page.

use super::*;

const CRAWLER: &[(&str, &str)] = &[("Accept", "text/html,*/*")];
const MONITOR: &[(&str, &str)] = &[("Accept", "*/*")];

async fn passed_count(node: &GatewayFixture, mut client: Browser, method: Method) -> usize {
    let mut count = 0;
    for _ in 0..200 {
        count += usize::from(client.request(node, &method, "/").await.status == 204);
    }
    count
}

#[tokio::test(start_paused = true)]
async fn guest_passes_only_while_a_newcomer_would() {
    for settings in [json!({}), json!({ "paused": true }), json!({ "opens_at": "2099-01-01T00:00:00Z" })] {
        let node = &gate(json!({})).await;
        let before = state_hashes(node);
        for headers in [CRAWLER, MONITOR] {
            assert_eq!(Browser::with(headers).check(node, "/").await, 204);
        }
        for header in [("Sec-Fetch-Mode", "navigate"), ("Upgrade-Insecure-Requests", "1")] {
            assert_eq!(Browser::with(&[CRAWLER[0], header]).check(node, "/").await, 302);
        }
        assert_eq!(state_hashes(node), before);

        put(node, settings).await.assert_status(200);
        Browser::default().open(node, Method::GET, "/").await;
        sync(node).await;
        for (headers, drops_cookies) in [(CRAWLER, true), (CRAWLER, false), (MONITOR, true)] {
            let mut client = Browser { drops_cookies, ..Browser::with(headers) };
            let (response, _) = client.open(node, Method::GET, "/").await;
            assert_eq!((response.status, response.header("retry-after")), (429, Some("5")));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn guests_share_a_rate_of_which_one_address_gets_half() {
    let node = &gate(json!({ "guest_requests_per_minute": 60 })).await;
    for _ in 0..2 {
        let mut counts = Vec::new();
        for address in ["192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"] {
            let guest = Browser::with(&[MONITOR[0], ("X-Forwarded-For", address)]);
            counts.push(passed_count(node, guest, Method::GET).await);
        }
        assert_eq!((counts[0], counts.iter().sum()), (5, 10));

        tokio::time::advance(Duration::from_secs(60)).await;
        sync(node).await;
    }
}

#[tokio::test(start_paused = true)]
async fn gate_without_guests_redirects_everyone_while_there_is_room() {
    let node = &gate(json!({ "guest_requests_per_minute": null })).await;
    let mut monitor = Browser { drops_cookies: true, ..Browser::with(MONITOR) };
    assert_eq!(monitor.open(node, Method::GET, "/").await.0.status, 200);
    let mut script = Browser::with(&[("Accept", "application/json")]);
    assert_eq!(script.open(node, Method::GET, "/").await.0.status, 204);
    assert_eq!(status(node).await["active"], 1);
}

#[tokio::test(start_paused = true)]
async fn well_known_files_pass_a_closed_gate() {
    let node = &gate(json!({ "paused": true, "protect": ["/", "/.well-known/shop"] })).await;
    let mut client = Browser::default();
    for uri in ["/robots.txt", "/.well-known/acme-challenge/a_b"] {
        assert_eq!(client.check(node, uri).await, 204);
        assert_eq!(client.request(node, &Method::POST, uri).await.status, 307);
    }
    for uri in ["/robots.txt?add=1", "/.well-known/x?add=1", "/.well-known/../cart", "/.well-known/shop"] {
        assert_eq!(client.check(node, uri).await, 302, "{uri}");
    }

    put(node, json!({ "bypass_well_known": false })).await.assert_status(200);
    assert_eq!(client.check(node, "/robots.txt").await, 302);
}

#[tokio::test(start_paused = true)]
async fn script_is_told_where_to_wait() {
    let app = "https://app.example";
    let node = &gate(json!({ "paused": true, "origins": [ORIGIN, app] })).await;
    for cookie in [String::new(), Browser::arrive(node, 200).await.cookie] {
        for (method, sender) in
            [(Method::GET, ORIGIN), (Method::POST, app), (Method::PUT, "https://other.example")]
        {
            let mut script = Browser::with(&[("Sec-Fetch-Mode", "cors"), ("Origin", sender)]);
            script.cookie.clone_from(&cookie);
            let (refusal, _) = script.open(node, method, "/api").await;
            assert_eq!(refusal.status, 429);
            assert_eq!(refusal.json()["waiting_url"], format!("{ORIGIN}/_flashsale/wait"));
            let allowed = Some(sender).filter(|it| !it.contains("other"));
            assert_eq!(refusal.header("access-control-allow-origin"), allowed);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn everyone_passes_until_the_waiting_starts() {
    let node = &gate(json!({})).await;
    Browser::arrive(node, 204).await;
    let start_in = |year| {
        let start = format!("{year}-01-01T00:00:00Z");
        put(node, json!({ "opens_at": "2099-01-01T00:00:00Z", "waiting_starts_at": start }))
    };

    start_in(2100).await.assert_invalid_request(&["`waiting_starts_at`"]);
    start_in(2098).await.assert_status(200);
    assert_eq!(Browser::default().check(node, "/").await, 204);
    start_in(2020).await.assert_status(200);
    Browser::arrive(node, 200).await;

    start_in(2098).await.assert_status(200);
    put(node, json!({ "opens_at": "2020-01-01T00:00:00Z" })).await.assert_status(200);
    assert_eq!(Browser::default().check(node, "/").await, 302, "an earlier opening takes the start with it");
}

#[tokio::test(start_paused = true)]
async fn well_known_files_have_their_own_rate() {
    let node = &gate(json!({ "guest_requests_per_minute": 12, "well_known_requests_per_minute": 60 })).await;
    assert_eq!(passed_count(node, Browser::with(MONITOR), Method::GET).await, 1);

    let mut statuses = Vec::new();
    for index in 0..6 {
        statuses.push(Browser::with(MONITOR).check(node, &format!("/.well-known/{index}")).await);
    }
    assert_eq!(statuses, [204, 204, 204, 204, 204, 429]);
}

#[tokio::test(start_paused = true)]
async fn stale_cookie_is_never_worse_than_none() {
    let node = &gate(json!({ "max_age_seconds": 10 })).await;
    let ended = Browser::arrive(node, 204).await.cookie;
    let without_pass = Browser::arrive(node, 200).await.cookie;
    node.backend.advance_secs(11);
    sync(node).await;

    let socket: &[_] = &[("Origin", ORIGIN), ("Sec-Fetch-Mode", "websocket")];
    for headers in [socket, CRAWLER, MONITOR] {
        for cookie in ["", &ended, &without_pass] {
            let mut client = Browser { cookie: cookie.to_owned(), ..Browser::with(headers) };
            assert_eq!(client.check(node, "/live").await, 204, "{headers:?} {cookie}");
        }
    }

    for cookie in [String::new(), without_pass, ended] {
        let mut image = Browser { cookie, ..Browser::with(&[("Sec-Fetch-Mode", "no-cors")]) };
        assert_eq!(image.open(node, Method::GET, "/a.png").await.0.status, 204);
    }
}

#[tokio::test(start_paused = true)]
async fn idle_buyer_who_shops_through_scripts_takes_their_pass_back() {
    let node = &gate(json!({ "idle_seconds": 10, "silence_grace_seconds": null })).await;
    let cookie = Browser::arrive(node, 204).await.cookie;

    // One long step would look like an outage, after which the gate waits for the nodes' reports.
    sync(node).await;
    for _ in 0..30 {
        node.backend.advance_secs(1);
    }
    sync(node).await;
    assert_eq!(status(node).await["active"], 0);

    let mut script = Browser { cookie, ..Browser::with(&[("Sec-Fetch-Mode", "cors")]) };
    assert_eq!(script.open(node, Method::POST, "/cart").await.0.status, 204);
    assert_eq!(status(node).await["active"], 1);
}

#[tokio::test(start_paused = true)]
async fn script_that_gets_no_new_pass_is_still_a_guest() {
    let node = &gate(json!({ "max_active": 10, "max_per_address": 1, "max_age_seconds": 10 })).await;
    let address = ("X-Forwarded-For", "192.0.2.1");
    let mut ann = Browser::with(&[address]);
    assert_eq!(ann.open(node, Method::GET, "/").await.0.status, 204);
    node.backend.advance_secs(11);
    sync(node).await;
    assert_eq!(Browser::with(&[address]).open(node, Method::GET, "/").await.0.status, 204);
    sync(node).await;

    ann.headers.push(("Sec-Fetch-Mode", "cors"));
    assert_eq!(ann.open(node, Method::GET, "/stock").await.0.status, 204);
    assert_eq!(status(node).await["active"], 1);
}
