//! Rules: a new version of the engine's rules comes into force in a shard once every member of its group knows it.
//!
//! Whoever leads the shard and knows newer rules asks the others, and has the log say so. From then on no node of an older
//! version can go on: it would come to other states than the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::command::ActivateRules;
use engine::{Command, LogTime, codec};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::replica::Replica;
use crate::call;
use crate::peer::{Error, Peers, Refusal};
use crate::shard::clock::Moment;
use crate::shard::reply::ReplyTo;
use crate::shard::request::{Ask, Reply, Request};
use crate::types::NodeId;

/// Backoff between a leader's attempts to activate newer rules. It starts low so that a new cluster activates at once.
const RETRY_MIN: Duration = Duration::from_millis(25);
const RETRY_MAX: Duration = Duration::from_secs(2);
/// How long a node may take to say which rules it knows.
const TOLD_WITHIN: Duration = Duration::from_secs(1);

/// Puts newer rules in force in every shard that this node leads, as soon as that can be, until `stop`. `known` is the newest
/// version that this node knows. Cost: nothing is asked while a shard goes by that one.
pub(super) async fn watch(replicas: Arc<[Replica]>, peers: Peers, known: u16, stop: CancellationToken) {
    let upgrades = replicas.iter().map(|replica| upgrade(replica, &peers, known));
    stop.run_until_cancelled(join_all(upgrades)).await;
}

/// Returns once the shard runs version `known`. Tries to activate it whenever this node leads the shard.
async fn upgrade(replica: &Replica, peers: &Peers, known: u16) {
    let (mut standing, mut pause) = (replica.standing.clone(), RETRY_MIN);
    while standing.wait_for(Option::is_some).await.is_ok() && replica.stats.rules() < known {
        renew(replica, peers, known).await;
        sleep(pause).await;
        pause = (pause * 2).min(RETRY_MAX);
    }
}

async fn renew(replica: &Replica, peers: &Peers, known: u16) {
    let (own, members) = (*replica.raft.node_id(), replica.roster.get());
    if members.entry.is_none() {
        return;
    }
    let deadline = Instant::now() + TOLD_WITHIN;
    let others = members.nodes().filter(|&node| node != own);
    let asked = others.map(|node| async move { Some((node, ask(peers, node, deadline).await?)) });
    // Who does not answer may come back as it was.
    let Some(told) = join_all(asked).await.into_iter().collect::<Option<BTreeMap<_, _>>>() else { return };
    let agreed = told.values().copied().fold(known, u16::min);
    let (shard, active) = (replica.shard, replica.stats.rules());
    if agreed > active {
        activate(replica, agreed).await;
    } else if replica.stats.agreed(agreed) {
        info!(
            %shard,
            "this node knows rules {known}, and rules {active} stay in force until all nodes know newer ones; the others \
             know, by node: {told:?}"
        );
    }
}

/// The newest rules that `node` knows; nothing if it does not say.
async fn ask(peers: &Peers, node: NodeId, deadline: Instant) -> Option<u16> {
    match peers.call(node, 0, call::RULES, Vec::new().into(), deadline).await {
        Ok(answer) => codec::decode(&answer).ok(),
        // There was no such call before there was a second version.
        Err(Error::Refused { refusal: Refusal::UnknownKind, .. }) => Some(1),
        Err(_) => None,
    }
}

/// Has the log say that `version` is in force. If this leadership ends meanwhile, the next one looks for itself.
async fn activate(replica: &Replica, version: u16) {
    let standing = replica.standing.borrow().clone();
    let Some(standing) = standing else { return };
    let request = Request {
        ask: Ask::Command(Command::ActivateRules(ActivateRules { version }), None),
        leadership: standing.leadership,
        sent_at: standing.clock.now(Moment::now()),
        // Whoever does not know these rules ends where it finds them in the log: what stands there must take effect.
        not_after: LogTime::NEVER,
    };
    let (reply, told) = ReplyTo::caller();
    if replica.inbox.request(request, reply).is_err() {
        return;
    }
    if let Ok(Reply::Done { .. }) = told.await {
        replica.stats.agreed(version);
        let shard = replica.shard;
        info!(%shard, "rules {version} are in force: an older flashsale cannot go on with this shard any more");
    }
}
