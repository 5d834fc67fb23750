//! `GET /v1/cluster/shards/{id}/snapshot`: downloads a shard's state for a backup.

use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, header};
use axum::response::Response;

use crate::backend::Ports;
use crate::call::Call;
use crate::context::{Context, with_deadline};
use crate::identity::Role;
use crate::path_id::{PathId, ShardNumber};
use crate::port::{Operations, SnapshotExportError, SubmitError};
use crate::problem::Problem;

/// Timeout for creating the snapshot. The file is written completely before its first byte is sent.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);

/// Streams a snapshot that includes every write acknowledged before the request.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(ShardNumber(shard)): PathId<ShardNumber>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    context.identity.authorize_operator(&call.headers, Role::Admin)?;
    let deadline = Instant::now() + SNAPSHOT_TIMEOUT;
    let snapshot = with_deadline(deadline, context.ports.operations().snapshot(shard, deadline)).await;
    let snapshot = snapshot.ok_or(SubmitError::Unavailable)?.map_err(|error| match error {
        SnapshotExportError::ShardNotFound => Problem::not_found(),
        SnapshotExportError::Unavailable => SubmitError::Unavailable.into(),
    })?;
    let mut response = Response::new(Body::from_stream(snapshot.content));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(header::CONTENT_LENGTH, snapshot.bytes.into());
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert("log-index", snapshot.index.into());
    Ok(response)
}
