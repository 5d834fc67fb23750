//! `flashsale cluster compact`: removes erased buyers from the write-ahead logs.

use std::time::Duration;

use api_model::{Compaction, NodeCompaction};

use super::{ApiRequest, ConnectionArgs, Error};
use crate::output;

/// Slightly longer than the server's own limit.
const TIMEOUT: Duration = Duration::from_secs(310);

/// Compacts every node's log, so that erased buyers leave the write-ahead logs and snapshots.
///
/// Each node writes a snapshot of each of its shards, so avoid this at the peak of a sale. The command exits
/// with status 1 unless every node has finished, and is safe to repeat. The event journal keeps an erased
/// buyer until `events.retention` has passed.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(Args { connection }: Args) -> Result<(), Error> {
    let api = connection.api_client()?;
    // Selects a node that responds, so that a hung one does not cost the long timeout.
    api.call(ApiRequest::get("/v1/cluster")).await?;
    let response = api.call(ApiRequest::post_empty("/v1/cluster/compactions").timeout(TIMEOUT)).await?;
    let json = response.raw_body.clone();
    let Compaction { done, nodes } = response.json()?;
    let lines = nodes.into_iter().map(|NodeCompaction { id, error }| match error {
        None => format!("node {id}: compacted"),
        Some(error) => format!("node {id}: not compacted: {error}"),
    });
    output::print_line(if connection.json { json } else { Vec::from_iter(lines).join("\n") });
    if done { Ok(()) } else { Err(Error::CompactionIncomplete) }
}
