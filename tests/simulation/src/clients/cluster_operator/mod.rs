//! A simulated operator that adds, removes and replaces nodes and changes the replica count. Most changes are
//! undone by the following change, so shards move away from a node and back to it. It also takes nodes' disks away.

mod lost_directories;

use std::cell::RefMut;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use engine::ShardId;
use node::{ClusterChange, NodeReplacement};

use super::client::SimClient;
use crate::cluster_layout::{ClusterLayout, MachineRequest};
use crate::network::peer_address;

/// The chance that a node fails permanently just before it is removed or replaced. It applies only if the
/// cluster can tolerate the failure.
const NODE_LOSS_PERCENT: u64 = 40;

#[derive(Clone, Copy, Debug)]
enum ChangeScenario {
    AddAndRemove,
    /// Aborts an addition or a replacement, or removes a node while it is being added.
    CancelAddition,
    ChangeReplicaCount,
    ReplaceNode,
    AddAndRemoveGateway,
    LoseDirectory,
    /// Keeps a node down until a cluster that heals itself has moved its replicas.
    LongOutage,
}

#[derive(Clone, Debug)]
enum MembershipRequest {
    Change(ClusterChange),
    Replace(NodeReplacement),
}

struct ClusterOperator {
    client: SimClient,
    may_reduce_redundancy: bool,
    auto_heal_after: Option<Duration>,
}

/// Keeps changing the cluster until the simulation stops its clients, then finishes the change in progress.
/// If `may_reduce_redundancy` is false, the operator never makes a node fail permanently and never reduces
/// the shards to one replica.
pub(super) async fn run(client: SimClient, may_reduce_redundancy: bool, auto_heal_after: Option<Duration>) {
    use ChangeScenario::{
        AddAndRemove, AddAndRemoveGateway, CancelAddition, ChangeReplicaCount, LongOutage, LoseDirectory,
        ReplaceNode,
    };
    let operator = ClusterOperator { client, may_reduce_redundancy, auto_heal_after };
    let client = &operator.client;
    while client.may_start_work() && !client.env.catalog.is_created.get() {
        client.sleep_random_ms(100, 1_000).await;
    }
    let mut scenarios =
        vec![AddAndRemove, CancelAddition, ChangeReplicaCount, ReplaceNode, AddAndRemoveGateway];
    scenarios.extend([LoseDirectory; 3]);
    scenarios.extend(auto_heal_after.map(|_| LongOutage));
    client.rng.shuffle(&mut scenarios);

    // A run has time for only a few scenarios, and few runs have both healing and a spare node.
    let has_spare = |layout: &ClusterLayout| layout.storage_nodes().len() > usize::from(layout.replica_count);
    if auto_heal_after.is_some() && has_spare(&operator.layout()) && client.rng.percent_chance(70) {
        scenarios.insert(0, LongOutage);
    }

    for scenario in scenarios.into_iter().cycle() {
        if !operator.pause_and_check_may_continue().await {
            break;
        }
        operator.layout().is_changing = true;
        match scenario {
            AddAndRemove => operator.add_and_remove(false).await,
            AddAndRemoveGateway => operator.add_and_remove(true).await,
            CancelAddition if client.rng.percent_chance(40) => operator.abort_replacement().await,
            CancelAddition => operator.cancel_addition().await,
            ChangeReplicaCount => operator.change_replica_count().await,
            ReplaceNode => operator.replace_random_node().await,
            LoseDirectory => operator.lose_directory().await,
            LongOutage => operator.cause_long_outage().await,
        }
        operator.layout().is_changing = false;
    }
}

