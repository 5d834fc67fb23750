//! The delivery status of webhooks and sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Word;

/// The delivery status of a webhook or sink.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SinkStatus {
    /// The name in the configuration.
    pub name: String,
    /// The kind of destination.
    #[serde(rename = "type")]
    #[schema(value_type = SinkType)]
    pub kind: Word<SinkType>,
    /// The number of events that are not acknowledged yet, on all shards.
    pub lag_events: u64,
    /// The age of the oldest event that is not acknowledged yet, or 0 if there is none.
    pub lag_seconds: f64,
    /// The number of events that were dropped before delivery, as counted by the current shard leaders.
    pub missed_events: u64,
    /// The status on each shard.
    pub shards: Vec<SinkShardStatus>,
}

/// The kind of destination that receives events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum SinkType {
    Webhook,
    Postgres,
    Kafka,
    Mail,
}

crate::api_enum!(SinkType {
    Webhook => "webhook",
    Postgres => "postgres",
    Kafka => "kafka",
    Mail => "mail",
});

/// The delivery status of a webhook or sink on one shard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SinkShardStatus {
    /// The shard number.
    pub shard: u16,
    /// The ID of the node that delivers the shard's events, if the shard has a leader.
    pub leader: Option<u64>,
    /// The sequence number of the last acknowledged event.
    #[serde(default)]
    #[schema(required)]
    pub cursor: u64,
    /// The number of events that are not acknowledged yet.
    #[serde(default)]
    #[schema(required)]
    pub lag_events: u64,
    /// The age of the oldest event that is not acknowledged yet, or 0 if there is none.
    #[serde(default)]
    #[schema(required)]
    pub lag_seconds: f64,
    /// The number of consecutive failed delivery attempts.
    pub failures: u64,
    /// A human-readable description of why delivery is failing, if it is.
    pub error: Option<String>,
}

/// The configured webhooks and sinks.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct SinkList {
    /// The status of each webhook and sink.
    pub sinks: Vec<SinkStatus>,
}

/// A replay that has started.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Replay)]
pub struct ReplayJson {
    /// The name of the webhook or sink.
    pub name: String,
    /// The number of events after the new position, including those of types that are not delivered.
    pub events: u64,
}
