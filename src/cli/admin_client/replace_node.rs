//! `flashsale cluster replace`: replaces a member of the cluster.

use std::time::{Duration, Instant};

use api_model::request::NodeReplacementBody;
use api_model::{ReplacementStage, ReplacementStatus, ShardReplacementStatus};

use super::{ApiRequest, ConnectionArgs, Error, cluster_change};
use crate::output;

const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Replaces a lost or retiring node; exits with status 1 if the replacement does not complete.
///
/// Start the new node first, with an empty data directory, an id that the cluster has never used, and a
/// configuration that lists it instead of the old node. It joins every shard as a learner and replaces the
/// old node once it has caught up. The old id can never be reused. Sales continue throughout. A quorum must
/// be running, not counting the old node.
///
/// It is safe to interrupt this command or any one node: run the same command again to resume. If the new
/// node is permanently lost before the replacement completes, start another and pass the lost new node as
/// `--old`; the node just started then replaces both the original and the lost one.
/// `flashsale cluster abort` ends the replacement instead.
///
/// If `add-node`, `remove-node` or `rebalance` waits for a lost node, this command continues that change with
/// the new node in its place.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The id of the node to remove.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
    old: u32,
    /// The id of the node to add.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
    new: u32,
    /// Peer address of the new node (its `peer.advertise`).
    #[arg(long, value_name = "HOST:PORT")]
    peer: String,
    /// How long to keep trying: seconds, or a duration such as 10m.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_duration)]
    within: Duration,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let duration = text.parse().ok().map(Duration::from_secs).or_else(|| api_model::parse_duration(text));
    duration.ok_or("write it like 600, 10m or 1h 30m")
}

/// Repeats the replacement request until the replacement is complete, and prints progress to stderr.
pub(super) async fn run(args: Args) -> Result<(), Error> {
    let Args { old, new, peer, within, connection } = args;
    let api = connection.api_client()?;
    let request = ApiRequest::put(
        format!("/v1/cluster/nodes/{old}/replacement"),
        NodeReplacementBody { new: new.into(), peer },
    );

    let started_at = Instant::now();
    let mut last_progress_line = String::new();
    let mut has_warned = false;
    loop {
        let reply = api.call(request.clone()).await?;
        let response_body = reply.raw_body.clone();
        let progress: ReplacementStatus = reply.json()?;

        if !has_warned {
            for warning in progress.warnings.iter() {
                output::print_note(format!("warning: {warning}"));
            }
            has_warned = !progress.warnings.is_empty();
        }
        let status = format_progress(&progress);
        if status != last_progress_line && !(progress.done && progress.shards.is_empty()) {
            output::print_note(format!("{:>6.1} s  {status}", started_at.elapsed().as_secs_f64()));
            last_progress_line.clone_from(&status);
        }

        if progress.done {
            let message = format!("node {new} has replaced node {old} in every shard");
            output::print_line(if connection.json { response_body } else { message });
            cluster_change::print_warnings(&api).await;
            return Ok(());
        }
        if started_at.elapsed() > within {
            return Err(Error::ReplacementIncomplete { old: old.into(), new: new.into(), status });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Formats progress as one line: the number of finished shards and the stage of the first unfinished one.
fn format_progress(progress: &ReplacementStatus) -> String {
    let done_count = progress.shards.iter().filter(|shard| is_done(shard)).count();
    let shard_count = progress.shards.len();
    let detail =
        progress.waiting.clone().or_else(|| progress.shards.iter().find(|s| !is_done(s)).map(describe_stage));
    let summary = format!("{done_count} of {shard_count} shards done");
    detail.map_or_else(|| summary.clone(), |detail| format!("{summary}; {detail}"))
}

fn is_done(shard: &ShardReplacementStatus) -> bool {
    shard.stage == ReplacementStage::Done
}

fn describe_stage(shard: &ShardReplacementStatus) -> String {
    let id = shard.id;
    match &shard.stage {
        ReplacementStage::CatchingUp { behind: Some(behind) } => {
            format!("shard {id}: the new node is {behind} entries behind")
        }
        ReplacementStage::CatchingUp { behind: None } => {
            format!("shard {id}: the new node is starting to catch up")
        }
        ReplacementStage::Adding => format!("shard {id}: adding the new node as a learner"),
        ReplacementStage::HandingOver => format!("shard {id}: transferring leadership from the old node"),
        ReplacementStage::Swapping => format!("shard {id}: replacing the old voter with the new node"),
        ReplacementStage::Waiting { reason } => format!("shard {id}: waiting: {reason}"),
        ReplacementStage::Done => format!("shard {id}: done"),
        ReplacementStage::Other { stage } => format!("shard {id}: {stage}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shard_status(id: u16, stage: &str) -> ShardReplacementStatus {
        serde_json::from_value(json!({ "id": id, "stage": stage, "behind": 7 })).expect("a status")
    }

    #[test]
    fn progress_shows_first_unfinished_shard() {
        let shards = vec![shard_status(0, "done"), shard_status(1, "catching_up"), shard_status(2, "adding")];
        let mut progress =
            ReplacementStatus { old: 1, new: 4, done: false, shards, waiting: None, warnings: Vec::new() };
        assert_eq!(
            format_progress(&progress),
            "1 of 3 shards done; shard 1: the new node is 7 entries behind"
        );
        assert_eq!(describe_stage(&shard_status(3, "newer")), "shard 3: newer");
        progress.shards.truncate(1);
        assert_eq!(format_progress(&progress), "1 of 1 shards done");
        progress.waiting = Some("node 3 does not answer".to_owned());
        assert_eq!(format_progress(&progress), "1 of 1 shards done; node 3 does not answer");
    }

    #[test]
    fn duration_accepts_seconds_or_units() {
        assert_eq!(["600", "10m"].map(|text| parse_duration(text).ok()), [Some(Duration::from_secs(600)); 2]);
    }
}
