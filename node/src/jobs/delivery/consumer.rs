//! Identifies the consumers that events are delivered to, and sets the timing of deliveries.

use std::time::Duration;

use engine::ConsumerName;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumerKind {
    Webhook,
    Postgres,
    Kafka,
    Mail,
}

impl ConsumerKind {
    pub fn as_str(self) -> &'static str {
        match self {
            ConsumerKind::Webhook => "webhook",
            ConsumerKind::Postgres => "postgres",
            ConsumerKind::Kafka => "kafka",
            ConsumerKind::Mail => "mail",
        }
    }

    /// Returns the name of the configuration file section that declares consumers of this kind.
    pub(super) fn config_section(self) -> &'static str {
        match self {
            ConsumerKind::Webhook | ConsumerKind::Mail => self.as_str(),
            ConsumerKind::Postgres | ConsumerKind::Kafka => "sink",
        }
    }
}

/// A configured webhook or sink.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consumer {
    /// The name in the configuration.
    pub name: String,
    pub kind: ConsumerKind,
    /// The destination's host and port, for log messages.
    pub host: Option<String>,
}

impl Consumer {
    /// Returns the name under which a shard's replicated state stores this consumer's cursor.
    ///
    /// # Panics
    /// Panics if `self.name` would fail configuration validation.
    pub fn cursor_name(&self) -> ConsumerName {
        let name = format!("{}-{}", self.kind.config_section(), self.name);
        name.parse().expect("configuration validation accepts only valid consumer names")
    }
}

/// Retry and acknowledgement intervals.
#[derive(Clone, Copy, Debug)]
pub struct DeliveryTiming {
    /// Delay before the first retry. It doubles with each failure.
    pub backoff_min: Duration,
    /// The longest delay before a retry. It is also how long batches stay small after one was too large.
    pub backoff_max: Duration,
    /// Minimum interval between updates of the replicated cursor. Each update costs a Raft log entry.
    pub acknowledge_interval: Duration,
    /// Some destinations store their own copy of the cursor. That copy is checked after delivery has been
    /// idle for this long.
    pub cursor_check_interval: Duration,
}

impl Default for DeliveryTiming {
    fn default() -> DeliveryTiming {
        DeliveryTiming {
            backoff_min: Duration::from_secs(1),
            backoff_max: Duration::from_secs(60),
            acknowledge_interval: Duration::from_secs(1),
            cursor_check_interval: Duration::from_secs(60),
        }
    }
}

impl DeliveryTiming {
    /// Returns the retry delay after `failure_count` consecutive failures.
    pub(super) fn backoff(&self, failure_count: u32) -> Duration {
        let factor = 1_u32.checked_shl(failure_count.saturating_sub(1)).unwrap_or(u32::MAX);
        self.backoff_min.saturating_mul(factor).min(self.backoff_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_maximum() {
        let delays = [1, 2, 3, 6, 7, 8, 40, 4_000]
            .map(|failures| DeliveryTiming::default().backoff(failures).as_secs());
        assert_eq!(delays, [1, 2, 4, 32, 60, 60, 60, 60]);
    }
}
