//! An operator that adds, removes and replaces nodes and changes the replica count. Most changes are undone
//! by the following change, so shards move away from a node and back to it.

use std::cell::RefMut;
use std::collections::BTreeMap;
use std::rc::Rc;

use engine::{MAX_RULES_VERSION, ShardId};
use node::{ClusterChange, Replacement};

use super::client::SimClient;
use crate::network::address;
use crate::roster::{MachineRequest, Roster};

/// Percentage of removals and replacements in which the old node first fails permanently, if the cluster can
/// tolerate that.
const LOSS_PERCENT: u64 = 40;

#[derive(Clone, Copy, Debug)]
enum Scenario {
    AddAndRemove,
    /// Removes a node while it is being added.
    CancelAddition,
    ChangeReplicaCount,
    Replace,
    AddAndRemoveGateway,
}

#[derive(Clone, Debug)]
enum Request {
    Change(ClusterChange),
    Replace(Replacement),
}

struct ClusterOperator {
    client: SimClient,
    can_spare_replicas: bool,
}

/// Changes the cluster until the clients are stopped, then finishes the change in progress. If
/// `can_spare_replicas` is false, the operator never makes a node fail permanently and never reduces the
/// shards to one replica.
pub(super) async fn run(client: SimClient, can_spare_replicas: bool) {
    use Scenario::{AddAndRemove, AddAndRemoveGateway, CancelAddition, ChangeReplicaCount, Replace};
    let operator = ClusterOperator { client, can_spare_replicas };
    let client = &operator.client;
    while client.may_start_work() && !client.env.catalog.is_created.get() {
        client.pause(100, 1_000).await;
    }
    let mut scenarios = [AddAndRemove, CancelAddition, ChangeReplicaCount, Replace, AddAndRemoveGateway];
    client.rng.shuffle(&mut scenarios);
    for scenario in scenarios.into_iter().cycle() {
        if !operator.may_continue().await {
            break;
        }
        operator.roster().is_changing = true;
        match scenario {
            AddAndRemove => operator.add_and_remove(false).await,
            AddAndRemoveGateway => operator.add_and_remove(true).await,
            CancelAddition => operator.cancel_addition().await,
            ChangeReplicaCount => operator.change_replica_count().await,
            Replace => operator.replace().await,
        }
        operator.roster().is_changing = false;
    }
}

