//! Sends the nodes forged webhook events about recent payments.
//!
//! Events with an invalid or stale signature must be rejected. Correctly signed but false events must change
//! nothing, because an event only prompts the node to query the provider.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cluster::{
    BackgroundTask, Cluster, LedgerIntent, NODE_IDS, PROVIDER_WEBHOOK_PATH, PaymentProviderSimulator,
    StopSignal, TestRng, http_client_builder,
};
use serde_json::json;

/// Delay between events. It is shorter than a payment, so that events arrive while payments are in progress.
const SEND_INTERVAL: Duration = Duration::from_millis(100);
const EVENT_TYPES: [&str; 5] = [
    "payment_intent.succeeded",
    "payment_intent.canceled",
    "payment_intent.amount_capturable_updated",
    "charge.captured",
    "charge.refunded",
];
/// Age of a stale signature. It exceeds the maximum age that the nodes accept.
const STALE_SIGNATURE_AGE: Duration = Duration::from_secs(600);

/// How the nodes responded to the forged events.
#[derive(Clone, Debug, Default)]
pub(crate) struct ForgeryResults {
    /// Number of invalid events that were correctly rejected.
    pub(crate) rejected_count: usize,
    /// Number of correctly signed events with made-up content that were accepted.
    pub(crate) accepted_count: usize,
    pub(crate) violations: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
enum Forgery {
    WrongSecret,
    /// Signed correctly, but too long ago.
    StaleSignature,
    /// Signed correctly, but not necessarily true of the intent's current state.
    FalseContent,
}

pub(crate) fn start_forging_webhooks(
    cluster: &Cluster,
    provider: Arc<PaymentProviderSimulator>,
) -> BackgroundTask<ForgeryResults> {
    let addresses = NODE_IDS.map(|node| cluster.ports.http_address(node));
    let rng = TestRng::new(cluster.seed, u64::MAX - 2);
    BackgroundTask::spawn(|stop| send_forged_events(addresses, provider, rng, stop))
}

async fn send_forged_events(
    addresses: [SocketAddr; 3],
    provider: Arc<PaymentProviderSimulator>,
    mut rng: TestRng,
    stop: StopSignal,
) -> ForgeryResults {
    let http = http_client_builder().build().expect("HTTP client builds");
    let mut results = ForgeryResults::default();
    for number in 0_u64.. {
        if stop.is_set() {
            break;
        }
        tokio::time::sleep(SEND_INTERVAL).await;
        let provider_intents = provider.ledger();
        if provider_intents.is_empty() {
            continue;
        }
        let index = provider_intents.len()
            - 1
            - usize::try_from(rng.next_below(provider_intents.len().min(20) as u64))
                .expect("index fits in usize");
        let intent = &provider_intents[index];
        let forgery = rng.pick(&[Forgery::WrongSecret, Forgery::StaleSignature, Forgery::FalseContent]);
        let event = forged_event_body(number, rng.pick(&EVENT_TYPES), intent);
        let signature = signature_header(&provider, intent, &event, forgery);
        let url = format!("http://{}{PROVIDER_WEBHOOK_PATH}", rng.pick(&addresses));
        let response = http.post(url).header("Stripe-Signature", signature).body(event.clone()).send().await;
        // Ignore a failed request, because the test may have killed the node.
        let Ok(response) = response else { continue };
        match (forgery, response.status().as_u16()) {
            // These statuses mean that there is no leader or that the outcome is unknown. They are not
            // violations, because the real provider would retry.
            (_, 503 | 504) => {}
            (Forgery::FalseContent, 200) => results.accepted_count += 1,
            (Forgery::WrongSecret | Forgery::StaleSignature, 400) => results.rejected_count += 1,
            (_, status) => {
                results.violations.push(format!("unexpected status {status} for {forgery:?} event: {event}"))
            }
        }
    }
    results
}

fn forged_event_body(number: u64, event_type: &str, intent: &LedgerIntent) -> String {
    let metadata = json!({ "reservation": intent.reservation_id });
    let object = match event_type.split_once('.') {
        Some(("charge", _)) => {
            json!({ "object": "charge", "id": "ch_forged", "payment_intent": intent.id, "metadata": metadata })
        }
        _ => {
            json!({ "object": "payment_intent", "id": intent.id, "status": "succeeded", "metadata": metadata })
        }
    };
    cluster::provider_event_body(&format!("evt_forged_{number}"), event_type, &object)
}

fn signature_header(
    provider: &PaymentProviderSimulator,
    intent: &LedgerIntent,
    event: &str,
    forgery: Forgery,
) -> String {
    let (secret, age) = match forgery {
        Forgery::WrongSecret => ("whsec_guessed", Duration::ZERO),
        Forgery::StaleSignature => (provider.webhook_secret(&intent.account_id), STALE_SIGNATURE_AGE),
        Forgery::FalseContent => (provider.webhook_secret(&intent.account_id), Duration::ZERO),
    };
    cluster::stripe_signature(secret, event, age)
}
