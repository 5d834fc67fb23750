//! `flashsale cluster accept-loss`: resumes shards that wait for an absent voter.

pub(super) use api_model::diagnosis::list;
use api_model::{AcceptedLoss, ClusterProblem, ClusterProblemCode, ClusterStatus, ShardLoss};

use super::{ApiRequest, ConnectionArgs, Error};
use crate::output;

const RUNBOOK: &str = "docs/operate/recovery.md#damaged-last-write";
const NO_WAITING_SHARD: &str = "no shard waits for an absent voter; nothing was changed";

/// Resumes shards that wait for an absent voter, at the risk of losing acknowledged writes.
///
/// After a crash, a node may have dropped a damaged write of which only an absent node has a copy. Start that node if
/// you can, which loses nothing. Otherwise this command goes on without it, and the units of a lost hold or order can
/// be sold again. Without --yes, it only shows the shards that wait.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Accept the possible loss. This cannot be undone.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(Args { yes, connection }: Args) -> Result<(), Error> {
    if !yes {
        return connection.call_and_print(ApiRequest::get("/v1/cluster"), format_preview).await;
    }

    let response = connection.api_client()?.call(ApiRequest::post_empty("/v1/cluster/accept-loss")).await?;
    let json = response.raw_body.clone();
    let AcceptedLoss { shards, not_answered } = response.json()?;
    let silent_nodes = unexplained_silence(&shards, &not_answered);
    if connection.json {
        output::print_line(json);
    } else if !shards.is_empty() || silent_nodes.is_empty() {
        output::print_line(format_result(&shards));
    }

    if !silent_nodes.is_empty() {
        let reason = format!(
            "{} did not answer, so the outcome is unknown; check `flashsale cluster status`, and repeat the command if \
             a shard still waits",
            list("node", &silent_nodes)
        );
        return Err(Error::AwaitsVoter { reason });
    }

    let waiting = Vec::from_iter(shards.iter().filter(|shard| !shard.accepted).map(|shard| shard.id));
    if waiting.is_empty() { Ok(()) } else { Err(Error::NoQuorum { shards: list("shard", &waiting) }) }
}

/// Returns the nodes that did not answer and are not the absent voters. They may have replicas that still wait.
fn unexplained_silence(shards: &[ShardLoss], not_answered: &[u64]) -> Vec<u64> {
    let is_absent_voter = |node: &u64| shards.iter().any(|shard| shard.absent_voters.contains(node));
    not_answered.iter().copied().filter(|node| !is_absent_voter(node)).collect()
}

fn format_preview(cluster: ClusterStatus) -> String {
    match describe_wait(&cluster) {
        Some(wait) => format!("{wait}\nnothing was changed; add --yes to accept the possible loss"),
        None => NO_WAITING_SHARD.to_owned(),
    }
}

fn format_result(shards: &[ShardLoss]) -> String {
    if shards.is_empty() {
        return NO_WAITING_SHARD.to_owned();
    }

    let mut lines = Vec::new();
    for ShardLoss { id, absent_voters, accepted } in shards {
        let outcome = if *accepted { "goes on without" } else { "has no quorum, and still waits for" };
        lines.push(format!("shard {id} {outcome} {}", list("node", absent_voters)));
    }

    if shards.iter().any(|shard| shard.accepted) {
        lines.push(format!(
            "do not start an absent node again, because that would erase its copy of any lost order; replace it, and \
             see {RUNBOOK}"
        ));
    }
    lines.join("\n")
}

/// Says which shards wait for whom and what to do, if any shard waits.
pub(super) fn describe_wait(cluster: &ClusterStatus) -> Option<String> {
    let ClusterProblem { cause, remedy, runbook, .. } =
        cluster.find_problem(ClusterProblemCode::AwaitingVoter)?;
    Some(format!("{cause}; {remedy} ({runbook})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_absent_voters_may_stay_silent() {
        let shards = [ShardLoss { id: 0, absent_voters: vec![1], accepted: true }];

        assert!(unexplained_silence(&shards, &[1]).is_empty());
        assert_eq!(unexplained_silence(&shards, &[1, 2]), [2]);
        assert_eq!(unexplained_silence(&[], &[1]), [1]);
    }
}
