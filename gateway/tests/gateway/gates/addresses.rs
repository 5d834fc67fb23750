//! Tests what a gate does by a visitor's address, or by its secret.

use super::*;

fn from(address: &'static str) -> Browser {
    Browser::with(&[("X-Forwarded-For", address)])
}

#[tokio::test(start_paused = true)]
async fn networks_and_the_secret_bypass_a_closed_gate() {
    let secret = "0123456789abcdef";
    let networks = json!([" 192.0.2.9/24", "2001:db8::7", "10.0.0.2"]);
    let node = &gate(json!({ "paused": true, "bypass_networks": networks, "bypass_secret": secret })).await;
    for (header, status) in [
        (("X-Forwarded-For", "192.0.2.1"), 204),
        (("X-Forwarded-For", "2001:db8::7"), 204),
        (("X-Forwarded-For", "2001:db8::8"), 302),
        (("X-Forwarded-For", "192.0.2.1, 203.0.113.1"), 302),
        (("Flashsale-Bypass", secret), 204),
        (("Flashsale-Bypass", &secret[1..]), 302),
    ] {
        assert_eq!(Browser::with(&[header]).check(node, "/").await, status, "{header:?}");
    }

    let untrusted_proxy = node.get(&format!("{GATE}/check")).client_ip("10.0.0.2");
    assert_eq!(untrusted_proxy.header("X-Forwarded-Uri", "/").await.status, 307);
    assert!(!node.get(GATE).bearer_token(ADMIN_TOKEN).await.text().contains(secret));
    put(&service_auth_gateway(), json!({ "bypass_networks": networks }))
        .await
        .assert_invalid_request(&["trusted_proxies"]);
}

#[tokio::test(start_paused = true)]
async fn large_address_is_challenged_capped_evicted_and_blocked() {
    let node = &gate(json!({ "max_active": 60, "max_per_address": 7 })).await;
    let mut campus = vec![from("192.0.2.1"); 8];
    for (index, student) in campus.iter_mut().enumerate() {
        assert_eq!(student.open(node, Method::GET, "/").await.0.status, if index < 6 { 204 } else { 200 });
    }
    assert_eq!(campus[6].join(node, json!({})).await.assert_status(200)["status"], "admitted");
    assert_eq!(campus[7].join(node, json!({})).await.json()["code"], "queue_full");
    let mut ann = from("192.0.2.2");
    assert_eq!(ann.open(node, Method::GET, "/").await.0.status, 204);
    assert_eq!(
        status(node).await["largest_addresses"],
        json!([{ "address": "192.0.2.1", "active": 7, "waiting": 0 }])
    );

    let evict = |address| {
        node.post(&format!("{GATE}/evictions")).bearer_token(ADMIN_TOKEN).json(&json!({ "address": address }))
    };
    evict("192.0.2.0/24").await.assert_invalid_request(&["`address`"]);
    assert_eq!(evict("192.0.2.1").await.assert_status(200)["status"]["active"], 1);
    assert_eq!([campus[0].check(node, "/").await, ann.check(node, "/").await], [302, 204]);

    put(node, json!({ "block_networks": ["192.0.2.0/24"] })).await.assert_status(200);
    for uri in ["/", "/_flashsale/wait", "/_flashsale/place"] {
        assert_eq!(ann.check(node, uri).await, 403);
    }
}
