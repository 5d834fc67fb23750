//! The body of an outgoing webhook.

use engine::{Event, LogTime, ShardId};
use serde::Serialize;

use crate::view::{EventJson, Timestamp};

/// A batch of events in the Standard Webhooks envelope.
#[derive(Serialize)]
struct DeliveryJson<'a> {
    #[serde(rename = "type")]
    what: &'static str,
    /// Time of the latest change that this delivery covers.
    timestamp: Timestamp,
    /// Number of events that the receiver missed before this batch.
    missed: u64,
    data: Vec<EventJson<'a>>,
}

/// Serializes a webhook body with `events` of `shard`, oldest first, and the timestamp `at`. `missed` is the
/// number of earlier events that the receiver will never get.
pub fn webhook_body(shard: ShardId, events: &[&Event], missed: u64, at: LogTime) -> Vec<u8> {
    let data = events.iter().map(|event| EventJson::new(shard, event)).collect();
    let delivery = DeliveryJson { what: "events", timestamp: Timestamp(at), missed, data };
    serde_json::to_vec(&delivery).expect("events always serialize to JSON")
}
