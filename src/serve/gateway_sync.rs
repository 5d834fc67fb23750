//! Periodic exchanges between the gateway and the shards: revocations in, and counts of refusals out.

use std::io;
use std::path::Path;
use std::time::Duration;

use engine::operator::Revocation;
use engine::{Query, ShardResponse, UnixMillis, codec};
use gateway::ApiTokens;
use gateway::backend_api::OPERATOR_SHARD;
use node::Node;
use node::replica::shard::clock::ClockReading;
use raft::disk::Disk;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

const REVOCATIONS_FILE: &str = "revocations";
const REVOCATION_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Each interval with refusals costs one log entry per node and shard.
const REFUSAL_COUNT_INTERVAL: Duration = Duration::from_secs(2);

/// Applies the revocations that this node knew before it restarted, and returns a future that follows new ones until
/// it is dropped. Without the file, a revoked token would work until the node has caught up with a quorum.
pub(super) fn follow_revocations(
    node: &Node,
    tokens: &ApiTokens,
    data_dir: &Path,
) -> impl Future<Output = ()> {
    let path = data_dir.join(REVOCATIONS_FILE);
    let mut saved = load(&*node.cluster_view.disk(), &path).unwrap_or_else(|error| {
        warn!(path = %path.display(), %error, "cannot read the saved revocations; they apply once shard 0 has a quorum");
        Vec::new()
    });
    tokens.revoke(&saved);
    let revoked_at = UnixMillis(ClockReading::now().wall_ms);
    for &credential in &node.repeated_revocations {
        tokens.revoke(&[Revocation { credential, revoked_at, expires_at: None }]);
    }

    async move {
        loop {
            if let Some(Ok(ShardResponse::Revocations(revocations))) =
                node.remote_cache.local_query(OPERATOR_SHARD, Query::Revocations).await
            {
                tokens.revoke(&revocations);
                // A lagging replica has only known ones, and must not shorten the file.
                if revocations != saved && revocations.iter().any(|it| !saved.contains(it)) {
                    let disk = node.cluster_view.disk();
                    let target = path.clone();
                    let bytes = codec::encode(&revocations);
                    if let Ok(Err(error)) = spawn_blocking(move || save(&*disk, &target, &bytes)).await {
                        warn!(path = %path.display(), %error, "cannot save the revocations; remove revoked tokens from the configuration");
                    }
                    saved = revocations;
                }
            }
            sleep(REVOCATION_POLL_INTERVAL).await;
        }
    }
}

fn load(disk: &dyn Disk, path: &Path) -> io::Result<Vec<Revocation>> {
    let file = match disk.open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        file => file?,
    };

    let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
    file.read_at(0, &mut bytes)?;
    codec::decode(&bytes).map_err(io::Error::other)
}

fn save(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let file = disk.create(&temporary)?;
    file.write_at(0, bytes)?;
    file.sync()?;
    disk.rename(&temporary, path)
}

/// Runs until `shutdown`, and then submits the last counts.
pub(super) async fn submit_refusal_counts(node: &Node, shutdown: &CancellationToken) {
    while shutdown.run_until_cancelled(sleep(REFUSAL_COUNT_INTERVAL)).await.is_some() {
        node.router.submit_refusal_counts().await;
    }
    node.router.submit_refusal_counts().await;
}
