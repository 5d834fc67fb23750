//! Logs once when a peer becomes unreachable and once when it reconnects.

use std::time::Duration;

use tokio::time::Instant;

use crate::peer::log_limit::LogLimit;
use crate::types::NodeId;

/// Minimum interval between messages about a changed reason, so that alternating ones cannot flood the log.
const REASONS_EVERY: Duration = Duration::from_secs(60);

/// The last logged reachability of a peer.
#[derive(Debug)]
pub(super) struct Outage {
    node: NodeId,
    now: Option<Away>,
    reasons: LogLimit,
}

/// An ongoing outage.
#[derive(Debug)]
struct Away {
    since: Instant,
    why: String,
}

impl Outage {
    pub(super) fn new(node: NodeId) -> Self {
        Self { node, now: None, reasons: LogLimit::new(REASONS_EVERY) }
    }

    /// Records a lost connection or failed dial. Returns whether a message was logged.
    pub(super) fn goes_on(&mut self, why: &str) -> bool {
        let node = self.node;
        match &mut self.now {
            None => {
                self.reasons.reset();
                self.reasons.pass();
                tracing::warn!(node, "peer is unreachable, retrying until it responds: {why}");
                self.now = Some(Away { since: Instant::now(), why: why.to_owned() });
            }
            Some(away) if away.why != why => {
                let Some(held_back) = self.reasons.pass() else { return false };
                let seconds = away.since.elapsed().as_secs();
                tracing::warn!(
                    node,
                    seconds,
                    held_back,
                    "peer is still unreachable, for a different reason: {why}"
                );
                why.clone_into(&mut away.why);
            }
            Some(_) => return false,
        }
        true
    }

    /// Records a successful connection.
    pub(super) fn ends(&mut self, address: &str) {
        let node = self.node;
        match self.now.take() {
            Some(away) => {
                tracing::info!(
                    node,
                    address,
                    "reconnected after {:.1} s",
                    away.since.elapsed().as_secs_f64()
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
    fn an_outage_is_told_once_however_often_it_is_met() {
        let mut outage = Outage::new(2);
        assert!(outage.goes_on("it closed the connection"));
        assert!(!outage.goes_on("it closed the connection"));
        outage.ends("127.0.0.1:9081");
        assert!(outage.goes_on("it closed the connection"));
    }

    #[test]
    fn reasons_that_take_turns_are_not_told_each_time() {
        let mut outage = Outage::new(2);
        let told = ["refused", "slow", "refused", "slow"].map(|why| outage.goes_on(why));
        assert_eq!(told, [true, false, false, false]);
    }
}
