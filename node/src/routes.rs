//! Builds the node's router and spawns its background tasks.

use std::sync::Arc;

use raft::peer::Peers;
use raft::process::abort_on_panic;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::replica::Replica;
use crate::route::{Forwarder, LeaderCache, PauseDetector, Route, Router};
use crate::shard::clock::ClockReading;

/// Builds a router over `replicas`. Its tasks finish once `stop` is cancelled and the router is dropped.
pub(crate) fn build_router(
    replicas: &[Replica],
    peers: &Peers,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Router {
    let pause_detector = Arc::new(PauseDetector::new(ClockReading::now()));
    let (detector, stop) = (Arc::clone(&pause_detector), stop.clone());
    tasks.spawn(abort_on_panic(async move { detector.run(stop).await }));
    let route = |replica: &Replica| {
        let leader = replica.leader.subscribe();
        let leader_infos =
            Arc::new(LeaderCache::new(replica.shard, replica.leader_info.clone(), peers.clone()));
        let stats = Arc::clone(&replica.stats);
        let (forwarder, forward_task) = Forwarder::new(
            replica.shard,
            peers.clone(),
            Arc::clone(&leader_infos),
            Arc::clone(&replica.leadership_check),
            leader.clone(),
            stats,
        );
        tasks.spawn(abort_on_panic(forward_task.run()));
        let (inbox, stats) = (Arc::clone(&replica.inbox), Arc::clone(&replica.stats));
        Route { inbox, leader, leader_cache: leader_infos, forwarder, stats }
    };
    Router::new(replicas.iter().map(route).collect(), pause_detector)
}
