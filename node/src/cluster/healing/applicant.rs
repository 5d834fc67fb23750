//! Runs in place of a node that cannot use its data directory, until the cluster admits it with a new one.

use std::sync::Arc;
use std::time::Duration;

use engine::codec;
use futures_util::future::BoxFuture;
use raft::peer::{self, ApplicationServer, Listener};
use raft::{blocking, data_dir};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::messages::{Application, DataLoss, Verdict};
use super::new_directory;
use crate::base::config::{Config, NodeEnvironment};
use crate::base::error::Error;

/// Shard 0's leader answers within this time, if there is one.
const FIRST_VERDICT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node without `cluster.auto_heal` waits for the next leader, once it was told to wait.
const NEXT_VERDICT_TIMEOUT: Duration = Duration::from_secs(60);
/// Measuring the old files opens each of them.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The least time between two messages about the wait.
const NOTICE_INTERVAL: Duration = Duration::from_secs(10);
const NO_LEADER: &str = "no leader of shard 0 has answered; start the other nodes or, if a quorum is permanently \
     lost, follow docs/operate/recovery.md#lost-quorum";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The node can be started again. It then sets its old files aside.
    Admitted,
    /// The node is no member, or neither an operator nor its configuration has asked for a rejoin.
    Refused,
}

/// Applies to rejoin the cluster, and waits for the outcome. No node may be running with this directory. Cancel safe.
///
/// # Errors
/// Fails if the admission cannot be stored.
pub fn apply(
    env: NodeEnvironment,
    config: Config,
    listener: Box<dyn Listener>,
    loss: DataLoss,
) -> BoxFuture<'static, Result<Outcome, Error>> {
    Box::pin(run(env, Arc::new(config), listener, loss))
}

async fn run(
    NodeEnvironment { disk, transport, tls, .. }: NodeEnvironment,
    config: Arc<Config>,
    listener: Box<dyn Listener>,
    loss: DataLoss,
) -> Result<Outcome, Error> {
    let options =
        peer::Options { transport, tls, ..peer::Options::new(config.cluster_name.clone(), config.node) };
    let mut server = ApplicationServer::new(listener, options);
    let mut application = Application {
        loss,
        instance_id: data_dir::read_instance_id(&*disk, &config.data_dir),
        is_automatic: config.auto_heal_after.is_some(),
        shard_count: config.shard_count,
        obstacle: None,
    };

    let mut notices = Notices::default();
    let mut expect_verdict_at = Instant::now() + FIRST_VERDICT_TIMEOUT;
    let mut check_room_at = Instant::now();
    let admission = loop {
        if loss != DataLoss::Empty && Instant::now() >= check_room_at {
            let disk = Arc::clone(&disk);
            let config = Arc::clone(&config);
            application.obstacle =
                blocking::run(move || new_directory::lack_of_room(&*disk, &config)).await?;
            check_room_at = Instant::now() + ROOM_CHECK_INTERVAL;
        }

        let verdict =
            timeout(ROOM_CHECK_INTERVAL / 2, server.next_verdict(&codec::encode(&application))).await;
        match verdict.ok().and_then(|bytes| codec::decode(&bytes).ok()) {
            Some(Verdict::Admit(admission)) => break admission,
            Some(Verdict::Refuse) => return Ok(Outcome::Refused),
            Some(Verdict::Wait(reason)) => {
                notices.show(&reason);
                expect_verdict_at = Instant::now() + NEXT_VERDICT_TIMEOUT;
            }
            None if Instant::now() < expect_verdict_at => {}
            None if application.is_automatic => notices.show(NO_LEADER),
            None => return Ok(Outcome::Refused),
        }
    };
    drop(server);

    info!(
        node = config.node,
        "the cluster has retired the old data directory, and admits this node with a new one"
    );
    blocking::run(move || new_directory::store_admission(&*disk, &config, &application, admission)).await??;
    Ok(Outcome::Admitted)
}

/// Logs why the node waits, whenever that changes.
#[derive(Default)]
struct Notices {
    last: Option<(String, Instant)>,
}

impl Notices {
    fn show(&mut self, reason: &str) {
        if self.last.as_ref().is_none_or(|(last, at)| last != reason && at.elapsed() >= NOTICE_INTERVAL) {
            warn!("waiting to rejoin the cluster: {reason}");
            self.last = Some((reason.to_owned(), Instant::now()));
        }
    }
}
