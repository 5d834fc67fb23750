//! `flashsale cluster`: cluster status and membership.

use std::collections::BTreeSet;
use std::time::Duration;

use api_model::{ClusterProblemCode, ClusterStatus, ShardStatus};
use clap::Subcommand;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout};

use super::status_text::format_status;
use super::{
    ApiClient, ApiRequest, ConnectionArgs, Error, accept_loss, advance_time, can_stop, cluster_change,
    replace_node,
};
use crate::output;

/// How long `--check` waits for an election in a shard whose quorum is reachable.
const ELECTION_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The total time that `--check` waits for one node's status, including any election.
const CHECK_TIMEOUT: Duration = Duration::from_secs(8);

/// Subcommands of `flashsale cluster`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Shows nodes, shards, leaders, replication progress and any membership change in progress.
    Status {
        /// Exit with status 1 unless every shard has a leader and a reachable quorum.
        #[arg(long)]
        check: bool,
        /// With --check, also exit with status 1 for any other problem that needs attention, such as a failing backup.
        #[arg(long, requires = "check")]
        strict: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Resumes sales and payments after a restore. Run `reconcile` and correct the stock first.
    Resume {
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    AddNode(cluster_change::AddNodeArgs),
    RemoveNode(cluster_change::RemoveNodeArgs),
    Rebalance(cluster_change::RebalanceArgs),
    Replace(replace_node::Args),
    Rejoin(cluster_change::RejoinArgs),
    CanStop(can_stop::Args),
    Compact(super::compact::Args),
    Abort(cluster_change::AbortArgs),
    SetAddress(cluster_change::SetAddressArgs),
    AcceptLoss(accept_loss::Args),
    AdvanceTime(advance_time::Args),
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Status { check: true, strict, connection } => check_health(&connection, strict).await,
        Command::Status { check: false, connection, .. } => {
            connection.call_and_print(ApiRequest::get("/v1/cluster"), format_status).await
        }
        Command::Resume { connection } => {
            let describe = |cluster: ClusterStatus| format!("cluster {} has resumed", cluster.name);
            connection.call_and_print(ApiRequest::post_empty("/v1/cluster/resume"), describe).await
        }
        Command::AddNode(args) => cluster_change::add_nodes(args).await,
        Command::RemoveNode(args) => cluster_change::remove_node(args).await,
        Command::Rebalance(args) => cluster_change::rebalance(args).await,
        Command::Compact(args) => super::compact::run(args).await,
        Command::Replace(args) => replace_node::run(args).await,
        Command::Rejoin(args) => cluster_change::rejoin(args).await,
        Command::CanStop(args) => can_stop::run(args).await,
        Command::Abort(args) => cluster_change::abort(args).await,
        Command::SetAddress(args) => cluster_change::set_address(args).await,
        Command::AcceptLoss(args) => accept_loss::run(args).await,
        Command::AdvanceTime(args) => advance_time::run(args).await,
    }
}

/// Prints the status, and fails if a shard has no leader or, if `is_strict`, any problem needs attention.
async fn check_health(target: &ConnectionArgs, is_strict: bool) -> Result<(), Error> {
    let (json, status) = fetch_healthiest_status(target).await?;
    let result =
        check_leaders(&status).and_then(|()| if is_strict { check_problems(&status) } else { Ok(()) });

    output::print_line(if target.json { json } else { format_status(status) });
    result
}

fn check_leaders(status: &ClusterStatus) -> Result<(), Error> {
    let shards =
        Vec::from_iter(leaderless_shards(status).map(|shard| format!("shard {}", shard.id))).join(", ");

    if shards.is_empty() {
        Ok(())
    } else if let Some(reason) = accept_loss::describe_wait(status) {
        Err(Error::AwaitsVoter { reason })
    } else if let Some(problem) = status.find_problem(ClusterProblemCode::NoQuorum) {
        Err(Error::DiagnosedNoQuorum { shards, remedy: problem.remedy })
    } else {
        Err(Error::NoLeader { node: status.answered_by, shards })
    }
}

fn check_problems(status: &ClusterStatus) -> Result<(), Error> {
    let codes =
        status.problems.iter().filter(|problem| problem.needs_attention()).map(|problem| &*problem.code);
    let codes = Vec::from_iter(BTreeSet::from_iter(codes)).join(", ");
    if codes.is_empty() { Ok(()) } else { Err(Error::NeedsAttention { codes }) }
}

/// Queries all nodes and prefers the status with the most leaders, because an isolated node sees no
/// leaders. Returns the status as JSON text and in parsed form.
pub(super) async fn fetch_healthiest_status(
    target: &ConnectionArgs,
) -> Result<(String, ClusterStatus), Error> {
    let node_clients = target.api_client_per_node()?;
    let mut status_requests: FuturesUnordered<_> = node_clients
        .iter()
        .map(|(url, api)| async move { (url, timeout(CHECK_TIMEOUT, fetch_node_status(api)).await) })
        .collect();

    let mut degraded_status = None;
    let mut last_error = None;
    let mut failures = Vec::new();
    while let Some((url, view)) = status_requests.next().await {
        match view {
            Ok(Ok(view)) if leaderless_shards(&view.1).next().is_none() => return Ok(view),
            Ok(Ok(view)) => {
                let views = [view].into_iter().chain(degraded_status);
                degraded_status = views.min_by_key(|(_, status)| leaderless_shards(status).count());
            }
            Ok(Err(Error::NoResponse { reasons } | Error::Unavailable { reasons })) => failures.push(reasons),
            Ok(Err(error)) => last_error = Some(error),
            Err(_) => failures.push(format!("{url}: no response within {} s", CHECK_TIMEOUT.as_secs())),
        }
    }

    degraded_status.ok_or_else(|| last_error.unwrap_or(Error::NoResponse { reasons: failures.join("; ") }))
}

/// Returns one node's status as JSON text and in parsed form, after waiting for any election in progress.
async fn fetch_node_status(api: &ApiClient) -> Result<(String, ClusterStatus), Error> {
    let deadline = Instant::now() + ELECTION_WAIT;
    loop {
        let reply = api.call(ApiRequest::get("/v1/cluster")).await?;
        let json = reply.raw_body.clone();
        let status: ClusterStatus = reply.json()?;

        let without_quorum = status.shards_without_quorum();
        if leaderless_shards(&status).all(|shard| without_quorum.contains(&shard.id))
            || Instant::now() >= deadline
        {
            return Ok((json, status));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the shards without a leader. The status names a leader only if that leader and a quorum responded
/// while the status was being collected. A stale leader therefore cannot hide a leaderless shard.
fn leaderless_shards(status: &ClusterStatus) -> impl Iterator<Item = &ShardStatus> {
    status.shards.iter().filter(|shard| shard.leader.is_none())
}
