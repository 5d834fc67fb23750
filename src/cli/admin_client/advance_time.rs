//! `flashsale cluster advance-time`: moves log time forward to the nodes' clocks.

pub(crate) use api_model::diagnosis::format_gap;
use api_model::diagnosis::{list, wrong_log_time};
use api_model::{LogTime, ShardTime, TimeStep};

use super::{ApiRequest, ConnectionArgs, Error};
use crate::output;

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
        ApiRequest::post_empty("/v1/cluster/advance-time")
    } else {
        ApiRequest::get("/v1/cluster/log-time")
    };
    let response = connection.api_client()?.call(request).await?;
    let json = response.raw_body.clone();
    let LogTime { shards, not_answered } = response.json()?;

    let mut lines = Vec::from_iter(shards.iter().map(describe_shard));
    let ahead = wrong_log_time(shards.iter().map(|shard| (shard.id, shard.offset_millis.max(0))));
    lines.extend(ahead.iter().map(ToString::to_string));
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
    Err(Error::LogTimeUnknown { shards: list("shard", &not_answered) })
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