impl ClusterOperator {
    fn roster(&self) -> RefMut<'_, Roster> {
        self.client.env.roster.borrow_mut()
    }

    /// Pauses, and returns whether another change may start. The pause can be near zero, so that a shard
    /// sometimes returns to a node that has not deleted its old replica yet.
    async fn may_continue(&self) -> bool {
        self.client.pause(0, 1_200).await;
        self.client.may_start_work()
    }

    async fn add_and_remove(&self, is_gateway: bool) {
        let added = self.add(1, is_gateway, None).await[0];
        if self.may_continue().await {
            let (rng, storage_nodes) = (&self.client.rng, self.roster().storage_nodes());
            self.remove(if is_gateway || rng.percent(50) { added } else { *rng.choose(&storage_nodes) })
                .await;
        }
    }

    async fn cancel_addition(&self) {
        let started = self.roster().start_nodes(1, false);
        let request = Request::Change(addition(&started, None));
        while self.send(&request).await.is_none() {
            self.client.pause(50, 300).await;
        }
        self.client.pause(0, 600).await;
        self.remove(started[0]).await;
        self.client.env.timeline.increment("additions cancelled");
    }

    async fn change_replica_count(&self) {
        let before = self.roster().replicas;
        let other = match before {
            3 if self.can_spare_replicas && self.client.rng.percent(60) => 1,
            3 => 5,
            _ => 3,
        };
        self.set_replica_count(other).await;
        if self.may_continue().await {
            self.set_replica_count(before).await;
        }
    }

    async fn set_replica_count(&self, replicas: u16) {
        let missing = u64::from(replicas).saturating_sub(self.roster().storage_nodes().len() as u64);
        if missing > 0 {
            self.add(missing, false, Some(replicas)).await;
        } else {
            self.complete(Request::Change(ClusterChange::Rebalance { replicas: Some(replicas) })).await;
            self.roster().replicas = replicas;
            self.check_placement();
        }
        self.client.env.timeline.increment("replica counts changed");
    }

    async fn add(&self, count: u64, are_gateways: bool, replicas: Option<u16>) -> Vec<u64> {
        let started = self.roster().start_nodes(count, are_gateways);
        self.complete(Request::Change(addition(&started, replicas))).await;
        self.roster().nodes.extend(&started);
        if let Some(replicas) = replicas {
            self.roster().replicas = replicas;
        }
        self.check_placement();
        self.client.env.timeline.increment(if are_gateways { "gateways added" } else { "nodes added" });
        started
    }

    async fn remove(&self, node: u64) {
        self.start_leaving(node);
        self.complete(Request::Change(ClusterChange::Remove { node })).await;
        self.finish_leaving(node).await;
        self.client.env.timeline.increment("nodes removed");
    }

    async fn replace(&self) {
        let (env, rng) = (&self.client.env, &self.client.rng);
        let shard = *rng.choose(&Vec::from_iter((0..env.shards).map(ShardId)));
        let voters = Vec::from_iter(env.checker.borrow().membership.voters(shard));
        // A replacement needs a quorum without the old node.
        if voters.len() < 3 {
            return;
        }
        let (old, new) = (*rng.choose(&voters), self.roster().start_nodes(1, false)[0]);
        self.start_leaving(old);
        self.complete(Request::Replace(Replacement { old, new, address: address(new).to_string() })).await;
        self.roster().nodes.push(new);
        self.finish_leaving(old).await;
        env.timeline.increment("nodes replaced");
    }

    /// Allows the cluster to evict `node`, and sometimes makes the node fail permanently.
    fn start_leaving(&self, node: u64) {
        let (env, mut roster) = (&self.client.env, self.roster());
        roster.leaving.insert(node);
        // Bootstrapping a shard and activating the newest state machine version (rules) both need every node.
        let is_active = env
            .checker
            .borrow()
            .references()
            .all(|(_, shard)| shard.state().rules_version() == MAX_RULES_VERSION);
        if self.can_spare_replicas
            && is_active
            && roster.replicas >= 3
            && self.client.rng.percent(LOSS_PERCENT)
        {
            roster.requests.push(MachineRequest::Lose(node));
            env.timeline.increment("nodes lost");
        }
    }

    async fn finish_leaving(&self, node: u64) {
        self.roster().remove(node);
        self.check_placement();
        // Leave the removed node running for a while, so that it can exit by itself or disturb the remaining
        // nodes.
        self.client.pause(0, 1_000).await;
        self.roster().requests.push(MachineRequest::Stop(node));
    }

    fn check_placement(&self) {
        let mut checker = self.client.env.checker.borrow_mut();
        let violations = checker.membership.placement_violations(&self.roster());
        checker.report_violations(violations);
    }

    /// Repeats `request` until it is done. Refusals are retried too, because injected faults cause temporary
    /// refusals.
    async fn complete(&self, request: Request) {
        let timeline = &self.client.env.timeline;
        timeline.log(format_args!("starting {request:?}"));
        while self.send(&request).await != Some(true) {
            self.client.pause(50, 300).await;
        }
        timeline.log(format_args!("completed {request:?}"));
    }

    /// Sends `request` once. If it is accepted, returns whether it is done.
    async fn send(&self, request: &Request) -> Option<bool> {
        let (request, timeline) = (request.clone(), Rc::clone(&self.client.env.timeline));
        let call = self.client.call(move |node, _| async move {
            let (is_done, text) = match &request {
                Request::Change(change) => {
                    let result = node.change_cluster(change, false).await;
                    (result.as_ref().ok().map(|progress| progress.is_done), format!("{result:?}"))
                }
                Request::Replace(replacement) => {
                    let result = node.replace(replacement).await;
                    (result.as_ref().ok().map(|progress| progress.is_done), format!("{result:?}"))
                }
            };
            timeline.log(format_args!("node {} reports {text}", node.config().node));
            is_done
        });
        call.await
    }
}

fn addition(nodes: &[u64], replicas: Option<u16>) -> ClusterChange {
    let nodes = BTreeMap::from_iter(nodes.iter().map(|&node| (node, address(node).to_string())));
    ClusterChange::Add { nodes, replicas }
}
