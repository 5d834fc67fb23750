//! Sends the nodes forged webhook events about recent payments.
//!
//! Events with an invalid or stale signature must be rejected. Correctly signed but false events must change
//! nothing, because an event only prompts the node to query the provider.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serde_json::json;
use tokio::task::JoinHandle;

use cluster::{self, Bank, Chance, Cluster, Intent, NODES, WEBHOOKS};

/// Delay between events. Shorter than a payment takes.
const PAUSE: Duration = Duration::from_millis(100);
/// Event types to forge.
const LIES: [&str; 5] = [
    "payment_intent.succeeded",
    "payment_intent.canceled",
    "payment_intent.amount_capturable_updated",
    "charge.captured",
    "charge.refunded",
];
/// Signature age beyond the accepted tolerance.
const STALE: Duration = Duration::from_secs(600);

/// Background task that sends forged events.
pub(crate) struct Forger {
    closing: Arc<AtomicBool>,
    forging: JoinHandle<Forged>,
}

/// Results of the forged events.
#[derive(Clone, Debug, Default)]
pub(crate) struct Forged {
    /// Number of invalid events that were correctly rejected.
    pub(crate) refused: usize,
    pub(crate) taken: usize,
    pub(crate) wrong: Vec<String>,
}

/// Kind of forged event.
#[derive(Clone, Copy, Debug)]
enum Forgery {
    /// Signed with the wrong secret.
    Unknowing,
    /// Signed correctly, but too long ago.
    Stale,
    /// Signed correctly, but not necessarily true of the intent's current state.
    Untrue,
}

impl Forger {
    /// Starts sending events.
    pub(crate) fn begin(cluster: &Cluster, bank: Arc<Bank>) -> Forger {
        let closing = Arc::new(AtomicBool::new(false));
        let addresses = NODES.map(|node| cluster.ports.http(node));
        let chance = Chance::new(cluster.seed, u64::MAX - 2);
        let forging = tokio::spawn(forge(addresses, bank, chance, Arc::clone(&closing)));
        Forger { closing, forging }
    }

    /// Stops sending and returns the results.
    pub(crate) async fn end(self) -> Forged {
        self.closing.store(true, Relaxed);
        self.forging.await.expect("forger task does not panic")
    }
}

async fn forge(
    addresses: [SocketAddr; 3],
    bank: Arc<Bank>,
    mut chance: Chance,
    closing: Arc<AtomicBool>,
) -> Forged {
    let http = reqwest::Client::builder().no_proxy().build().expect("HTTP client builds");
    let mut forged = Forged::default();
    for number in 0_u64.. {
        if closing.load(Relaxed) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        let ledger = bank.ledger();
        if ledger.is_empty() {
            continue;
        }
        let place = ledger.len()
            - 1
            - usize::try_from(chance.below(ledger.len().min(20) as u64)).expect("index fits in usize");
        let intent = &ledger[place];
        let forgery = chance.pick(&[Forgery::Unknowing, Forgery::Stale, Forgery::Untrue]);
        let event = event(number, chance.pick(&LIES), intent);
        let signature = sign(&bank, intent, &event, forgery);
        let url = format!("http://{}{WEBHOOKS}", chance.pick(&addresses));
        let answer = http.post(url).header("Stripe-Signature", signature).body(event.clone()).send().await;
        // The node may have been killed.
        let Ok(answer) = answer else { continue };
        match (forgery, answer.status().as_u16()) {
            // There is no leader or the outcome is unknown. The real provider would retry.
            (_, 503 | 504) => {}
            (Forgery::Untrue, 200) => forged.taken += 1,
            (Forgery::Unknowing | Forgery::Stale, 400) => forged.refused += 1,
            (_, status) => {
                forged.wrong.push(format!("unexpected status {status} for {forgery:?} event: {event}"))
            }
        }
    }
    forged
}

fn event(number: u64, kind: &str, intent: &Intent) -> String {
    let metadata = json!({ "reservation": intent.reservation });
    let object = match kind.split_once('.') {
        Some(("charge", _)) => {
            json!({ "object": "charge", "id": "ch_forged", "payment_intent": intent.id, "metadata": metadata })
        }
        _ => {
            json!({ "object": "payment_intent", "id": intent.id, "status": "succeeded", "metadata": metadata })
        }
    };
    cluster::event(&format!("evt_forged_{number}"), kind, &object)
}

fn sign(bank: &Bank, intent: &Intent, event: &str, forgery: Forgery) -> String {
    let (secret, age) = match forgery {
        Forgery::Unknowing => ("whsec_guessed", Duration::ZERO),
        Forgery::Stale => (bank.secret(&intent.account), STALE),
        Forgery::Untrue => (bank.secret(&intent.account), Duration::ZERO),
    };
    cluster::signature(secret, event, age)
}
