//! Records a member's new peer address in the layout, from which every node learns it.
//!
//! No voter changes, so this can run during any other change. The shards' Raft logs keep the old address,
//! which the layout overrides.

use std::collections::BTreeMap;

use raft::members::Members;
use raft::types::NodeId;
use tracing::info;

use crate::base::placement;
use crate::cluster::membership::change_requests::{ChangeError, ChangeProgress};
use crate::cluster::membership::coordinator::{MembershipCoordinator, StoredLayout};
use crate::cluster::membership::layout::{ClusterLayout, LayoutNode};

/// Number of former addresses that the layout keeps for each node.
const FORMER_ADDRESSES_MAX: usize = 8;

impl MembershipCoordinator {
    /// Records that `node` runs at `address`. The change is done once every responding node reaches it.
    pub(super) async fn set_address(
        &self,
        node: NodeId,
        address: &str,
        is_dry_run: bool,
    ) -> Result<ChangeProgress, ChangeError> {
        let moved = self.check_new_address(node, address).await?;
        if !is_dry_run && node != self.config.node {
            // Shard 0 may need the moved node, as its leader or for its quorum.
            self.peers.set_address(node, address);
        }

        let StoredLayout { version, layout: stored_layout, replacement_lock } = self.read_layout().await?;
        let report =
            self.collect_cluster_report(self.cluster_view.nodes().into_iter(), &BTreeMap::new()).await;
        report.check_shards_known()?;
        let mut layout = stored_layout.clone().unwrap_or_else(|| {
            let voters = Vec::from_iter(report.shard_memberships.iter().map(Members::target_voters));
            let preferred_leaders = placement::choose_leaders(&voters);
            ClusterLayout { preferred_leaders, ..self.derive_layout(&report.shard_memberships) }
        });

        let Some(listed) = layout.nodes.get_mut(&node) else {
            return Err(ChangeError::Refused(format!(
                "node {node} is still replacing a node: rerun `flashsale cluster replace` with `--peer {address}`"
            )));
        };

        if stored_layout.is_none() || listed.peer_address != address {
            if is_dry_run {
                return Ok(ChangeProgress::default());
            }

            listed.http_address = moved.http_address;
            let previous = std::mem::replace(&mut listed.peer_address, moved.peer_address);
            // A derived layout has the address from this node's file, which may be the new one already.
            let logged = report.shard_memberships.iter().filter_map(|members| members.addresses.get(&node));
            let former = layout.former_addresses.0.entry(node).or_default();
            for old in logged.chain([&previous]) {
                former.retain(|other| other != old);
                former.push(old.clone());
            }
            former.retain(|old| old != address);
            former.drain(..former.len().saturating_sub(FORMER_ADDRESSES_MAX));

            if !self.write_layout_and_lock(version, Some(&mut layout), replacement_lock).await? {
                return Err(ChangeError::Unavailable("the layout changed concurrently; retry".to_owned()));
            }
            info!(node, address, "peer address recorded");
        }

        let wait_reason = report.reports.iter().find_map(|(&other, report)| {
            let report = report.as_ref().ok().filter(|_| other != node)?;
            if report.layout_version < layout.version {
                return Some(format!("node {other} has not learned the address yet"));
            }
            (!report.connected_nodes.contains(&node)).then(|| {
                format!("node {other} cannot reach node {node} yet; if that lasts, check its configuration and firewalls")
            })
        });
        Ok(ChangeProgress { is_done: wait_reason.is_none(), wait_reason, ..ChangeProgress::done() })
    }

    /// Checks that the member `node` runs at `address` and nowhere else, and returns what it reports of itself.
    async fn check_new_address(&self, node: NodeId, address: &str) -> Result<LayoutNode, ChangeError> {
        let refuse = |reason| Err(ChangeError::Refused(reason));
        if !self.cluster_view.is_member() {
            return Err(ChangeError::Unavailable("this node is not a member of the cluster yet".to_owned()));
        }
        if !self.cluster_view.nodes().contains(&node) {
            return refuse(format!(
                "node {node} is not a member; `flashsale cluster status` lists the members"
            ));
        }

        // The handshake checks the node's id and data directory.
        match tokio::join!(self.fetch_joining_node_report(node, address), self.fetch_report(node)) {
            (Err(reason), _) => refuse(format!(
                "node {node} does not respond at {address} ({reason}): start it there first, with its data directory"
            )),
            (Ok(new), _) if new.node.peer_address != address => refuse(format!(
                "node {node} advertises {}, not {address}: pass that address, or set `peer.advertise` in its \
                 configuration and restart it",
                new.node.peer_address
            )),
            (_, Ok(old)) if old.node.peer_address != address => refuse(format!(
                "node {node} also runs at {}, and two copies of a data directory can lose acknowledged writes: \
                 stop both, and use `flashsale cluster replace`",
                old.node.peer_address
            )),
            (Ok(new), _) => Ok(new.node),
        }
    }
}
