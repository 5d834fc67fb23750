//! Replaces a member of a running cluster in every shard's Raft group.
//!
//! The node that receives the request asks each shard's leader to take the next step and reports what
//! remains. Steps depend only on the shard memberships and the replacement history, which the reachable
//! members persist before the first step. The request can therefore be repeated at any time, on any member,
//! until the replacement is done.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use engine::{ShardId, codec};
use futures_util::StreamExt;
use tokio::time::Instant;
use tracing::info;

use super::about::{self, AboutRequest, AboutShard};
use super::replica::Replica;
use super::survey::{ANSWER_WITHIN, Survey};
use super::swap::{self, Past, Stage, SwapRequest};
use super::{Node, handler};
use crate::call;
use crate::peer::Refusal;
use crate::turnover::{Notice, Turnover};
use crate::types::NodeId;

/// Overall timeout of one call. Shorter than the client's timeout.
const WITHIN: Duration = Duration::from_secs(4);
/// Number of shards processed concurrently.
const AT_ONCE: usize = 16;

/// Request to replace one node with another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The node to remove.
    pub old: NodeId,
    /// The node to add. Its id must never have been used in this cluster.
    pub new: NodeId,
    /// Peer address of the new node, as `host:port`.
    pub address: String,
}

/// Progress of a replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Whether the replacement is complete.
    pub done: bool,
    /// Stage of every shard.
    pub shards: Vec<(ShardId, Stage)>,
    /// Reason for waiting before the first shard starts or after the last one finishes.
    pub waiting: Option<String>,
}

/// Error replacing a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Irreplaceable {
    /// The replacement was refused, temporarily or permanently.
    #[error("{0}")]
    Refused(String),
    /// This node is being added or removed, so its view of the cluster is incomplete.
    #[error("this node is being added or removed; send the request to another member")]
    AskAnother,
}

impl Node {
    /// Advances `replacement` as far as is currently possible. Call repeatedly until it is done. Cancel safe.
    ///
    /// # Errors
    /// Fails if the replacement cannot proceed. Completed steps are not rolled back.
    pub async fn replace(&self, replacement: &Replacement) -> Result<Progress, Irreplaceable> {
        let deadline = Instant::now() + WITHIN;
        let Replacement { old, new, .. } = *replacement;
        if self.config.members.len() == 1 {
            return Err(Irreplaceable::Refused(
                "a single node cannot be replaced while it runs; stop it and move its data directory, or use \
                 `flashsale backup` and `flashsale restore`".to_owned(),
            ));
        }
        if old == new {
            return Err(Irreplaceable::Refused(format!(
                "node {new} cannot replace itself: the new node needs an unused id"
            )));
        }
        let survey = self.survey(old, new).await;
        let going = survey.going(old, new).map_err(Irreplaceable::Refused)?;
        let is_through = survey.is_through(&going, new);
        let own = self.config.node;
        if going.contains(&own) || (own == new && !is_through) {
            return Err(Irreplaceable::AskAnother);
        }
        let (mut pasts, mut obstacles) = (Vec::new(), Vec::new());
        if !is_through {
            pasts = self.look_at_newcomer(replacement, &survey).await?;
            if let Some(why) = survey.deadlock(&going, new) {
                return Err(Irreplaceable::Refused(why));
            }
            if let Some(why) = self.begin(replacement, &survey, &going, deadline).await? {
                return Ok(self.not_begun(&why));
            }
            obstacles = survey.obstacles(&going, new);
        }
        let reaching = survey.reaching(new);
        let step = |(place, replica)| {
            let (address, past) = (replacement.address.clone(), pasts.get(place).copied());
            let request =
                SwapRequest { going: going.clone(), new, address, reaching: reaching.clone(), past };
            let obstacle = obstacles.get(place).cloned().flatten();
            async move {
                match obstacle {
                    Some(obstacle) => Stage::Waiting(obstacle),
                    None => self.step(replica, request, deadline).await,
                }
            }
        };
        let steps: Vec<_> = self.replicas.iter().enumerate().map(step).collect();
        let stages: Vec<Stage> = futures_util::stream::iter(steps).buffered(AT_ONCE).collect().await;
        let shards: Vec<(ShardId, Stage)> =
            self.replicas.iter().map(|replica| replica.shard).zip(stages).collect();
        let refused = shards.iter().find_map(|(shard, stage)| match stage {
            Stage::Refused(why) => Some(format!("{why} (shard {shard})")),
            _ => None,
        });
        if let Some(why) = refused {
            return Err(Irreplaceable::Refused(why));
        }
        let swapped = shards.iter().all(|(_, stage)| *stage == Stage::Done);
        let waiting = if swapped { self.retire(&survey, going, new, deadline).await } else { None };
        Ok(Progress { done: swapped && waiting.is_none(), shards, waiting })
    }

