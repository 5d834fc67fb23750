//! Cluster monitoring and administration.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::ProductId;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;

use super::products;
use super::table::{RouteGroup, RouteSet, RouteTable};
use crate::backend::Ports;
use crate::body::{ClusterChangeForm, ReplacementForm};
use crate::call::Call;
use crate::context::{Context, with_deadline};
use crate::identity::Role;
use crate::openapi::{Access, get, parameters, post, put};
use crate::path_id::{NodeId, PathId, ShardNumber};
use crate::port::{
    AuditReport, ClusterAdmin, ClusterChangeError, ClusterChangeStatus, ClusterStatus, Cut, Replacement,
    ReplacementError, ReplacementStatus, ShardSnapshot, SnapshotExportError, SubmitError,
};
use crate::problem::{Code, Problem};
use crate::responses::json;
use crate::schemas;

/// Timeout for an audit. It is longer than for other requests, because an audit recounts every reservation
/// and order on every replica.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for creating the snapshot. The file is written completely before its first byte is sent.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for reading about a megabyte of events or archived orders from a busy disk.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const BINARY: &str = "application/octet-stream";
const POSITION_EXPECTED: &str = "a non-negative integer";
const FILE_NAME_EXPECTED: &str = "the name of an archive file, as `NUMBER-VERSION-CHECKSUM.orders`";
const CAPTURE_EXPECTED: &str = "a `capture` from the response to `POST /v1/cluster/cuts`";
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/v1/audit", "audit", "Run a consistency audit")
        .access(Access::Role(Role::Viewer))
        .description(
            "Recounts all reservations, orders, payments and refunds on every replica. This can take up \
             to a minute.",
        )
        .parameters([parameters::query("product_id", schemas::product_id(), "Only audit this product.")])
        .json_response::<AuditReport>(200, "Returns the audit report.")
        .errors(&[Code::NotFound])
        .serve(table, RouteGroup::Operator, audit);
    get("/v1/cluster", "get_cluster", "Retrieve the cluster status")
        .access(Access::Role(Role::Viewer))
        .json_response::<ClusterStatus>(200, "Returns the nodes, shards and leaders as seen by this node.")
        .serve(table, RouteGroup::Operator, status);
    put("/v1/cluster/change", "change_cluster", "Add nodes, remove a node or rebalance")
        .access(Access::Role(Role::Admin))
        .description(
            "Starts the change, which the cluster then finishes on its own. Repeating the request returns \
             the progress. Only one change can be in progress.",
        )
        .request_body::<ClusterChangeForm>()
        .json_response::<ClusterChangeStatus>(200, "Returns the progress of the change.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, change_cluster);
    put("/v1/cluster/nodes/{id}/replacement", "replace_node", "Replace a node")
        .access(Access::Role(Role::Admin))
        .description(
            "Advances the replacement as far as possible without waiting. Repeat the request until \
             `done` is `true`, or use `flashsale cluster replace`, which does this for you.",
        )
        .request_body::<ReplacementForm>()
        .json_response::<ReplacementStatus>(200, "Returns the progress of the replacement.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, replace_node);
    get("/v1/cluster/shards/{id}/snapshot", "get_snapshot", "Download a shard snapshot")
        .access(Access::Role(Role::Admin))
        .raw_response(BINARY, "Returns the snapshot file, which includes checksums.")
        .response_headers(&[("Log-Index", "The last log index that the snapshot includes.")])
        .serve(table, RouteGroup::Operator, snapshot);
    post("/v1/cluster/cuts", "create_cut", "Capture the shards that have lanes")
        .access(Access::Role(Role::Admin))
        .description(
            "Used by `flashsale backup`. Briefly pauses transfers between lanes, and captures a snapshot of \
             each shard that has a lane.",
        )
        .json_response::<Cut>(200, "Returns the name of each shard's capture.")
        .serve(table, RouteGroup::Operator, cut);
    get("/v1/cluster/shards/{id}/capture", "get_capture", "Download a shard's snapshot from a cut")
        .access(Access::Role(Role::Admin))
        .parameters([parameters::required(parameters::query(
            "name",
            schemas::capture_name(),
            "The capture's name.",
        ))])
        .raw_response(BINARY, "Returns the snapshot file, which includes checksums.")
        .response_headers(&[("Log-Index", "The last log index that the snapshot includes.")])
        .serve(table, RouteGroup::Operator, capture);
    let position = |name, description| {
        parameters::required(parameters::query(name, schemas::integer(0, u64::MAX >> 1), description))
    };
    get("/v1/cluster/shards/{id}/journal", "get_journal_page", "Download a page of a shard's journal")
        .access(Access::Role(Role::Admin))
        .description("Used by `flashsale backup`. Erased buyers are redacted.")
        .parameters([
            position("after", "The sequence number of the event before the page."),
            position("through", "The sequence number of the snapshot's last event. Must be above `after`."),
        ])
        .raw_response(BINARY, "Returns about 1 MiB of events, or the end of a gap, with a checksum.")
        .serve(table, RouteGroup::Operator, journal_page);
    get("/v1/cluster/shards/{id}/archive", "get_archive_file", "Download an archive file")
        .access(Access::Role(Role::Admin))
        .description("Used by `flashsale backup`. After a conflict, continue with a newer snapshot.")
        .parameters([
            parameters::required(parameters::query("file", schemas::archive_file_name(), "The file's name.")),
            position("log_index", "The log index of the snapshot that lists the file."),
        ])
        .raw_response(BINARY, "Returns the file. Its name includes its checksum.")
        .errors(&[Code::Conflict])
        .serve(table, RouteGroup::Operator, archive_file);
    let operation = get("/metrics", "get_metrics", "Retrieve node metrics")
        .access(Access::Role(Role::Viewer))
        .description(
            "If the node has an admin listener, this endpoint is served there and requires no token.",
        )
        .raw_response(
            "application/openmetrics-text",
            "Returns the metrics in OpenMetrics format, for Prometheus.",
        );
    match table.route_set {
        RouteSet::Admin => operation.serve(table, RouteGroup::Operator, metrics_without_token),
        RouteSet::All | RouteSet::Public => operation.serve(table, RouteGroup::Operator, metrics),
    }
}

async fn audit<P: Ports>(State(context): State<Context<P>>, call: Call) -> Result<Response, Problem> {
    let product = call.query(&["product_id"])?.parse_param::<ProductId>("product_id", ProductId::EXPECTED)?;
    context.authenticator.authorize_operator(&call.headers, Role::Viewer)?;
    if let Some(product) = &product {
        products::check_exists(&context, product, call.deadline).await?;
    }
    let report =
        with_deadline(Instant::now() + AUDIT_TIMEOUT, context.ports.cluster_admin().audit(product)).await;
    Ok(json(StatusCode::OK, &report.ok_or(SubmitError::Unavailable)?))
}

async fn status<P: Ports>(State(context): State<Context<P>>, call: Call) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Viewer)?;
    let status = with_deadline(call.deadline, context.ports.cluster_admin().cluster_status()).await;
    Ok(json(StatusCode::OK, &status.ok_or(SubmitError::Unavailable)?))
}

