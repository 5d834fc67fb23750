//! Tracks peers whose host refused a connection, which indicates that the process is gone.

use std::collections::BTreeMap;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::types::NodeId;

/// Time of the last refused connection for each node. A partitioned or paused node does not refuse
/// connections, and a listed node may have restarted since.
pub type RefusedDialTimes = BTreeMap<NodeId, Instant>;

/// Shared record of refused connections.
#[derive(Clone, Debug, Default)]
pub(super) struct RefusedDials(watch::Sender<RefusedDialTimes>);

impl RefusedDials {
    /// Records that `node` just refused a connection.
    pub(super) fn record(&self, node: NodeId) {
        self.0.send_modify(|times| {
            times.insert(node, Instant::now());
        });
    }

    /// Subscribes to refused connections.
    pub(super) fn subscribe(&self) -> watch::Receiver<RefusedDialTimes> {
        self.0.subscribe()
    }
}
