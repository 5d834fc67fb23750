//! Stress test of the Stripe simulator. Any request, including a retry, may be reset or stalled, and clients
//! time out early. A client that keeps retrying with the same idempotency key must get a response, and each
//! operation must execute exactly once.

use std::sync::Arc;
use std::time::{Duration, Instant};

use simulator::{IntentStatus, RunningSimulator};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::client::TestClient;
use crate::fixture::{INTENT_PARAMS, SimulatorFixture};

const PAYMENT_COUNT: usize = 240;
const CONCURRENCY: usize = 80;
/// Timeout for one request. It is shorter than an injected stall, so that the client disconnects while the
/// simulator is still handling its request.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(60);
/// Time limit for all retries of one request. It is far longer than any likely sequence of faults.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

const FAULT_SCRIPT: &str = r#"
    seed = 7
    [[fault]]
    kind = "reset_before"
    probability = 0.15
    [[fault]]
    kind = "reset_after"
    probability = 0.15
    [[fault]]
    kind = "stall_before"
    milliseconds = 150
    probability = 0.1
    [[fault]]
    kind = "stall_after"
    milliseconds = 150
    probability = 0.1
    [[fault]]
    kind = "delay_after"
    milliseconds = 150
    probability = 0.1
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retries_under_faults_execute_exactly_once() {
    let fixture = SimulatorFixture::with_faults(FAULT_SCRIPT).await;
    let client = fixture.client().with_keep_alive();
    let (permits, mut payments) = (Arc::new(Semaphore::new(CONCURRENCY)), JoinSet::new());
    for number in 0..PAYMENT_COUNT {
        let permit = Arc::clone(&permits).acquire_owned().await.expect("semaphore is never closed");
        let client = client.clone();
        payments.spawn(async move {
            run_payment(&client, number).await;
            drop(permit);
        });
    }
    payments.join_all().await;
    assert!(fixture.simulator.fault_counts().iter().all(|fired| *fired > 50), "too few faults fired");
    assert_executed_once(&fixture.simulator);
}

/// Creates, confirms and captures one payment, retrying each call until it succeeds.
async fn run_payment(client: &TestClient, number: usize) {
    let form = [INTENT_PARAMS, &[("payment_method", "pm_card_visa")]].concat();
    let id = retry_until_done(client, &format!("create-{number}"), "/v1/payment_intents", &form).await;
    for step in ["confirm", "capture"] {
        let path = format!("/v1/payment_intents/{id}/{step}");
        retry_until_done(client, &format!("{step}-{number}"), &path, &[]).await;
    }
}

/// Retries a request with one idempotency key until it gets a response other than 409 (key in use). Returns
/// the intent id.
async fn retry_until_done(client: &TestClient, key: &str, path: &str, form: &[(&str, &str)]) -> String {
    let (client, started_at) = (client.with_idempotency_key(key), Instant::now());
    let mut failures = Vec::new();
    loop {
        match tokio::time::timeout(CLIENT_TIMEOUT, client.try_post(path, form)).await {
            Ok(Ok(response)) if response.status != 409 => {
                return response.assert_status(200).id();
            }
            Ok(Ok(response)) => failures.push(response.status.to_string()),
            Ok(Err(_)) => failures.push("reset".to_owned()),
            Err(_) => failures.push("timeout".to_owned()),
        }
        assert!(started_at.elapsed() < RETRY_TIMEOUT, "no definite response for {key}: {failures:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn assert_executed_once(simulator: &RunningSimulator) {
    let audit = simulator.audit();
    let account = &audit.accounts[0];
    assert_eq!((account.intents.len(), account.keys.len()), (PAYMENT_COUNT, 3 * PAYMENT_COUNT));
    for intent in &account.intents {
        let captured_amounts: Vec<i64> = intent.charges.iter().map(|charge| charge.amount_captured).collect();
        assert_eq!((intent.status, captured_amounts), (IntentStatus::Succeeded, vec![2_000]), "{intent:?}");
    }
}
