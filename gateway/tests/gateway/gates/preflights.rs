//! Tests `OPTIONS`, which passes only if a `GET` would, and the node's own answer to a CORS preflight.

use super::*;

const APP: &str = "https://app.example";
const SECRET: &str = "0123456789abcdef";
const CHECKOUT: &str = "/?rest_route=/shop/v1/checkout&_method=POST";
const PREFLIGHT: &[(&str, &str)] = &[
    ("Accept", "*/*"),
    ("Sec-Fetch-Mode", "cors"),
    ("Origin", APP),
    ("Access-Control-Request-Method", "PUT"),
    ("Access-Control-Request-Headers", "content-type,x-cart"),
];
const CRAWLER: &[(&str, &str)] = &[("Accept", "text/html,*/*")];
/// The queries of the proxy configurations of 0.4.0 and 0.5.0.
const RELEASED_QUERIES: [&str; 4] = ["", "status=401", "headers=forwarded", "status=401&headers=forwarded"];
const QUERY: &str = "headers=forwarded&preflight=418";

async fn gate_with_app(mut settings: Value) -> GatewayFixture {
    settings["origins"] = json!([ORIGIN, APP]);
    gate(settings).await
}

fn check(node: &GatewayFixture, query: &str, method: &str, uri: &str) -> TestRequest {
    node.get(&format!("{GATE}/check?{query}"))
        .header("X-Forwarded-Method", method)
        .header("X-Forwarded-Uri", uri)
}

async fn send_preflight(node: &GatewayFixture, query: &str) -> TestResponse {
    Browser::with(PREFLIGHT).send(check(node, query, "OPTIONS", CHECKOUT)).await
}

/// Returns the status that the client gets, or 204 if the request reaches the site.
fn outcome(response: &TestResponse) -> u16 {
    response.header("flashsale-status").map_or(response.status, |status| status.parse().expect("a status"))
}