async fn change_cluster<P: Ports>(
    State(context): State<Context<P>>,
    mut call: Call,
) -> Result<Response, Problem> {
    let (change, is_dry_run) = call.parse_body::<ClusterChangeForm>().await?.validate()?;
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let unavailable = |reason: String| Problem::new(Code::Unavailable, reason).retry_after(1);
    let admin = context.ports.cluster_admin();
    // A node that has not joined yet has an incomplete view of the cluster.
    admin.check_ready().map_err(unavailable)?;
    let result = with_deadline(call.deadline, admin.change_cluster(change, is_dry_run)).await;
    let status = result.ok_or(SubmitError::OutcomeUnknown)?.map_err(|error| match error {
        ClusterChangeError::Refused(reason) => Problem::new(Code::Conflict, reason),
        ClusterChangeError::Unavailable(reason) => unavailable(reason),
    })?;
    Ok(json(StatusCode::OK, &status))
}

/// Advances a node replacement. The client repeats the request until it is done.
async fn replace_node<P: Ports>(
    State(context): State<Context<P>>,
    PathId(old): PathId<NodeId>,
    mut call: Call,
) -> Result<Response, Problem> {
    let (new, peer) = call.parse_body::<ReplacementForm>().await?.validate()?;
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    if context.ports.cluster_admin().check_ready().is_err() {
        return Err(SubmitError::Unavailable.into());
    }
    let replacement = Replacement { old: u64::from(old.get()), new, peer };
    let result = with_deadline(call.deadline, context.ports.cluster_admin().replace_node(replacement)).await;
    let status = result.ok_or(SubmitError::OutcomeUnknown)?;
    let status = status.map_err(|error| match error {
        ReplacementError::Refused(reason) => Problem::new(Code::Conflict, reason),
        ReplacementError::WrongNode => Problem::new(
            Code::Unavailable,
            "this node is being added or removed; send the request to another member",
        )
        .retry_after(1),
    })?;
    Ok(json(StatusCode::OK, &status))
}

/// Streams a snapshot that includes every write acknowledged before the request.
async fn snapshot<P: Ports>(
    State(context): State<Context<P>>,
    PathId(shard): PathId<ShardNumber>,
    call: Call,
) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let deadline = Instant::now() + SNAPSHOT_TIMEOUT;
    stream_snapshot(context.ports.cluster_admin().snapshot(shard, deadline), deadline).await
}

/// Takes a consistent cut for a backup: snapshots of all shards that share a product's stock, taken while no
/// units move between them.
async fn cut<P: Ports>(State(context): State<Context<P>>, call: Call) -> Result<Response, Problem> {
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let cut = with_deadline(Instant::now() + READ_TIMEOUT, context.ports.cluster_admin().cut()).await;
    Ok(json(StatusCode::OK, &cut.ok_or(SubmitError::Unavailable)?.map_err(export_problem)?))
}

