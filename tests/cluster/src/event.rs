//! Synthetic provider webhook events.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hmac::{Hmac, Mac};
use serde_json::{Value, json};
use sha2::Sha256;

/// Builds the JSON body of an event.
pub fn event(id: &str, kind: &str, object: &Value) -> String {
    json!({ "id": id, "object": "event", "type": kind, "data": { "object": object } }).to_string()
}

/// Returns the `Stripe-Signature` header for an event signed with `secret`, with a timestamp `age` in the
/// past.
pub fn signature(secret: &str, event: &str, age: Duration) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("clock is after the Unix epoch");
    let seconds = (now - age).as_secs();
    let mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).expect("HMAC accepts keys of any length");
    let mac = mac.chain_update(format!("{seconds}.")).chain_update(event);
    let hex: String = mac.finalize().into_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("t={seconds},v1={hex}")
}
