//! The archive's background work: the leader writes files, and every replica maintains its own.

mod archiver;
pub(crate) mod maintenance;

use std::sync::Arc;
use std::time::Duration;

use raft::blocking;
use raft::peer::PeerPool;
use tokio_util::sync::CancellationToken;

use crate::replica::replicas::Replicas;
use crate::route::ShardRouter;
use crate::storage::order_archive::Archive;

pub(crate) struct ArchiveContext {
    pub(crate) archive: Archive,
    pub(crate) replicas: Replicas,
    pub(crate) peers: PeerPool,
    pub(crate) router: ShardRouter,
}

impl ArchiveContext {
    /// Runs the jobs of all shards until `stop` is cancelled.
    pub(crate) async fn run(self, archive_after: Option<Duration>, stop: CancellationToken) {
        let jobs = futures_util::future::join3(
            maintenance::run(&self),
            maintenance::verify_files_in_rotation(&self),
            archiver::run(&self, archive_after),
        );
        stop.run_until_cancelled(Box::pin(jobs)).await;

        let index = Arc::clone(&self.archive.index);
        drop(self);
        drop(blocking::run(move || index.close()).await);
    }
}
