//! Builds the node's router and spawns its background tasks.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::replica::Replica;
use crate::peer::Peers;
use crate::process::vital;
use crate::route::{Forwarder, Lapses, Route, Router, Standings};
use crate::shard::clock::Moment;

/// Builds a router over `replicas`. Its tasks finish once `stop` is cancelled and the router is dropped.
pub(super) fn router(
    replicas: &[Replica],
    peers: &Peers,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Router {
    let lapses = Arc::new(Lapses::new(Moment::now()));
    let (watched, stop) = (Arc::clone(&lapses), stop.clone());
    tasks.spawn(vital(async move { watched.watch(stop).await }));
    let route = |replica: &Replica| {
        let leader = replica.leader.subscribe();
        let standings = Arc::new(Standings::new(replica.shard, replica.standing.clone(), peers.clone()));
        let stats = Arc::clone(&replica.stats);
        let (forwarder, forwarding) = Forwarder::new(
            replica.shard,
            peers.clone(),
            Arc::clone(&standings),
            Arc::clone(&replica.rounds),
            leader.clone(),
            stats,
        );
        tasks.spawn(vital(forwarding.run()));
        let (inbox, stats) = (Arc::clone(&replica.inbox), Arc::clone(&replica.stats));
        Route { inbox, leader, standings, forwarder, stats }
    };
    Router::new(replicas.iter().map(route).collect(), lapses)
}