impl ClusterOperator {
    fn layout(&self) -> RefMut<'_, ClusterLayout> {
        self.client.env.layout.borrow_mut()
    }

    /// Pauses, and returns whether another change may start. The pause can be near zero, so that a shard
    /// sometimes returns to a node that has not deleted its old replica yet.
    async fn pause_and_check_may_continue(&self) -> bool {
        self.client.sleep_random_ms(0, 1_200).await;
        self.client.may_start_work()
    }

    async fn add_and_remove(&self, is_gateway: bool) {
        let added_node = self.add_nodes(1, is_gateway, None).await[0];
        if self.pause_and_check_may_continue().await {
            let (rng, storage_nodes) = (&self.client.rng, self.layout().storage_nodes());
            self.remove_node(if is_gateway || rng.percent_chance(50) {
                added_node
            } else {
                *rng.choose(&storage_nodes)
            })
            .await;
        }
    }

    async fn cancel_addition(&self) {
        let new_nodes = self.layout().request_new_nodes(1, false);
        let request = MembershipRequest::Change(add_nodes_change(&new_nodes, None));
        while self.send(&request).await.is_none() {
            self.client.sleep_random_ms(50, 300).await;
        }
        self.client.sleep_random_ms(0, 600).await;
        if self.client.rng.percent_chance(50) {
            self.begin_node_departure(new_nodes[0]);
            self.send_until_done(MembershipRequest::Change(ClusterChange::Abort)).await;
            // The addition may have completed before the abort.
            let removal = MembershipRequest::Change(ClusterChange::Remove { node: new_nodes[0] });
            if self.send(&removal).await == Some(true) {
                self.client.env.timeline.increment("additions aborted");
            }
            self.send_until_done(removal).await;
            self.finish_node_departure(new_nodes[0]).await;
        } else {
            self.remove_node(new_nodes[0]).await;
        }
        self.client.env.timeline.increment("additions cancelled");
    }

    async fn change_replica_count(&self) {
        let original_count = self.layout().replica_count;
        let new_count = match original_count {
            3 if self.may_reduce_redundancy && self.client.rng.percent_chance(60) => 1,
            3 => 5,
            _ => 3,
        };
        self.set_replica_count(new_count).await;
        if self.pause_and_check_may_continue().await {
            self.set_replica_count(original_count).await;
        }
    }

    async fn set_replica_count(&self, replica_count: u16) {
        let missing_node_count =
            u64::from(replica_count).saturating_sub(self.layout().storage_nodes().len() as u64);
        if missing_node_count > 0 {
            self.add_nodes(missing_node_count, false, Some(replica_count)).await;
        } else {
            self.send_until_done(MembershipRequest::Change(ClusterChange::Rebalance {
                replica_count: Some(replica_count),
            }))
            .await;
            self.layout().replica_count = replica_count;
            self.check_placement();
        }
        self.client.env.timeline.increment("replica counts changed");
    }

    async fn add_nodes(&self, count: u64, are_gateways: bool, replica_count: Option<u16>) -> Vec<u64> {
        let new_nodes = self.layout().request_new_nodes(count, are_gateways);
        self.send_until_done(MembershipRequest::Change(add_nodes_change(&new_nodes, replica_count))).await;
        self.layout().nodes.extend(&new_nodes);
        if let Some(replicas) = replica_count {
            self.layout().replica_count = replicas;
        }
        self.check_placement();
        self.client.env.timeline.increment(if are_gateways { "gateways added" } else { "nodes added" });
        new_nodes
    }

    async fn remove_node(&self, node: u64) {
        self.begin_node_departure(node);
        self.send_until_done(MembershipRequest::Change(ClusterChange::Remove { node })).await;
        self.finish_node_departure(node).await;
        self.client.env.timeline.increment("nodes removed");
    }

    /// Chooses a node to replace, and starts a new one.
    fn prepare_replacement(&self) -> Option<NodeReplacement> {
        let (env, rng) = (&self.client.env, &self.client.rng);
        let shard = *rng.choose(&Vec::from_iter((0..env.shard_count).map(ShardId)));
        let voters = Vec::from_iter(env.checker.borrow().membership_check.voters(shard));
        // A replacement needs a quorum without the old node.
        if voters.len() < 3 {
            return None;
        }
        let (old, new) = (*rng.choose(&voters), self.layout().request_new_nodes(1, false)[0]);
        Some(NodeReplacement { old, new, address: peer_address(new).to_string() })
    }

    async fn replace_random_node(&self) {
        let Some(replacement) = self.prepare_replacement() else { return };
        let NodeReplacement { old, new, .. } = replacement;
        self.begin_node_departure(old);
        self.send_until_done(MembershipRequest::Replace(replacement)).await;
        self.layout().nodes.push(new);
        self.finish_node_departure(old).await;
        self.client.env.timeline.increment("nodes replaced");
    }

    /// Aborts a replacement whose requests keep arriving. Either may win, but exactly one node must stay.
    async fn abort_replacement(&self) {
        let Some(replacement) = self.prepare_replacement() else { return };
        let NodeReplacement { old, new, .. } = replacement;
        self.layout().leaving_nodes.extend([old, new]);
        let request = MembershipRequest::Replace(replacement);
        while self.send(&request).await.is_none() {
            self.client.sleep_random_ms(50, 300).await;
        }
        let replace = async {
            loop {
                self.client.sleep_random_ms(50, 300).await;
                match self.send_for_result(&request).await {
                    Some(Ok(true)) => return (new, old),
                    Some(Err(reason)) if reason.contains("cannot be reused") => return (old, new),
                    _ => {}
                }
            }
        };
        let abort = async {
            self.client.sleep_random_ms(0, 1_500).await;
            self.send_until_done(MembershipRequest::Change(ClusterChange::Abort)).await;
        };
        let ((staying, retired), ()) = futures_util::future::join(replace, abort).await;
        self.layout().leaving_nodes.remove(&staying);
        self.layout().nodes.push(new);
        self.finish_node_departure(retired).await;
        self.client.env.timeline.increment(if retired == new {
            "replacements aborted"
        } else {
            "nodes replaced"
        });
    }

    /// Allows the cluster to evict `node`, and sometimes makes the node fail permanently.
    fn begin_node_departure(&self, node: u64) {
        let (env, mut layout) = (&self.client.env, self.layout());
        layout.leaving_nodes.insert(node);
        // No node may fail permanently until all shards run the newest state machine version. Before that, a
        // shard still has to be bootstrapped or upgraded, and both need every node.
        if self.may_reduce_redundancy
            && self.are_all_shards_upgraded()
            && layout.replica_count >= 3
            && self.client.rng.percent_chance(NODE_LOSS_PERCENT)
        {
            layout.machine_requests.push(MachineRequest::FailPermanently(node));
            env.timeline.increment("nodes lost");
        }
    }

    fn are_all_shards_upgraded(&self) -> bool {
        self.client.env.checker.borrow().are_all_shards_upgraded()
    }

    async fn finish_node_departure(&self, node: u64) {
        self.layout().remove_node(node);
        self.check_placement();
        // Leave the removed node running for a while. This tests that it can exit by itself, and that it does
        // not disturb the remaining nodes.
        self.client.sleep_random_ms(0, 1_000).await;
        self.layout().machine_requests.push(MachineRequest::Stop(node));
    }

    fn check_placement(&self) {
        // A cluster that heals itself may have begun its next change already.
        if self.auto_heal_after.is_some() {
            return;
        }

        let mut checker = self.client.env.checker.borrow_mut();
        let violations = checker.membership_check.placement_violations(&self.layout());
        checker.report_violations(violations);
    }

    /// Repeats `request` until it is done. Refusals are retried too, because injected faults cause temporary
    /// refusals.
    async fn send_until_done(&self, request: MembershipRequest) {
        let timeline = &self.client.env.timeline;
        timeline.log(format_args!("starting {request:?}"));
        while self.send(&request).await != Some(true) {
            self.client.sleep_random_ms(50, 300).await;
        }
        timeline.log(format_args!("completed {request:?}"));
    }

    /// Sends `request` once. Returns whether the change is done, or `None` if the request failed.
    async fn send(&self, request: &MembershipRequest) -> Option<bool> {
        self.send_for_result(request).await?.ok()
    }

    /// Like [`ClusterOperator::send`], but tells a node's error from a lost response.
    async fn send_for_result(&self, request: &MembershipRequest) -> Option<Result<bool, String>> {
        let (request, timeline) = (request.clone(), Rc::clone(&self.client.env.timeline));
        let call = self.client.call_random_node(move |node, _| async move {
            let (is_done, result_text) = match &request {
                MembershipRequest::Change(change) => {
                    let result = node.membership.change_cluster(change, false).await;
                    (result.as_ref().ok().map(|progress| progress.is_done), format!("{result:?}"))
                }
                MembershipRequest::Replace(replacement) => {
                    let result = node.membership.replace_node(replacement).await;
                    (result.as_ref().ok().map(|progress| progress.is_done), format!("{result:?}"))
                }
            };
            timeline.log(format_args!("node {} reports {result_text}", node.config.node));
            Some(is_done.ok_or(result_text))
        });
        call.await
    }
}

fn add_nodes_change(nodes: &[u64], replica_count: Option<u16>) -> ClusterChange {
    let nodes = BTreeMap::from_iter(nodes.iter().map(|&node| (node, peer_address(node).to_string())));
    ClusterChange::Add { nodes, replica_count }
}
