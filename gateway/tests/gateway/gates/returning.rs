//! Tests visitors who come back: after an absence, after an idle time, or on another origin.

use super::*;

/// Lets time pass while `polling` visitors wait.
async fn pass_secs(node: &GatewayFixture, secs: u64, polling: &mut [&mut Browser]) {
    for _ in 0..secs {
        for visitor in &mut *polling {
            visitor.place(node).await;
        }
        sync(node).await;
        node.backend.advance_secs(1);
    }
}

async fn join_line(node: &GatewayFixture) -> Browser {
    let mut visitor = Browser::arrive(node, 200).await;
    visitor.join(node, json!({})).await.assert_status(200);
    visitor
}

#[tokio::test(start_paused = true)]
async fn absent_visitor_is_skipped_and_returns_to_the_front() {
    let node = &gate(json!({ "paused": true })).await;
    let mut ann = join_line(node).await;
    let mut bob = join_line(node).await;
    let mut cat = join_line(node).await;
    pass_secs(node, 20, &mut [&mut bob, &mut cat]).await;
    node.assert_metric(r#"flashsale_gate_visitors{gate="shop",status="absent"} 1"#).await;

    put(node, json!({})).await.assert_status(200);
    assert_eq!(bob.place(node).await["status"], "admitted");
    pass_secs(node, 20, &mut [&mut cat]).await;
    assert_eq!(bob.check(node, "/").await, 204, "the poll claimed the turn");
    assert_eq!(ann.place(node).await["ahead"], 0);
    assert_eq!(cat.place(node).await["ahead"], 1);

    node.assert_metric(r#"flashsale_gate_arrivals_total{gate="shop"} 3"#).await;
    node.assert_metric(r#"flashsale_gate_entries_total{gate="shop"} 1"#).await;
    let history = node.get(&format!("{GATE}/history")).bearer_token(ADMIN_TOKEN).await.assert_status(200);
    let samples = history["data"].as_array().expect("a list");
    assert!(samples[0]["waiting"] == 3 && samples[samples.len() - 1]["absent"] == 1, "{history}");
}

#[tokio::test(start_paused = true)]
async fn buyer_whose_pass_went_idle_gets_the_next_slot() {
    let node = &gate(json!({ "idle_seconds": 10 })).await;
    let mut ann = Browser::arrive(node, 204).await;
    let mut bob = join_line(node).await;
    let mut cat = join_line(node).await;
    pass_secs(node, 20, &mut [&mut bob, &mut cat]).await;
    assert_eq!(ann.open(node, Method::GET, "/paid").await.0.status, 200);

    put(node, json!({ "max_active": 2 })).await.assert_status(200);
    assert_eq!(ann.open(node, Method::GET, "/paid").await.0.status, 204);
    assert_eq!(cat.place(node).await["status"], "waiting");
}

#[tokio::test(start_paused = true)]
async fn one_turn_covers_all_origins() {
    let hosts = ["shop.example", "www.shop.example", "tickets.example"];
    for first in 0..hosts.len() {
        let node = &gate(json!({ "origins": hosts.map(|host| format!("https://{host}")) })).await;
        let mut jars = hosts.map(|host| Browser::with(&[("X-Forwarded-Host", host)]));
        let mut tickets = Vec::new();
        for host in hosts.iter().cycle().skip(first).take(hosts.len()) {
            let wanted = format!("https://{host}/cart?a=1");
            let mut url = wanted.clone();
            for redirect_count in 0.. {
                assert!(redirect_count < 6, "a redirect loop at {url}");
                let on_host =
                    |(index, host)| Some((index, url.strip_prefix(&format!("https://{host}"))?.to_owned()));
                let (index, uri) = hosts.iter().enumerate().find_map(on_host).expect("an origin");
                let response = jars[index].request(node, &Method::GET, &uri).await;
                tickets.extend(uri.contains("ticket=").then_some(uri));
                if response.status == 204 {
                    break;
                }
                url = response.header("location").expect("nobody waits").to_owned();
            }
            assert_eq!(url, wanted);
        }
        assert_eq!(status(node).await["admitted_total"], 1);

        let mut stranger = Browser::arrive(node, 200).await;
        assert_eq!(stranger.open(node, Method::GET, &tickets[0]).await.0.status, 200);
        for (to, expected) in
            [("tickets.example/a", "tickets.example/a"), ("tickets.example.org/a", "shop.example/")]
        {
            let response =
                jars[0].request(node, &Method::GET, &format!("/_flashsale/wait?to=https://{to}")).await;
            assert_eq!(response.header("location"), Some(&*format!("https://{expected}")));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn cookie_from_a_form_is_linked_once_its_pass_has_ended() {
    let node = &gate(json!({ "origins": ["https://main.example", ORIGIN], "max_age_seconds": 10 })).await;
    let mut ann = Browser::with(&[("X-Forwarded-Host", "shop.example")]);
    assert_eq!(ann.open(node, Method::POST, "/").await.0.status, 204);
    pass_secs(node, 11, &mut []).await;

    let detour = ann.request(node, &Method::GET, "/_flashsale/wait").await;
    assert!(detour.header("location").is_some_and(|url| url.starts_with("https://main.example/")));
    assert_eq!(ann.open(node, Method::GET, "/").await.0.status, 204, "a failed detour is not repeated");
}

#[tokio::test(start_paused = true)]
async fn idle_buyer_waits_at_the_front_only_within_their_maximum_age() {
    let node =
        &gate(json!({ "idle_seconds": 10, "max_age_seconds": 30, "silence_grace_seconds": null })).await;
    let mut ann = Browser::arrive(node, 204).await;
    put(node, json!({ "idle_seconds": 10, "max_age_seconds": 30, "paused": true })).await.assert_status(200);
    pass_secs(node, 20, &mut []).await;
    assert_eq!(ann.place(node).await["status"], "waiting");

    pass_secs(node, 11, &mut [&mut ann]).await;
    assert_eq!(ann.place(node).await["status"], "none");
}

#[tokio::test(start_paused = true)]
async fn buyer_of_the_last_unit_returns_to_a_sold_out_site() {
    let node = &service_auth_gateway().with_phone_product().await;
    let quota = json!({ "capacity": 1, "products": ["phone"] });
    node.put("/v1/groups/phone/quotas/q").bearer_token(ADMIN_TOKEN).json(&quota).await.assert_status(200);
    put(node, json!({ "group": "phone", "idle_seconds": 10, "silence_grace_seconds": null }))
        .await
        .assert_status(200);
    sync(node).await;
    let mut ann = Browser::arrive(node, 204).await;

    let hold = node.reserve("phone", "ann").await;
    node.confirm_payment(&hold, 99_900, "usd").await.assert_status(200);
    pass_secs(node, 20, &mut []).await;
    let mut bob = join_line(node).await;
    assert_eq!(ann.check(node, "/order").await, 302);

    assert_eq!(ann.open(node, Method::GET, "/order").await.0.status, 204);
    assert_eq!(bob.place(node).await["state"], "sold_out");
}

#[tokio::test(start_paused = true)]
async fn outage_of_the_proxy_costs_no_place_and_no_pass_within_the_grace() {
    for grace in [json!(60), Value::Null] {
        let node = &gate(json!({ "idle_seconds": 10, "silence_grace_seconds": grace })).await;
        let mut ann = Browser::arrive(node, 204).await;
        let mut bob = join_line(node).await;
        pass_secs(node, 35, &mut []).await;

        let mut newcomer = Browser::default();
        let results = [newcomer.open(node, Method::GET, "/").await.0.status, ann.check(node, "/").await];
        assert_eq!(results, if grace.is_null() { [204, 302] } else { [200, 204] });
        assert_eq!(status(node).await["absent"], u8::from(grace.is_null()));
        assert_eq!(bob.place(node).await["ahead"], 0);
    }
}

#[tokio::test(start_paused = true)]
async fn one_visitor_who_polls_shows_that_the_others_have_left() {
    let node = &gate(json!({ "paused": true, "silence_grace_seconds": 60 })).await;
    join_line(node).await;
    let mut bob = join_line(node).await;
    for _ in 0..5 {
        pass_secs(node, 1, &mut [&mut bob]).await;
        pass_secs(node, 2, &mut []).await;
    }
    assert_eq!(status(node).await["absent"], 1);
}

#[tokio::test(start_paused = true)]
async fn visitor_who_misses_too_many_turns_joins_again_at_the_back() {
    let node = &gate(json!({ "paused": true, "max_missed_turns": 1 })).await;
    let mut ann = join_line(node).await;
    let mut bob = join_line(node).await;
    let mut cat = join_line(node).await;
    put(node, json!({})).await.assert_status(200);
    pass_secs(node, 20, &mut [&mut bob, &mut cat]).await;

    assert_eq!(ann.place(node).await["status"], "none");
    assert_eq!(ann.join(node, json!({})).await.assert_status(200)["ahead"], 1);
}
