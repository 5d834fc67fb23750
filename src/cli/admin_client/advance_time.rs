//! `flashsale cluster advance-time`: moves log time forward to the nodes' clocks.

use std::collections::BTreeSet;
use std::time::Duration;

use api_model::{ClusterStatus, LogTime, ShardTime, TimeStep};
use node::replica::shard::clock::WALL_CLOCK_GAP_MAX;

use super::accept_loss::list;
use super::{ApiRequest, ConnectionArgs, Error};
use crate::output;

const RUNBOOK: &str = "docs/operate/alerts.md#wrong-log-time";

/// Moves log time forward to the nodes' clocks, after those were stepped.
///
/// Sales open and holds expire by log time, which does not follow a step of the clocks by itself. Everything that falls
/// due on the way happens at once. Without --yes, the command only shows what that is.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Move it. This cannot be undone, so first check that the nodes' clocks are right.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(Args { yes, connection }: Args) -> Result<(), Error> {
    let request = if yes {
        ApiRequest::post("/v1/cluster/advance-time", None)
    } else {
        ApiRequest::get("/v1/cluster/log-time")
    };
    let response = connection.api_client()?.call(request).await?;
    let json = response.raw_body.clone();
    let LogTime { shards, not_answered } = response.json()?;

    let mut lines = Vec::from_iter(shards.iter().map(describe_shard));
    lines.extend(describe_offset(shards.iter().map(|shard| (shard.id, shard.offset_millis.max(0)))));
    lines.push(match (shards.iter().any(|shard| shard.step.is_some()), yes) {
        (true, true) => "moved log time forward".to_owned(),
        (true, false) => {
            "nothing was changed; check that the nodes' clocks are right, then add --yes".to_owned()
        }
        (false, _) => "no shard that answered is a second or more behind".to_owned(),
    });
    output::print_line(if connection.json { json } else { lines.join("\n") });

    if not_answered.is_empty() {
        return Ok(());
    }
    Err(Error::LogTimeUnknown {
        shards: list("shard", &Vec::from_iter(not_answered.into_iter().map(u64::from))),
    })
}

fn describe_shard(ShardTime { id, offset_millis, step }: &ShardTime) -> String {
    let Some(TimeStep { ending_reservations, ending_admissions, opening, closing }) = step else {
        return format!("shard {id}: not behind");
    };

    let mut text = format!(
        "shard {id}: forward by {}\n  holds and payments that end: {ending_reservations}\n  turns and passes that \
         end: {ending_admissions}",
        format_gap(offset_millis.unsigned_abs())
    );
    for (verb, names) in [("opens", opening), ("closes", closing)] {
        if !names.is_empty() {
            text += &format!("\n  {verb}: {}", names.join(", "));
        }
    }
    text
}

/// Warns of the shards whose log time is far from the nodes' clocks.
pub(super) fn status_warnings(cluster: &ClusterStatus) -> Vec<String> {
    describe_offset(cluster.shards.iter().filter_map(|shard| Some((shard.id, shard.log_time_offset_millis?))))
}

/// `offsets` has the id and the offset in milliseconds of each shard.
fn describe_offset(offsets: impl Iterator<Item = (u16, i64)>) -> Vec<String> {
    let far = BTreeSet::from_iter(offsets.filter(|(_, offset)| offset.unsigned_abs() > WALL_CLOCK_GAP_MAX.0));
    let cases = [
        (1, "ahead of", "early", "a restore can set it back"),
        (-1, "behind", "late", "run `flashsale cluster advance-time`"),
    ];

    let warnings = cases.into_iter().filter_map(|(sign, side, effect, remedy)| {
        let shards = far.iter().filter(|(_, offset)| offset.signum() == sign);
        let gap = format_gap(shards.clone().map(|(_, offset)| offset.unsigned_abs()).max()?);
        let shards = list("shard", &Vec::from_iter(shards.map(|&(id, _)| id.into())));
        Some(format!(
            "warning: the log time of {shards} is {gap} {side} the nodes' clocks, so sales open {effect}; if the \
             clocks are right, {remedy} ({RUNBOOK})"
        ))
    });
    warnings.collect()
}

/// Formats a number of milliseconds, rounded to seconds.
pub(crate) fn format_gap(millis: u64) -> String {
    humantime::format_duration(Duration::from_secs(millis.saturating_add(500) / 1_000)).to_string()
}