/// Streams a capture: one shard's snapshot from a cut.
async fn capture<P: Ports>(
    State(context): State<Context<P>>,
    PathId(shard): PathId<ShardNumber>,
    call: Call,
) -> Result<Response, Problem> {
    let query = call.query(&["name"])?;
    let name = query.get("name").ok_or_else(|| Problem::invalid_field("name", CAPTURE_EXPECTED))?;
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    let deadline = Instant::now() + SNAPSHOT_TIMEOUT;
    stream_snapshot(context.ports.cluster_admin().capture(shard, name, deadline), deadline).await
}

async fn stream_snapshot(
    open: impl Future<Output = Result<ShardSnapshot, SnapshotExportError>>,
    deadline: Instant,
) -> Result<Response, Problem> {
    let snapshot = with_deadline(deadline, open).await;
    let snapshot = snapshot.ok_or(SubmitError::Unavailable)?.map_err(export_problem)?;
    let mut response = Response::new(Body::from_stream(snapshot.content));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(BINARY));
    headers.insert(header::CONTENT_LENGTH, snapshot.size_bytes.into());
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert("log-index", snapshot.index.into());
    Ok(response)
}

/// Returns a page of a shard's events, for a backup.
async fn journal_page<P: Ports>(
    State(context): State<Context<P>>,
    PathId(shard): PathId<ShardNumber>,
    call: Call,
) -> Result<Response, Problem> {
    let query = call.query(&["after", "through"])?;
    let after: Option<u64> = query.parse_param("after", POSITION_EXPECTED)?;
    let after = after.ok_or_else(|| Problem::invalid_field("after", POSITION_EXPECTED))?;
    let through: Option<u64> = query.parse_param("through", POSITION_EXPECTED)?;
    let through = through.ok_or_else(|| Problem::invalid_field("through", POSITION_EXPECTED))?;
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    if through <= after {
        return Err(Problem::invalid_field("through", "an integer above `after`"));
    }
    download(context.ports.cluster_admin().journal_page(shard, after, through)).await
}

async fn archive_file<P: Ports>(
    State(context): State<Context<P>>,
    PathId(shard): PathId<ShardNumber>,
    call: Call,
) -> Result<Response, Problem> {
    let query = call.query(&["file", "log_index"])?;
    let name = query.get("file").ok_or_else(|| Problem::invalid_field("file", FILE_NAME_EXPECTED))?;
    let log_index = query.parse_param("log_index", POSITION_EXPECTED)?;
    let log_index = log_index.ok_or_else(|| Problem::invalid_field("log_index", POSITION_EXPECTED))?;
    context.authenticator.authorize_operator(&call.headers, Role::Admin)?;
    download(context.ports.cluster_admin().archive_file(shard, name, log_index)).await
}

async fn download(
    read: impl Future<Output = Result<Bytes, SnapshotExportError>>,
) -> Result<Response, Problem> {
    let content = with_deadline(Instant::now() + READ_TIMEOUT, read).await;
    let content = content.ok_or(SubmitError::Unavailable)?.map_err(export_problem)?;
    Ok(([(header::CONTENT_TYPE, BINARY), (header::CACHE_CONTROL, "no-store")], content).into_response())
}

fn export_problem(error: SnapshotExportError) -> Problem {
    match error {
        SnapshotExportError::ShardNotFound => Problem::not_found(),
        SnapshotExportError::CaptureNotFound => {
            Problem::new(Code::NotFound, "the capture is unknown or has expired; take a new cut")
        }
        SnapshotExportError::InvalidFileName => Problem::invalid_field("file", FILE_NAME_EXPECTED),
        SnapshotExportError::FileOutdated => Problem::new(
            Code::Conflict,
            "the archive file was replaced, or must be rewritten first; download a newer snapshot",
        ),
        SnapshotExportError::Unavailable => SubmitError::Unavailable.into(),
    }
}

/// Returns the metrics to a caller with any API token.
async fn metrics<P: Ports>(State(context): State<Context<P>>, call: Call) -> Result<Response, Problem> {
    context.authenticator.authorize_viewer(&call.headers)?;
    render_metrics(&context.registry)
}

async fn metrics_without_token<P: Ports>(State(context): State<Context<P>>) -> Result<Response, Problem> {
    render_metrics(&context.registry)
}

fn render_metrics(registry: &Mutex<Registry>) -> Result<Response, Problem> {
    let mut text = String::new();
    // Poisoning is harmless: a collector that panics under the lock does not modify the registry.
    let registry = registry.lock().unwrap_or_else(PoisonError::into_inner);
    encode(&mut text, &registry).map_err(|error| {
        tracing::error!(%error, "failed to encode metrics");
        Problem::internal()
    })?;
    Ok(([(header::CONTENT_TYPE, OPENMETRICS)], text).into_response())
}