    /// Checks that the new node is reachable and in this cluster, and returns its state of each shard.
    async fn look_at_newcomer(
        &self,
        replacement: &Replacement,
        survey: &Survey,
    ) -> Result<Vec<Past>, Irreplaceable> {
        let Replacement { old, new, address } = replacement;
        let begun = survey.turnover.knows(*old, *new);
        let irreplaceable = |why: String| {
            let instead = format!("; if it is permanently lost, replace it with another node: `--old {new}`");
            let instead = if begun { instead.as_str() } else { "" };
            Irreplaceable::Refused(format!("node {new} cannot join: {why}{instead}"))
        };
        let request = AboutRequest { origins: true };
        let is_connected = self.peers.connected().contains(new);
        if !is_connected || self.peers.address(*new).as_deref() != Some(address) {
            let tried = self.peers.try_address(*new, address).await;
            tried.map_err(|error| irreplaceable(error.to_string()))?;
            if !self.config.members.contains_key(new) {
                self.peers.set_address(*new, address);
            }
        }
        let deadline = Instant::now() + ANSWER_WITHIN;
        let about = about::ask(&self.peers, *new, request, deadline).await;
        let about = about.map_err(|error| irreplaceable(error.to_string()))?;
        if about.shards.len() != self.replicas.len() {
            let (theirs, ours) = (about.shards.len(), self.replicas.len());
            return Err(irreplaceable(format!("it has {theirs} shards, but this cluster has {ours}")));
        }
        let past = |shard: AboutShard| Past {
            votes: shard.members.is_some_and(|members| members.is_voter(*new)),
            origin: shard.origin,
        };
        let pasts: Vec<Past> = about.shards.into_iter().map(past).collect();
        if !begun {
            self.check_pasts(*new, &pasts, survey).await?;
        }
        Ok(pasts)
    }

    /// Rejects a new node with a foreign history before the replacement is recorded. Each shard's leader
    /// repeats the check, because the local replica may not be initialized yet.
    async fn check_pasts(&self, new: NodeId, pasts: &[Past], survey: &Survey) -> Result<(), Irreplaceable> {
        for ((replica, past), members) in self.replicas.iter().zip(pasts).zip(&survey.members) {
            let origin = about::origin(replica).await;
            let objection = swap::objection(new, Some(*past), origin);
            if let Some(Stage::Refused(why)) = objection.filter(|_| !members.contains(new)) {
                return Err(Irreplaceable::Refused(why));
            }
        }
        Ok(())
    }

    /// Persists the replacement on the new node, then on each responding member in id order. Returns the
    /// reason to wait if a node fails to persist it.
    ///
    /// The fixed order resolves conflicts between concurrent replacements: the winner is the first to reach
    /// the new node if they share it, and otherwise the first to reach a member that both must update.
    async fn begin(
        &self,
        replacement: &Replacement,
        survey: &Survey,
        going: &BTreeSet<NodeId>,
        deadline: Instant,
    ) -> Result<Option<String>, Irreplaceable> {
        let Replacement { old, new, .. } = *replacement;
        let mut news = survey.turnover.clone();
        if !news.knows(old, new) {
            news = news.and(&Turnover::of_pair(old, new));
            info!(old, new, ?going, "starting node replacement");
        }
        let unaware = survey.unaware(&news, going);
        let unaware = unaware.first().map(|_| new).into_iter().chain(unaware.iter().copied());
        let notice = Notice { news, begins: Some((old, new)) };
        for node in unaware {
            match self.tell(node, &notice, deadline).await {
                Ok(None) => {}
                Ok(Some(untimely)) => return Err(Irreplaceable::Refused(untimely)),
                Err(why) => {
                    return Ok(Some(format!(
                        "node {node} has not yet recorded that node {new} replaces node {old}: {why}"
                    )));
                }
            }
        }
        Ok(None)
    }

