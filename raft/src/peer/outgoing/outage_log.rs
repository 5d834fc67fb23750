//! Logs once when a peer becomes unreachable and once when it reconnects.

use std::time::Duration;

use telemetry::log_limiter::LogLimiter;
use tokio::time::Instant;

use crate::types::NodeId;

/// Minimum interval between messages about a new failure reason, so that alternating reasons cannot flood the
/// log.
const REASON_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Logs changes in whether one peer is reachable.
#[derive(Debug)]
pub(super) struct OutageLog {
    node: NodeId,
    current_outage: Option<PeerOutage>,
    limiter: LogLimiter,
}

#[derive(Debug)]
struct PeerOutage {
    started_at: Instant,
    reason: String,
}

impl OutageLog {
    pub(super) fn new(node: NodeId) -> Self {
        Self { node, current_outage: None, limiter: LogLimiter::new(REASON_LOG_INTERVAL) }
    }

    /// Records a lost connection or failed dial. Returns whether a message was logged.
    pub(super) fn on_failure(&mut self, reason: &str) -> bool {
        let node = self.node;
        match &mut self.current_outage {
            None => {
                tracing::warn!(node, "peer is unreachable, retrying until it responds: {reason}");
                self.start_outage(reason);
            }
            Some(outage) if outage.reason != reason => {
                let Some(suppressed) = self.limiter.try_acquire() else { return false };
                let seconds = outage.started_at.elapsed().as_secs();
                tracing::warn!(
                    node,
                    seconds,
                    suppressed,
                    "peer is still unreachable, for a different reason: {reason}"
                );
                reason.clone_into(&mut outage.reason);
            }
            Some(_) => return false,
        }
        true
    }

    /// Records the end of a connection that the peer had announced.
    pub(super) fn on_stop(&mut self) {
        tracing::info!(node = self.node, "peer has shut down");
        self.start_outage("");
    }

    fn start_outage(&mut self, reason: &str) {
        self.limiter.reset();
        self.limiter.try_acquire();
        self.current_outage = Some(PeerOutage { started_at: Instant::now(), reason: reason.to_owned() });
    }

    pub(super) fn on_connect(&mut self, address: &str) {
        let node = self.node;
        match self.current_outage.take() {
            Some(outage) => {
                tracing::info!(
                    node,
                    address,
                    "reconnected after {:.1} s",
                    outage.started_at.elapsed().as_secs_f64()
                );
            }
            None => tracing::info!(node, address, "connected"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_is_logged_once() {
        let mut log = OutageLog::new(2);
        assert!(log.on_failure("it closed the connection"));
        assert!(!log.on_failure("it closed the connection"));
        log.on_connect("127.0.0.1:9081");
        assert!(log.on_failure("it closed the connection"));
    }

    #[test]
    fn alternating_reasons_are_rate_limited() {
        let mut log = OutageLog::new(2);
        let logged = ["refused", "slow", "refused", "slow"].map(|reason| log.on_failure(reason));
        assert_eq!(logged, [true, false, false, false]);
    }
}
