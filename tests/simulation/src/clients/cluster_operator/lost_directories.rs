//! The scenarios in which a node starts with an empty or a returning data directory, or stays away for long.

use node::ClusterChange;

use super::{ClusterOperator, MembershipRequest};
use crate::cluster_layout::MachineRequest;

/// The chance that a wiped node returns only around the time of its evacuation.
const LATE_RETURN_PERCENT: u64 = 25;
const ABORT_PERCENT: u64 = 30;

impl ClusterOperator {
    /// Wipes a node, disturbs its rejoin, and waits until it has its replicas again.
    pub(super) async fn lose_directory(&self) {
        let Some(node) = self.choose_victim() else { return };
        let rejoin = MembershipRequest::Change(ClusterChange::Rejoin { node });
        self.wipe(node);
        if self.client.rng.percent_chance(LATE_RETURN_PERCENT) && self.keep_down_until_evacuated(node).await {
            self.layout().machine_requests.push(MachineRequest::Outage(node, 1));
            self.client.env.timeline.increment("empty nodes returned during their evacuation");
        }

        for _ in 0..self.client.rng.below(4) {
            if self.auto_heal_after.is_none() {
                self.send(&rejoin).await;
            }
            self.client.sleep_random_ms(0, 2_500).await;
            if self.layout().is_fault_phase {
                self.disturb_rejoin(node).await;
            }
        }

        // The simulation carries out a request in its next step.
        self.client.sleep_random_ms(5, 10).await;
        self.await_rejoins().await;
        self.check_placement();
    }

    pub(super) async fn cause_long_outage(&self) {
        let node = *self.client.rng.choose(&self.layout().storage_nodes());
        if !self.keep_down_until_evacuated(node).await {
            return;
        }

        if self.client.rng.percent_chance(ABORT_PERCENT) {
            self.client.sleep_random_ms(0, 500).await;
            self.send_until_done(MembershipRequest::Change(ClusterChange::Abort)).await;
            self.client.env.timeline.increment("aborts during an evacuation");
        } else {
            self.client.sleep_random_ms(0, 3_000).await;
        }
    }

    /// Returns `true` as soon as the node's evacuation has begun, or `false` when the node is back without one.
    async fn keep_down_until_evacuated(&self, node: u64) -> bool {
        let Some(auto_heal_after) = self.auto_heal_after.filter(|_| self.layout().is_fault_phase) else {
            return false;
        };
        let millis = u64::try_from(auto_heal_after.as_millis()).expect("a few seconds");
        let millis = millis + self.client.rng.in_range(0..=8_000);

        let clock = &self.client.env.clock;
        let back_at_ms = clock.now_ms() + millis;
        self.layout().machine_requests.push(MachineRequest::Outage(node, millis));
        self.client.env.timeline.increment("long outages");

        while clock.now_ms() < back_at_ms && self.layout().is_fault_phase {
            self.client.sleep_random_ms(50, 150).await;
            let is_evacuated = self.client.call_random_node(move |asked, _| async move {
                Some(asked.cluster_view.layout()?.healing.evacuated_nodes.contains(&node))
            });
            if is_evacuated.await == Some(true) {
                return self.layout().is_fault_phase;
            }
        }
        false
    }

    /// Returns a node whose data the cluster can spare now.
    fn choose_victim(&self) -> Option<u64> {
        let layout = self.layout();
        let node = layout.faulty_node.unwrap_or_else(|| *self.client.rng.choose(&layout.nodes));

        let is_possible = layout.is_fault_phase && layout.replica_count >= 3 && layout.nodes.contains(&node);
        let is_whole =
            self.client.env.checker.borrow().membership_check.placement_violations(&layout).is_empty();
        (is_possible && is_whole && self.are_all_shards_upgraded()).then_some(node)
    }

    fn wipe(&self, node: u64) {
        let mut layout = self.layout();
        layout.rejoined_nodes.insert(node);
        layout.rejoining_nodes.insert(node);
        layout.empty_nodes.insert(node);
        layout.machine_requests.push(MachineRequest::Wipe(node));
        self.client.env.timeline.increment("directories wiped");
    }

    fn return_disk(&self, node: u64) {
        self.layout().empty_nodes.remove(&node);
        self.layout().machine_requests.push(MachineRequest::ReturnDisk(node));
        self.client.env.timeline.increment("directories returned");
    }

    async fn disturb_rejoin(&self, node: u64) {
        // The second node's directory may have been retired with this node's vote. To take this one away for good as well
        // would destroy a quorum.
        let has_second_victim = self.layout().rejoining_nodes.len() > 1;
        if has_second_victim && !self.layout().empty_nodes.contains(&node) {
            return;
        }

        let other = *self.client.rng.choose(&self.layout().nodes);

        match self.client.rng.below(4) {
            0 => self.wipe(node),
            // The volume of a second node is only unmounted for a while.
            1 if other != node && self.may_reduce_redundancy => {
                self.wipe(other);
                self.client.sleep_random_ms(5, 1_500).await;
                self.return_disk(other);
            }
            _ => self.return_disk(node),
        }
    }

    /// A cluster that heals itself gets no request, unless two nodes are affected. It rightly does nothing then.
    async fn await_rejoins(&self) {
        let nodes = self.layout().rejoining_nodes.clone();
        let is_dry_run = self.auto_heal_after.is_some() && nodes.len() == 1;

        loop {
            let mut are_all_done = true;
            for &node in &nodes {
                let call = self.client.call_random_node(move |asked, _| async move {
                    asked.membership.change_cluster(&ClusterChange::Rejoin { node }, is_dry_run).await.ok()
                });
                are_all_done &= call.await.is_some_and(|progress| progress.is_done);
            }
            if are_all_done {
                break;
            }
            self.client.sleep_random_ms(50, 300).await;
        }

        self.layout().rejoining_nodes.clear();
        self.client.env.timeline.log(format_args!("nodes {nodes:?} are healed"));
    }
}
