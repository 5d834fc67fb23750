//! Carries out the requests of `flashsale chaos` in `up`.

use std::time::{Duration, Instant};

use api_model::ClusterStatus;
use tokio::task::JoinSet;

use super::control::{Client, Outcome, Refusal, Request, Target};
use super::faults::HEALING_TIMEOUT;
use super::monitor::{Monitor, describe_healed};
use super::{Error, Fault, LocalCluster};
use crate::admin_client::{self, ApiRequest, product_path};
use crate::cluster_watch::{ClusterWatch, check_healthy};
use crate::output;

/// How long a request waits for an election, or for a node that is almost healthy.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct ChaosService<'a> {
    monitor: &'a Monitor,
    watch: ClusterWatch,
    /// The responses that wait until the cluster is healthy. Other requests go on meanwhile.
    waiting_responses: JoinSet<()>,
    pub(super) has_injected_fault: bool,
}

impl<'a> ChaosService<'a> {
    pub(super) fn new(monitor: &'a Monitor, watch: ClusterWatch) -> ChaosService<'a> {
        ChaosService { monitor, watch, waiting_responses: JoinSet::new(), has_injected_fault: false }
    }

    pub(super) async fn serve(&mut self, cluster: &mut LocalCluster, mut client: Client) {
        let Ok(request) = client.read_request().await else { return };
        let result = match request {
            Request::Inject { fault, target } => self.inject(cluster, fault, &target).await,
            Request::Undo { node } => self.undo(cluster, node),
        };

        match result {
            Ok(outcome) if outcome.fault.is_none() && cluster.faulty_nodes().is_empty() => {
                while self.waiting_responses.try_join_next().is_some() {}
                self.waiting_responses.spawn(respond_once_healthy(client, outcome, self.watch.clone()));
            }
            result => client.respond(&result.map_err(refusal)).await,
        }
    }

    async fn inject(
        &mut self,
        cluster: &mut LocalCluster,
        fault: Fault,
        target: &Target,
    ) -> Result<Outcome, Error> {
        let mut node = self.resolve(cluster, target).await?;
        cluster.check_fault(fault, node)?;

        let mut messages = Vec::new();
        match fault {
            Fault::Isolate if !cluster.is_relayed() => {
                self.check_healthy(None).await.map_err(|reason| Error::CannotRestartNodes { reason })?;
                output::print_note("chaos: restarting each node in turn, to put a relay between them");
                cluster.restart_through_relay(&mut self.watch).await?;
                messages.push("each node was restarted, to put a relay between them".to_owned());

                // The restarts have moved the leaders.
                node = self.resolve(cluster, target).await?;
            }
            Fault::Wipe => {
                self.check_healthy(Some(node)).await.map_err(|reason| Error::UnsafeWipe { node, reason })?;
            }
            _ => {}
        }

        self.has_injected_fault = true;
        output::print_note(format_args!("chaos: {}", fault.describe(node)));
        self.monitor.expect_failover(node);
        cluster.inject(fault, node).await?;

        messages.push(format!("{}; `flashsale chaos undo` brings it back", fault.describe(node)));
        Ok(Outcome { fault: Some(fault), nodes: vec![node], messages })
    }

    fn undo(&self, cluster: &mut LocalCluster, node: Option<u64>) -> Result<Outcome, Error> {
        let ids = match node {
            Some(node) => vec![check_id(cluster, node)?],
            None => cluster.ports.node_ids().collect(),
        };

        let mut outcome = Outcome { fault: None, nodes: Vec::new(), messages: Vec::new() };
        for id in ids {
            let Some(message) = cluster.undo(id)? else { continue };
            output::print_note(format_args!("chaos: {message}"));
            self.monitor.expect_healing();
            outcome.nodes.push(id);
            outcome.messages.push(message);
        }

        if outcome.nodes.is_empty() {
            outcome.messages.push("there was no fault to undo".to_owned());
        }
        for id in cluster.faulty_nodes() {
            outcome.messages.push(format!("node {id} still has a fault"));
        }
        Ok(outcome)
    }

    async fn resolve(&mut self, cluster: &LocalCluster, target: &Target) -> Result<u64, Error> {
        let id = match target {
            Target::Node(node) => return check_id(cluster, *node),
            Target::LeaderOf(id) => id,
        };

        let no_leader = |reason| Error::NoLeader { id: id.clone(), reason };
        let unknown_sale = || Error::UnknownSale { id: id.clone() };
        if cluster.nodes.is_empty() {
            return Err(no_leader("no node is running".to_owned()));
        }

        let api = cluster.api_client()?;
        let group = id.split_once('.').map_or(id.as_str(), |(group, _)| group);
        let request = ApiRequest::get("/v1/cluster").query("group", Some(group));
        let status: ClusterStatus = api.call(request).await?.json()?;
        let shard = status.sales.first().and_then(|sale| sale.shards.first());
        let shard = shard.ok_or_else(unknown_sale)?.id;

        let leader = self.watch.wait_for(SETTLE_TIMEOUT, |status| {
            let leader =
                status.shards.iter().find(|status| status.id == shard).and_then(|shard| shard.leader);
            leader.ok_or_else(|| format!("shard {shard} has no leader"))
        });
        let leader = leader.await.map_err(no_leader)?;

        if group != id
            && let Err(admin_client::Error::Refused { .. }) =
                api.call(ApiRequest::get(product_path(id, ""))).await
        {
            return Err(unknown_sale());
        }
        check_id(cluster, leader)
    }

    /// Checks that the cluster can lose a node, and would still have every acknowledged write.
    async fn check_healthy(&mut self, excepted_node: Option<u64>) -> Result<(), String> {
        let check = |status: &ClusterStatus| match excepted_node {
            Some(_) if status.replicas < 3 => Err("each shard has only one replica".to_owned()),
            _ => check_healthy(status, excepted_node),
        };
        self.watch.wait_for(SETTLE_TIMEOUT, check).await
    }
}

fn check_id(cluster: &LocalCluster, node: u64) -> Result<u64, Error> {
    match cluster.ports.node_ids().contains(&node) {
        true => Ok(node),
        false => Err(Error::UnknownNode { node, node_count: cluster.ports.node_count }),
    }
}

async fn respond_once_healthy(mut client: Client, mut outcome: Outcome, mut watch: ClusterWatch) {
    let undone_at = Instant::now();
    let count_healthy = |status: &ClusterStatus| check_healthy(status, None).map(|()| status.nodes.len());
    let healthy = tokio::select! {
        healthy = watch.wait_for(HEALING_TIMEOUT, count_healthy) => healthy,
        () = client.closed() => return,
    };

    let response = match healthy {
        Ok(node_count) => {
            outcome.messages.push(describe_healed(node_count, undone_at.elapsed()));
            Ok(outcome)
        }
        Err(reason) => Err(refusal(Error::NotHealed { reason })),
    };
    client.respond(&response).await;
}

fn refusal(error: Error) -> Refusal {
    Refusal { message: error.to_string(), is_usage_error: error.is_usage_error() }
}
