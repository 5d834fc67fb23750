//! Routes for cluster monitoring, membership changes and backups.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use api_model::request::{ClusterChangeBody, NodeReplacementBody, Valid};
use api_model::{
    AuditReport, ClusterChange, ClusterChangeStatus, ClusterStatus, ConsistentCut, ReplacementStatus, schemas,
};
use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::{Command, GroupId, ProductId, ShardId};
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use utoipa::openapi::Object;

use super::activity_details;
use super::change_body::to_change;
use crate::backend_api::{
    ClusterChangeError, NodeReplacement, ReplacementError, ShardSnapshot, SnapshotExportError, SubmitError,
};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{AuthRequirement, get, parameters, post, put};
use crate::handler::operator_change;
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteSet, RouteTable};
use crate::http::identity::Role;
use crate::http::path_id::{NodeId, PathId, ShardNumber};
use crate::http::problem::{ErrorCode, Problem};
use crate::products::reads::check_product_exists;

/// Timeout for an audit. It is longer than for other requests, because an audit recounts every reservation
/// and order on every replica.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for creating a shard's snapshot. The file is written completely before its first byte is sent.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for reading about a megabyte of events or archived orders from a busy disk.
const EXPORT_READ_TIMEOUT: Duration = Duration::from_secs(30);
const BINARY_MEDIA_TYPE: &str = "application/octet-stream";
// Error messages use the three `*_EXPECTED` texts to describe a valid query parameter.
const POSITION_EXPECTED: &str = "a non-negative integer";
const FILE_NAME_EXPECTED: &str = "the name of an archive file, as `NUMBER-VERSION-CHECKSUM.orders`";
const CUT_SNAPSHOT_NAME_EXPECTED: &str = "a `capture` from the response to `POST /v1/cluster/cuts`";
const OPENMETRICS_MEDIA_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/audit", "audit", "Run a consistency audit")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description(
            "Recounts all reservations, orders, payments and refunds on every replica. This can take up \
             to a minute.",
        )
        .parameters([parameters::optional_query_parameter(
            "product_id",
            schemas::product_id(),
            "Only audit this product.",
        )])
        .json_response::<AuditReport>(200, "Returns the audit report.")
        .error_codes(&[ErrorCode::NotFound])
        .register(table, RouteCategory::Operator, run_audit);

    get("/v1/cluster", "get_cluster", "Retrieve the cluster status")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description("Works without a quorum.")
        .parameters([parameters::optional_query_parameter(
            "group",
            schemas::product_group_id(),
            "Limit `sales` to this group.",
        )])
        .json_response::<ClusterStatus>(200, "Returns the nodes, shards and leaders as seen by this node.")
        .register(table, RouteCategory::Operator, get_cluster_status);

    post("/v1/cluster/resume", "resume_cluster", "Resume a restored cluster")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Ends the pause that `flashsale restore` began. After an error, some shards may have \
             resumed; repeat the request.",
        )
        .json_response::<ClusterStatus>(200, "Every shard has resumed. Returns the cluster status.")
        .register(table, RouteCategory::Operator, resume_cluster);

    put("/v1/cluster/change", "change_cluster", "Start or abort a cluster change")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Starts the change, which the cluster then finishes on its own. Repeating the request returns \
             the progress. Only one change can be in progress.",
        )
        .request_body::<ClusterChangeBody>()
        .json_response::<ClusterChangeStatus>(200, "Returns the progress of the change.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, change_cluster);

    put("/v1/cluster/nodes/{id}/replacement", "replace_node", "Replace a node")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Advances the replacement as far as possible without waiting. Repeat the request until `done` is \
             `true`, or use `flashsale cluster replace`, which does this for you. The request is safe to \
             repeat after any failure. Send it to a third node, because the old and the new node return 503. \
             The new node needs an ID that the cluster has never used. Returns 409 if another member is \
             unreachable, or if the new node is unreachable, belongs to another cluster or has its own \
             history. Also returns 409 if the old node is not a member and was not replaced by this new \
             node, or if a different node is already replacing it. Completed steps are kept.",
        )
        .request_body::<NodeReplacementBody>()
        .json_response::<ReplacementStatus>(200, "Returns the progress of the replacement.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, replace_node);

    get("/v1/cluster/shards/{id}/snapshot", "get_snapshot", "Download a shard snapshot")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "The snapshot has every write to the shard that was acknowledged before the request. After a \
             503, use another node.",
        )
        .raw_response(BINARY_MEDIA_TYPE, "Returns the snapshot file, which includes checksums.")
        .response_headers(&[("Log-Index", "The last log index that the snapshot includes.")])
        .register(table, RouteCategory::Operator, download_snapshot);

    post("/v1/cluster/cuts", "create_cut", "Capture the shards that have lanes")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Used by `flashsale backup`. Briefly pauses transfers between lanes, and captures a snapshot of \
             each shard that has a lane. The snapshots have every write that was acknowledged before the \
             request. Returns 503 if one of the shards has no leader, or the pause would exceed 2 seconds; \
             repeat the request.",
        )
        .json_response::<ConsistentCut>(200, "Returns the name of each shard's capture.")
        .register(table, RouteCategory::Operator, create_consistent_cut);

    get("/v1/cluster/shards/{id}/capture", "get_capture", "Download a shard's snapshot from a cut")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Any node serves a capture. It expires after an hour, or 3 minutes after a download. After a 404 \
             or 503, take a new cut.",
        )
        .parameters([parameters::make_required(parameters::optional_query_parameter(
            "name",
            backup_snapshot_name_schema(),
            "The capture's name.",
        ))])
        .raw_response(BINARY_MEDIA_TYPE, "Returns the snapshot file, which includes checksums.")
        .response_headers(&[("Log-Index", "The last log index that the snapshot includes.")])
        .register(table, RouteCategory::Operator, download_cut_snapshot);

    let position_parameter = |name, description| {
        parameters::make_required(parameters::optional_query_parameter(
            name,
            schemas::integer(0, u64::MAX >> 1),
            description,
        ))
    };
    get("/v1/cluster/shards/{id}/journal", "get_journal_page", "Download a page of a shard's journal")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Used by `flashsale backup`. Erased buyers are redacted. The binary format is internal. Returns \
             503 if this node has not applied `through`, or is still fetching the next event; use another \
             node.",
        )
        .parameters([
            position_parameter("after", "The sequence number of the event before the page."),
            position_parameter(
                "through",
                "The sequence number of the snapshot's last event. Must be above `after`.",
            ),
        ])
        .raw_response(
            BINARY_MEDIA_TYPE,
            "Returns about 1 MiB of events, or the end of a gap, with a checksum.",
        )
        .register(table, RouteCategory::Operator, download_journal_page);

    get("/v1/cluster/shards/{id}/archive", "get_archive_file", "Download an archive file")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description(
            "Used by `flashsale backup`. Returns 409 if the file was replaced, or still has restored orders \
             or an erased buyer; continue with a newer snapshot. Returns 503 if this node has not applied \
             `log_index`, or lacks the file; use another node.",
        )
        .parameters([
            parameters::make_required(parameters::optional_query_parameter(
                "file",
                archive_file_name_schema(),
                "The file's name.",
            )),
            position_parameter("log_index", "The log index of the snapshot that lists the file."),
        ])
        .raw_response(BINARY_MEDIA_TYPE, "Returns the file. Its name includes its checksum.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, download_archive_file);

    let operation = get("/metrics", "get_metrics", "Retrieve node metrics")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description(
            "If the node has an admin listener, this endpoint is served there and requires no token.",
        )
        .raw_response(
            "application/openmetrics-text",
            "Returns the metrics in OpenMetrics format, for Prometheus.",
        );
    match table.route_set {
        RouteSet::Admin => operation.register(table, RouteCategory::Operator, get_metrics_without_token),
        RouteSet::All | RouteSet::Public => operation.register(table, RouteCategory::Operator, get_metrics),
    }
}

