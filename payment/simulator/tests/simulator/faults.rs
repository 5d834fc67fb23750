//! Tests what a client of the payment simulator sees when faults are injected.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::TestClient;
use crate::fixture::{
    INTENT_PARAMS, SimulatorFixture, authorize, authorize_and_capture, create_intent, intent_status,
};

async fn capture(client: &TestClient, id: &str) -> Result<u16, ()> {
    let response = client
        .with_idempotency_key(&format!("capture-{id}"))
        .try_post(&format!("/v1/payment_intents/{id}/capture"), &[])
        .await;
    response.map(|response| response.status).map_err(|_| ())
}

/// Captures twice with one idempotency key. Returns each result, followed by the intent's status after it.
async fn capture_twice(fault: &str) -> (Result<u16, ()>, String, Result<u16, ()>, String) {
    let fixture =
        SimulatorFixture::with_faults(&format!("[[fault]]\nstep = 'capture'\ntimes = 1\n{fault}")).await;
    let client = fixture.client();
    let id = authorize(&client, "pm_card_visa").await.assert_status(200).id();
    let first = capture(&client, &id).await;
    let status_after_first = intent_status(&client, &id).await;
    let second = capture(&client, &id).await;
    let status_after_second = intent_status(&client, &id).await;
    assert_eq!(fixture.simulator.fault_counts(), [1], "{fault}");
    (first, status_after_first, second, status_after_second)
}

#[tokio::test]
async fn faults_apply_before_or_after_execution() {
    let (authorized, captured) = ("requires_capture", "succeeded");
    for (fault, first, status_after_first, second, status_after_second) in [
        ("kind = 'reset_before'", Err(()), authorized, Ok(200), captured),
        ("kind = 'reset_after'", Err(()), captured, Ok(200), captured),
        ("kind = 'stall_before'\nmilliseconds = 20", Err(()), authorized, Ok(200), captured),
        ("kind = 'stall_after'\nmilliseconds = 20", Err(()), captured, Ok(200), captured),
        ("kind = 'conflict'", Ok(409), authorized, Ok(200), captured),
        ("kind = 'rate_limit'", Ok(429), authorized, Ok(200), captured),
        ("kind = 'lock_timeout'", Ok(429), authorized, Ok(200), captured),
        // The 500 is stored under the idempotency key, so a retry with that key can never capture this
        // intent.
        ("kind = 'error_before'", Ok(500), authorized, Ok(500), authorized),
        ("kind = 'error_late'\nseconds = 1", Ok(500), authorized, Ok(500), authorized),
        ("kind = 'error_after'", Ok(500), captured, Ok(500), captured),
    ] {
        let actual = capture_twice(fault).await;
        assert_eq!(
            actual,
            (first, status_after_first.to_owned(), second, status_after_second.to_owned()),
            "{fault}"
        );
    }
}

