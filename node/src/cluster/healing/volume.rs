//! What an operator must know about each node's volume, but only that node can see.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use futures_util::future::join_all;
use raft::blocking;
use raft::types::NodeId;
use tokio::time::{Instant, timeout_at};

use super::retired_files;
use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::view::ClusterView;

/// It is short, because the status and each erasure wait for the answers.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);

// `None` means that the node cannot read its directory.
call!(pub(crate) VolumeReportCall = 67: () => Option<VolumeReport>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct VolumeReport {
    /// Whether a rejoin has left files in `retired`, which neither an erasure changes nor the node deletes.
    pub has_retired_files: bool,
    /// Whether the configured path no longer leads to the directory that the node runs on.
    pub is_displaced: bool,
}

impl ClusterView {
    /// Handles [`VolumeReportCall`].
    pub(crate) async fn local_volume_report(&self) -> Option<VolumeReport> {
        let disk = self.disk();
        let dir = self.config.data_dir.clone();

        let read = move || {
            let has_retired_files = retired_files::has_kept_files(&*disk, &dir).ok()?;
            Some(VolumeReport { has_retired_files, is_displaced: disk.is_displaced() })
        };
        blocking::run(read).await.ok()?
    }

    /// Leaves out the nodes that do not respond.
    pub async fn fetch_volume_reports(&self) -> BTreeMap<NodeId, VolumeReport> {
        let deadline = Instant::now() + REPORT_TIMEOUT;
        let fetch = |node| async move {
            let report = match node == self.config.node {
                true => timeout_at(deadline, self.local_volume_report()).await.ok(),
                false => VolumeReportCall::send(&self.peers, node, ANY_SHARD, &(), deadline).await.ok(),
            };
            Some((node, report??))
        };

        let nodes = self.peers.connected_nodes().into_iter().chain([self.config.node]);
        join_all(Vec::from_iter(nodes.map(fetch))).await.into_iter().flatten().collect()
    }

    /// Returns the nodes that have files in `retired`, and those that have rejoined and give no report.
    pub async fn nodes_with_retired_files(&self) -> BTreeSet<NodeId> {
        let reports = self.fetch_volume_reports().await;
        let layout = self.layout().unwrap_or_default();

        let may_have_files = |node: &NodeId| match reports.get(node) {
            Some(report) => report.has_retired_files,
            None => layout.healing.rejoin(*node).generation() > 0,
        };
        self.nodes().into_iter().filter(may_have_files).collect()
    }
}