    fn not_begun(&self, why: &str) -> Progress {
        let shards = self.replicas.iter().map(|replica| (replica.shard, Stage::Waiting(why.to_owned())));
        Progress { done: false, shards: shards.collect(), waiting: Some(why.to_owned()) }
    }

    /// Sends a replacement update to `node`. Returns `Ok(Some(reason))` if it conflicts with that node's
    /// history, and `Err` if it was not persisted for another reason.
    async fn tell(&self, node: NodeId, notice: &Notice, deadline: Instant) -> Result<Option<String>, String> {
        if node == self.config.node {
            let noted = handler::turnover(node, &self.acquaintances, &self.peers, notice.clone()).await;
            return noted.map_err(|refusal| refusal.to_string());
        }
        let body = Bytes::from(codec::encode(notice));
        let answer = self.peers.call(node, 0, call::TURNOVER, body, deadline).await;
        let answer = answer.map_err(|error| error.to_string())?;
        codec::decode(&answer).map_err(|error| error.to_string())
    }

    async fn step(&self, replica: &Replica, request: SwapRequest, deadline: Instant) -> Stage {
        let leader = *replica.leader.borrow();
        let late = || Stage::Waiting("the leader did not respond in time".into());
        match leader {
            None => Stage::Waiting("no leader is known".into()),
            Some(leader) if leader == self.config.node => {
                let step = swap::step(replica, &self.peers, &request);
                tokio::time::timeout_at(deadline, step).await.unwrap_or_else(|_| late())
            }
            Some(leader) => {
                let body = Bytes::from(codec::encode(&request));
                match self.peers.call(leader, replica.shard.0, call::SWAP, body, deadline).await {
                    Ok(answer) => codec::decode(&answer).unwrap_or_else(|_| late()),
                    Err(error) => Stage::Waiting(error.to_string()),
                }
            }
        }
    }

    /// Notifies every member that the `outgoing` nodes are retired. Returns a reason to wait until the new
    /// node and a quorum of the other members have persisted that. The remaining members may be lost and
    /// awaiting their own replacement.
    async fn retire(
        &self,
        survey: &Survey,
        going: BTreeSet<NodeId>,
        new: NodeId,
        deadline: Instant,
    ) -> Option<String> {
        let mut others: BTreeSet<NodeId> =
            self.replicas.iter().flat_map(|replica| replica.roster.get().all_voters()).collect();
        others.extend(survey.voters());
        others.insert(new);
        others.retain(|node| !going.contains(node) && *node != self.config.node);
        let known = survey.turnover.clone().and(&self.acquaintances.turnover());
        let notice = Notice { news: known.and(&Turnover::of_retired(going.clone())), begins: None };
        let told =
            futures_util::future::join_all(others.iter().map(|&node| self.tell(node, &notice, deadline)))
                .await;
        let stored = others.iter().zip(&told).filter(|(_, told)| told.is_ok()).map(|(&node, _)| node);
        let mut stored: BTreeSet<NodeId> = stored.chain([self.config.node]).collect();
        let is_enough = stored.remove(&new) && stored.len() * 2 > others.len() + 1;
        let failed = told.into_iter().find_map(Result::err).filter(|_| !is_enough);
        let own = self.tell(self.config.node, &notice, deadline).await;
        let failed = failed.or(own.err());
        failed.map(|why| format!("not enough nodes have recorded that {} retired: {why}", are(&going)))
    }
}

fn are(nodes: &BTreeSet<NodeId>) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("node {node}")).collect();
    format!("{} {}", names.join(" and "), if names.len() == 1 { "is" } else { "are" })
}

/// Handles a peer's request to take the next membership change step in a shard.
pub(super) async fn answer(
    replica: &Replica,
    peers: &crate::peer::Peers,
    body: &[u8],
) -> Result<Bytes, Refusal> {
    let request: SwapRequest = codec::decode(body).map_err(Refusal::failed)?;
    Ok(codec::encode(&swap::step(replica, peers, &request).await).into())
}