async fn run_audit(request: ApiRequest) -> Result<Response, Problem> {
    let product =
        request.parse_query(&["product_id"])?.parse_param::<ProductId>("product_id", ProductId::EXPECTED)?;
    let context = request.authorize()?;
    if let Some(product) = &product {
        check_product_exists(&context, product, request.deadline).await?;
    }
    let report =
        with_deadline(Instant::now() + AUDIT_TIMEOUT, context.backend.cluster_admin.audit(product)).await;
    Ok(json_response(StatusCode::OK, &report.ok_or(SubmitError::Unavailable)?))
}

async fn get_cluster_status(request: ApiRequest) -> Result<Response, Problem> {
    let group = request.query_param("group").map(|text| text.parse::<GroupId>()).transpose();
    let group = group.map_err(|_| Problem::invalid_field("group", GroupId::EXPECTED))?;
    let context = request.authorize()?;
    respond_with_status(&context, group, request.deadline).await
}

async fn respond_with_status(
    context: &HandlerContext,
    group: Option<GroupId>,
    deadline: Instant,
) -> Result<Response, Problem> {
    let status = with_deadline(deadline, context.backend.cluster_admin.cluster_status(group)).await;
    Ok(json_response(StatusCode::OK, &status.ok_or(SubmitError::Unavailable)?))
}

