//! Records in a shard's log that it may have lost writes, which tells its consumers (ADR 21).

use std::time::Duration;

use engine::{Command, CommandResult};
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::replica::Replica;
use crate::replica::replicas::Replicas;
use crate::replica::shard::request::ShardOp;
use crate::route::ShardRouter;

const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Short, because this node's feed waits for the record.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Records each loss that an open replica has noted. Never returns.
pub(crate) async fn run(replicas: Replicas, router: ShardRouter) {
    let router = &router;
    replicas.run_for_each(|replica| async move { record_losses(&replica, router).await }).await;
}

async fn record_losses(replica: &Replica, router: &ShardRouter) {
    let shard = replica.shard;
    loop {
        let loss = replica.event_journal.next_unrecorded_loss().await;
        let op = || ShardOp::Command(Command::RecordLoss(loss), None);
        while !matches!(
            router.request(shard, op(), Instant::now() + COMMIT_TIMEOUT).await,
            Ok(CommandResult::Done { .. })
        ) {
            sleep(RETRY_INTERVAL).await;
        }

        warn!(%shard, after = loss.intact_through, "events may be lost, so their consumers are told to resynchronize");
        replica.event_journal.forget_loss(loss).await;
    }
}