#[tokio::test(start_paused = true)]
async fn no_method_or_header_passes_a_closed_gate() {
    let overriding = [("X-HTTP-Method-Override", "OPTIONS"), ("Access-Control-Request-Method", "POST")];
    for settings in [json!({}), json!({ "paused": true }), json!({ "opens_at": "2099-01-01T00:00:00Z" })] {
        let node = &gate_with_app(settings).await;
        // This fills the gate that is open.
        Browser::default().open(node, Method::GET, "/").await;
        sync(node).await;

        for query in RELEASED_QUERIES.into_iter().chain([QUERY]) {
            for method in ["OPTIONS", "options", "HEAD", "POST", "TRACE", "PROPFIND"] {
                for headers in [&[][..], &overriding[..], PREFLIGHT] {
                    let response = Browser::with(headers).send(check(node, query, method, CHECKOUT)).await;
                    assert!(response.status >= 300, "{method} with {headers:?} passed ?{query}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn options_passes_exactly_when_get_does() {
    let states = [json!({}), json!({ "paused": true }), json!({ "guest_requests_per_minute": null })];
    for state in states {
        let mut settings = json!({ "max_active": 2, "bypass": ["/free"], "bypass_secret": SECRET });
        let node = &gate_with_app(settings.clone()).await;
        let holder = Browser::arrive(node, 204).await;
        let mut newcomer = Browser::default();
        newcomer.request(node, &Method::GET, "/_flashsale/wait").await;
        settings.as_object_mut().expect("an object").extend(state.as_object().expect("an object").clone());
        put(node, settings).await.assert_status(200);
        sync(node).await;

        let clients = [
            holder,
            Browser { cookie: newcomer.cookie, ..Browser::with(&[("Accept", "application/json")]) },
            Browser::with(PREFLIGHT),
            Browser::with(&[("Sec-Fetch-Mode", "navigate"), ("Access-Control-Request-Method", "PUT")]),
            Browser::with(&[("Flashsale-Bypass", SECRET)]),
        ];
        for mut client in clients {
            for uri in [CHECKOUT, "/free", "/.well-known/openid-configuration", "/robots.txt?_method=POST"] {
                let get = client.send(check(node, QUERY, "GET", uri)).await;
                let options = client.send(check(node, QUERY, "OPTIONS", uri)).await;
                assert_eq!(options.status == 204, get.status == 204, "{state} {uri} {:?}", client.headers);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn preflights_reach_the_site_only_at_the_rate_of_guests_and_are_all_answered() {
    let node = &gate_with_app(json!({ "guest_requests_per_minute": 60 })).await;
    let before = state_hashes(node);

    let mut statuses = Vec::new();
    for _ in 0..500 {
        statuses.push(send_preflight(node, QUERY).await.status);
    }

    let count = |status| statuses.iter().filter(|&&it| it == status).count();
    assert_eq!((count(204), count(418)), (5, 495));
    assert_eq!(state_hashes(node), before);
}

/// Sends a request from each of `hosts` in 192.0.2.0/24, and returns how many reach the site.
async fn passed_count(
    node: &GatewayFixture,
    (query, method): (&str, &str),
    headers: &[(&'static str, &'static str)],
    hosts: impl IntoIterator<Item = u8>,
) -> usize {
    let mut count = 0;
    for host in hosts {
        let request = check(node, query, method, "/").header("X-Forwarded-For", &format!("192.0.2.{host}"));
        count += usize::from(Browser::with(headers).send(request).await.status == 204);
    }
    count
}

#[tokio::test(start_paused = true)]
async fn preflights_have_their_own_bound_and_take_nothing_from_guests() {
    for query in RELEASED_QUERIES.into_iter().chain([QUERY]) {
        // The second is what a cheat sends, or what is left of a preflight behind a proxy that drops headers.
        for headers in [PREFLIGHT, &PREFLIGHT[..1]] {
            let node = &gate_with_app(json!({ "guest_requests_per_minute": 600 })).await;

            let preflights = passed_count(node, (query, "OPTIONS"), headers, (0..100).chain(0..100)).await;
            let crawlers = passed_count(node, (query, "GET"), CRAWLER, 100..120).await;
            assert_eq!((preflights, crawlers), (100, 20), "?{query} with {headers:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn preflight_does_not_pass_once_guests_have_used_their_rate() {
    let node = &gate_with_app(json!({ "guest_requests_per_minute": 60 })).await;
    let preflights = async |hosts| passed_count(node, (QUERY, "OPTIONS"), PREFLIGHT, hosts).await;

    assert_eq!(passed_count(node, (QUERY, "GET"), CRAWLER, [1; 20]).await, 5);
    assert_eq!(preflights(1..2).await, 0, "the address has used its half");

    assert_eq!(passed_count(node, (QUERY, "GET"), CRAWLER, 2..50).await, 5);
    assert_eq!(preflights(50..100).await, 0, "the guests have used the whole rate");

    tokio::time::advance(Duration::from_secs(1)).await;
    sync(node).await;
    assert_eq!(preflights(50..100).await, 10);
}

#[tokio::test(start_paused = true)]
async fn node_answers_a_preflight_only_to_a_proxy_that_can_relay_it() {
    let node = &gate_with_app(json!({ "paused": true })).await;
    for (query, status) in [(QUERY, 418), ("status=401&headers=forwarded&preflight=418", 401)] {
        let answer = send_preflight(node, query).await;
        assert_eq!((answer.status, outcome(&answer), answer.text()), (status, 418, ""));
        for (name, value) in [
            ("access-control-allow-origin", APP),
            ("access-control-allow-credentials", "true"),
            ("access-control-allow-methods", "PUT"),
            ("access-control-allow-headers", "content-type,x-cart"),
            ("cache-control", "no-store"),
        ] {
            assert_eq!(answer.header(name), Some(value), "{name}");
        }
    }

    for query in RELEASED_QUERIES {
        assert_eq!(outcome(&send_preflight(node, query).await), 429, "{query}");
    }
}

#[tokio::test(start_paused = true)]
async fn node_answers_only_a_bounded_preflight_from_an_origin_of_the_gate() {
    let node = &gate_with_app(json!({ "paused": true })).await;
    let ask = |method, origin| check(node, QUERY, method, "/").header("Origin", origin);
    let preflight = |origin| ask("OPTIONS", origin).header("Access-Control-Request-Method", "PUT");
    assert_eq!(preflight(APP).await.status, 418);

    let long = "a".repeat(5_000);
    for request in [
        preflight("https://other.example"),
        preflight("https://app.example.other.example"),
        preflight("http://app.example"),
        preflight("null"),
        preflight(APP).header("Access-Control-Request-Headers", &long),
        ask("OPTIONS", APP).header("Access-Control-Request-Method", &long),
        ask("OPTIONS", APP),
        ask("PUT", APP).header("Access-Control-Request-Method", "PUT"),
    ] {
        let refusal = request.await;
        assert_eq!((refusal.status, refusal.header("access-control-allow-methods")), (429, None));
    }
}

/// Traefik's configuration relies on this to fetch the answer's headers.
#[tokio::test(start_paused = true)]
async fn preflight_that_counts_as_a_browser_is_answered_even_while_there_is_room() {
    let node = &gate_with_app(json!({ "protect": ["/cart"] })).await;
    let mut traefik = Browser::with(&[
        ("Sec-Fetch-Mode", "navigate"),
        ("Origin", APP),
        ("Access-Control-Request-Method", "PUT"),
    ]);
    assert_eq!(traefik.send(check(node, "preflight=418", "OPTIONS", "//")).await.status, 418);
}