async fn change_cluster(mut request: ApiRequest) -> Result<Response, Problem> {
    let body = request.parse_body::<ClusterChangeBody>().await?;
    let is_dry_run = body.dry_run;
    let change = to_change(body)?;
    if is_dry_run {
        operator_change::skip_record();
    }
    let context = request.authorize()?;
    let unavailable = |reason: String| Problem::new(ErrorCode::Unavailable, reason).with_retry_after(1);
    let cluster_admin = &*context.backend.cluster_admin;
    // Refuse if this node has not joined yet, because its view of the cluster is then incomplete.
    // A node may be unready only because of the address that the request corrects.
    if !matches!(change, ClusterChange::SetAddress { .. }) {
        cluster_admin.check_ready().map_err(unavailable)?;
    }
    let result =
        with_deadline(request.deadline, cluster_admin.change_cluster(change.clone(), is_dry_run)).await;
    let status = result.ok_or(SubmitError::OutcomeUnknown)?.map_err(|error| match error {
        ClusterChangeError::Refused(reason) => Problem::new(ErrorCode::Conflict, reason),
        ClusterChangeError::Unavailable(reason) => unavailable(reason),
    })?;
    activity_details::describe_change(&change, status.done);
    Ok(json_response(StatusCode::OK, &status))
}

/// Advances a node replacement. The client repeats the request until it is done.
async fn replace_node(
    PathId(old_node_id): PathId<NodeId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let Valid::<NodeReplacementBody> { new: new_node, peer: peer_address } =
        request.parse_body::<NodeReplacementBody>().await?;
    let context = request.authorize()?;
    if context.backend.cluster_admin.check_ready().is_err() {
        return Err(SubmitError::Unavailable.into());
    }
    let replacement = NodeReplacement { old_node: u64::from(old_node_id.get()), new_node, peer_address };
    let result =
        with_deadline(request.deadline, context.backend.cluster_admin.replace_node(replacement)).await;
    let status = result.ok_or(SubmitError::OutcomeUnknown)?;
    let status = status.map_err(|error| match error {
        ReplacementError::Refused(reason) => Problem::new(ErrorCode::Conflict, reason),
        ReplacementError::WrongNode => Problem::new(
            ErrorCode::Unavailable,
            "this node is being added or removed; send the request to another member",
        )
        .with_retry_after(1),
    })?;
    let progress = if status.done { "done" } else { "in progress" };
    operator_change::describe(&format!("by node {new_node}, {progress}"));
    Ok(json_response(StatusCode::OK, &status))
}

/// Streams a snapshot that includes every write acknowledged before the request.
async fn download_snapshot(
    PathId(shard): PathId<ShardNumber>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let deadline = Instant::now() + SNAPSHOT_TIMEOUT;
    stream_snapshot(context.backend.cluster_admin.export_snapshot(shard, deadline), deadline).await
}

/// Takes a consistent cut (a set of mutually consistent snapshots) for a backup. A product's stock can be
/// split across shards, so those shards are snapshotted while no units move between them.
async fn create_consistent_cut(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let cut = with_deadline(
        Instant::now() + EXPORT_READ_TIMEOUT,
        context.backend.cluster_admin.take_consistent_cut(),
    )
    .await;
    Ok(json_response(StatusCode::OK, &cut.ok_or(SubmitError::Unavailable)?.map_err(export_problem)?))
}

/// Streams one of the shard snapshots that [`create_consistent_cut`] took.
async fn download_cut_snapshot(
    PathId(shard): PathId<ShardNumber>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let query = request.parse_query(&["name"])?;
    let name = query.get("name").ok_or_else(|| Problem::invalid_field("name", CUT_SNAPSHOT_NAME_EXPECTED))?;
    let context = request.authorize()?;
    let deadline = Instant::now() + SNAPSHOT_TIMEOUT;
    stream_snapshot(context.backend.cluster_admin.export_cut_snapshot(shard, name, deadline), deadline).await
}

async fn stream_snapshot(
    snapshot_export: impl Future<Output = Result<ShardSnapshot, SnapshotExportError>>,
    deadline: Instant,
) -> Result<Response, Problem> {
    let snapshot = with_deadline(deadline, snapshot_export).await;
    let snapshot = snapshot.ok_or(SubmitError::Unavailable)?.map_err(export_problem)?;
    let mut response = Response::new(Body::from_stream(snapshot.content));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(BINARY_MEDIA_TYPE));
    headers.insert(header::CONTENT_LENGTH, snapshot.size_bytes.into());
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert("log-index", snapshot.last_log_index.into());
    Ok(response)
}