#[tokio::test]
async fn reset_fault_sends_rst_without_fin() {
    let fixture = SimulatorFixture::with_faults("[[fault]]\nkind = 'reset_before'").await;
    let mut stream = TcpStream::connect(fixture.simulator.address).await.expect("connect to simulator");
    let request = b"GET /v1/events HTTP/1.1\r\nauthorization: Bearer sk_test_flashsale_0001\r\n\r\n";
    stream.write_all(request).await.expect("send request");
    assert_eq!(stream.read_u8().await.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
}

#[tokio::test]
async fn delay_faults_delay_the_response() {
    for kind in ["delay_before", "delay_after"] {
        let fixture =
            SimulatorFixture::with_faults(&format!("[[fault]]\nkind = '{kind}'\nmilliseconds = 100")).await;
        let started_at = Instant::now();
        fixture.client().post_ok("/v1/payment_intents", INTENT_PARAMS).await;
        assert!(started_at.elapsed() >= Duration::from_millis(100), "{kind}");
    }
}

#[tokio::test]
async fn faults_set_retry_headers() {
    let script = "
        [[fault]]
        kind = 'lock_timeout'
        nth = 1
        [[fault]]
        kind = 'rate_limit'
        reason = 'endpoint-concurrency'
        nth = 1
        [[fault]]
        kind = 'error_before'
        nth = 1
        [[fault]]
        kind = 'error_before'
        should_retry = 'absent'
        nth = 1
    ";
    let fixture = SimulatorFixture::with_faults(script).await;
    let client = fixture.client();
    let lock_timeout = client.get("/v1/events").await.assert_error(429, "lock_timeout");
    assert_eq!(lock_timeout.header("stripe-should-retry"), Some("true"));
    assert_eq!(lock_timeout.header("stripe-rate-limited-reason"), None);
    let limited = client.get("/v1/events").await.assert_error(429, "rate_limit");
    assert_eq!(limited.header("stripe-rate-limited-reason"), Some("endpoint-concurrency"));
    let error = client.get("/v1/events").await.assert_status(500);
    assert_eq!(
        (error.str_at("/error/type"), error.header("stripe-should-retry")),
        ("api_error", Some("false"))
    );
    assert_eq!(client.get("/v1/events").await.assert_status(500).header("stripe-should-retry"), None);
    client.get_ok("/v1/events").await;
}

#[tokio::test]
async fn refused_request_is_not_stored_under_its_idempotency_key() {
    let script = "[[fault]]\nkind = 'refuse'\nnth = 1\n[[fault]]\nkind = 'refuse'\ncode = 'amount_too_small'\nparam = 'amount'\nnth = 1";
    let fixture = SimulatorFixture::with_faults(script).await;
    let client = fixture.client().with_idempotency_key("one");
    let refused = client.post("/v1/payment_intents", INTENT_PARAMS).await.assert_status(400);
    assert!(refused.body["error"].get("code").is_none(), "{}", refused.text);
    let refused =
        client.post("/v1/payment_intents", INTENT_PARAMS).await.assert_error(400, "amount_too_small");
    assert_eq!(refused.str_at("/error/param"), "amount");
    client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_eq!(fixture.simulator.audit().accounts[0].intents.len(), 1);
}

#[tokio::test]
async fn intents_decline_and_expire_as_scripted() {
    let script = "
        [[fault]]
        kind = 'decline'
        decline_code = 'lost_card'
        every_order = 2
        times_per_order = 1
        [[fault]]
        kind = 'hold_ends'
        seconds = 30
        order = 3
    ";
    let fixture = SimulatorFixture::with_faults(script).await;
    let client = fixture.client();
    let mut ids = Vec::new();
    for declined in [false, true, false, true] {
        let response =
            authorize(&client, "pm_card_visa").await.assert_status(if declined { 402 } else { 200 });
        let id = response.str_at(if declined { "/error/payment_intent/id" } else { "/id" }).to_owned();
        if declined {
            assert_eq!(response.str_at("/error/decline_code"), "lost_card");
            let retry = [("payment_method", "pm_card_visa")];
            client.post_ok(&format!("/v1/payment_intents/{id}/confirm"), &retry).await;
        }
        ids.push(id);
    }
    fixture.advance_secs(30);
    assert_eq!(intent_status(&client, &ids[2]).await, "canceled");
    assert_eq!(intent_status(&client, &ids[0]).await, "requires_capture");
}

#[tokio::test]
async fn concurrently_created_intents_get_their_own_faults() {
    let script = "
        [[fault]]
        kind = 'delay_before'
        step = 'create'
        order = 1
        milliseconds = 500
        [[fault]]
        kind = 'refuse'
        step = 'create'
        order = 2
        times = 1
        [[fault]]
        kind = 'reset_after'
        step = 'create'
        order = 3
        times = 2
    ";
    let fixture = SimulatorFixture::with_faults(script).await;
    let client = fixture.client();
    let delayed_create =
        tokio::spawn(async move { create_intent(&client, &[]).await.assert_status(200).id() });
    let first_fault_fired = async {
        while fixture.simulator.fault_counts() != [1, 0, 0] {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), first_fault_fired)
        .await
        .expect("fault for order 1 did not fire");
    fixture.client().post("/v1/payment_intents", INTENT_PARAMS).await.assert_status(400);
    fixture.client().post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    // In the script, `order = 3` selects the third intent. A retry after a lost response still matches that
    // fault, and does not create a fourth intent.
    let keyed_client = fixture.client().with_idempotency_key("third");
    for response in ["first", "replayed"] {
        let result = keyed_client.try_post("/v1/payment_intents", INTENT_PARAMS).await;
        assert!(result.is_err(), "{response} response should be lost");
    }
    assert_eq!(fixture.simulator.fault_counts(), [1, 1, 2]);
    let first_intent_id = delayed_create.await.expect("delayed request panicked");
    let intents = fixture.simulator.audit().accounts.remove(0).intents;
    let mut numbered_intent_ids: Vec<_> =
        intents.into_iter().map(|intent| (intent.order, intent.id)).collect();
    numbered_intent_ids.sort_unstable();
    assert_eq!(numbered_intent_ids.iter().map(|(order, _)| *order).collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!(numbered_intent_ids[0].1, first_intent_id);
}

/// Returns which of 50 payments are declined with this seed.
async fn declines_for_seed(seed: u64) -> Vec<bool> {
    let fixture = SimulatorFixture::with_faults(&format!(
        "seed = {seed}\n[[fault]]\nkind = 'decline'\nprobability = 0.3"
    ))
    .await;
    let client = fixture.client();
    let mut declined = Vec::new();
    for _ in 0..50 {
        declined.push(authorize(&client, "pm_card_visa").await.status == 402);
    }
    declined
}

#[tokio::test]
async fn seed_determines_faults() {
    let first = declines_for_seed(7).await;
    assert_eq!(first, declines_for_seed(7).await);
    assert_ne!(first, declines_for_seed(8).await);
    let count = first.iter().filter(|declined| **declined).count();
    assert!((5..=25).contains(&count), "{count}");
}

#[tokio::test]
async fn request_completes_after_client_disconnects() {
    let fixture = SimulatorFixture::with_faults(
        "[[fault]]\nkind = 'delay_before'\nmilliseconds = 200\nstep = 'create'",
    )
    .await;
    let client = fixture.client();
    let request = client.post("/v1/payment_intents", INTENT_PARAMS);
    assert!(tokio::time::timeout(Duration::from_millis(50), request).await.is_err());
    let deadline = Instant::now() + Duration::from_secs(20);
    while fixture.simulator.audit().accounts[0].intents.is_empty() {
        assert!(Instant::now() < deadline, "intent was never created");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn late_refund_is_paid_beside_one_under_a_new_key_even_after_a_restart() {
    let fixture =
        SimulatorFixture::with_faults("[[fault]]\nkind = 'error_late'\nstep = 'refund'\nseconds = 60").await;
    let id = authorize_and_capture(&fixture.client(), "pm_card_visa").await;
    let refund = [("payment_intent", id.as_str()), ("amount", "500"), ("metadata[refund]", "r1")];
    fixture.client().with_idempotency_key("first").post("/v1/refunds", &refund).await.assert_status(500);

    let fixture = fixture.restart().await;
    let count = || fixture.simulator.audit().accounts[0].intents[0].refund_counts["r1"];
    fixture.client().with_idempotency_key("second").post_ok("/v1/refunds", &refund).await;
    fixture.advance_secs(59);
    assert_eq!(count(), 1);
    fixture.advance_secs(1);
    assert_eq!(count(), 2);
    fixture.client().with_idempotency_key("first").post("/v1/refunds", &refund).await.assert_status(500);

    let fixture = fixture.restart().await;
    assert_eq!(fixture.simulator.audit().accounts[0].totals.refunded, 1_000);
}

#[tokio::test]
async fn control_routes_set_a_fault_and_execute_its_late_request_once() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    client
        .post("/_simulator/faults", &[("script", "[[fault]]\nkind = 'error_late'")])
        .await
        .assert_status(400);
    client.post_ok("/_simulator/faults", &[("script", "[[fault]]\nkind = 'error_late'\nseconds = 60")]).await;
    create_intent(&client, &[]).await.assert_status(500);
    assert_eq!(client.get_ok("/_simulator/audit").await.int_at("/totals/late_requests"), 1);

    assert_eq!(client.post_ok("/_simulator/late_requests/execute", &[]).await.int_at("/executed"), 1);
    fixture.advance_secs(60);
    let totals = &fixture.simulator.audit().accounts[0].totals;
    assert_eq!((totals.intents, totals.late_requests), (1, 0));
}