/// Returns a page of a shard's events, for a backup.
async fn download_journal_page(
    PathId(shard): PathId<ShardNumber>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let query = request.parse_query(&["after", "through"])?;
    let after: Option<u64> = query.parse_param("after", POSITION_EXPECTED)?;
    let after = after.ok_or_else(|| Problem::invalid_field("after", POSITION_EXPECTED))?;
    let through: Option<u64> = query.parse_param("through", POSITION_EXPECTED)?;
    let through = through.ok_or_else(|| Problem::invalid_field("through", POSITION_EXPECTED))?;
    let context = request.authorize()?;
    if through <= after {
        return Err(Problem::invalid_field("through", "an integer above `after`"));
    }
    binary_response(context.backend.cluster_admin.read_journal_page(shard, after, through)).await
}

async fn download_archive_file(
    PathId(shard): PathId<ShardNumber>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let query = request.parse_query(&["file", "log_index"])?;
    let name = query.get("file").ok_or_else(|| Problem::invalid_field("file", FILE_NAME_EXPECTED))?;
    let log_index = query.parse_param("log_index", POSITION_EXPECTED)?;
    let log_index = log_index.ok_or_else(|| Problem::invalid_field("log_index", POSITION_EXPECTED))?;
    let context = request.authorize()?;
    binary_response(context.backend.cluster_admin.read_archive_file(shard, name, log_index)).await
}

async fn binary_response(
    content_future: impl Future<Output = Result<Bytes, SnapshotExportError>>,
) -> Result<Response, Problem> {
    let content = with_deadline(Instant::now() + EXPORT_READ_TIMEOUT, content_future).await;
    let content = content.ok_or(SubmitError::Unavailable)?.map_err(export_problem)?;
    Ok(([(header::CONTENT_TYPE, BINARY_MEDIA_TYPE), (header::CACHE_CONTROL, "no-store")], content)
        .into_response())
}

fn export_problem(error: SnapshotExportError) -> Problem {
    match error {
        SnapshotExportError::ShardNotFound => Problem::not_found(),
        SnapshotExportError::CutSnapshotNotFound => {
            Problem::new(ErrorCode::NotFound, "the capture is unknown or has expired; take a new cut")
        }
        SnapshotExportError::InvalidFileName => Problem::invalid_field("file", FILE_NAME_EXPECTED),
        SnapshotExportError::FileOutdated => Problem::new(
            ErrorCode::Conflict,
            "the archive file was replaced, or must be rewritten first; download a newer snapshot",
        ),
        SnapshotExportError::Unavailable => SubmitError::Unavailable.into(),
    }
}

/// Returns the metrics to a caller with any API token.
async fn get_metrics(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.unchecked_context();
    context.authenticator.require_api_token(&request.headers)?;
    scrape(context).await
}

async fn get_metrics_without_token(request: ApiRequest) -> Result<Response, Problem> {
    scrape(request.unchecked_context()).await
}

/// Uses a thread that serves no requests, because the collectors visit every product.
async fn scrape(context: HandlerContext) -> Result<Response, Problem> {
    let permit = Arc::clone(&context.scrape_permit).acquire_owned().await;
    let registry = Arc::clone(&context.metrics_registry);
    let rendered = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        render_metrics(&registry)
    });
    rendered.await.map_err(|_| Problem::internal())?
}

fn render_metrics(registry: &Mutex<Registry>) -> Result<Response, Problem> {
    let mut text = String::new();
    // Poisoning is harmless: a collector that panics under the lock does not modify the registry.
    let registry = registry.lock().unwrap_or_else(PoisonError::into_inner);
    encode(&mut text, &registry).map_err(|error| {
        tracing::error!(%error, "failed to encode metrics");
        Problem::internal()
    })?;
    Ok(([(header::CONTENT_TYPE, OPENMETRICS_MEDIA_TYPE)], text).into_response())
}

async fn resume_cluster(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let resumes: Vec<_> = (0..context.backend.shard_client.shard_count())
        .map(|shard| context.submit(ShardId(shard), Command::ResumeShard, None, request.deadline))
        .collect();
    let results = futures_util::future::join_all(resumes).await;
    let has_effect = results.iter().any(Result::is_ok);
    match results.into_iter().find_map(Result::err) {
        Some(_) if has_effect => Err(Problem::from(SubmitError::OutcomeUnknown)
            .with_detail("only some shards have resumed; check that every shard has a leader, and retry")),
        Some(problem) => Err(problem),
        None => respond_with_status(&context, None, request.deadline).await,
    }
}

/// The name of a shard snapshot that was taken for a backup.
fn backup_snapshot_name_schema() -> Object {
    schemas::string().pattern(Some("^[0-9]{1,10}-[0-9a-f]{16}$")).build()
}

fn archive_file_name_schema() -> Object {
    schemas::string()
        .pattern(Some(r"^(0|[1-9][0-9]{0,17})-(0|[1-9][0-9]{0,17})-[0-9a-f]{32}\.orders$"))
        .build()
}
