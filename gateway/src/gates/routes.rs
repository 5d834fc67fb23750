//! The routes with which an operator reads and changes gates.

use std::sync::Arc;

use api_model::request::{Body, EvictionBody, GateBody};
use api_model::{GateHistoryJson, GateJson, GateListJson};
use axum::http::StatusCode;
use axum::response::Response;
use engine::access::AccessCommand;
use engine::types::gate::GateAction;
use engine::{Command, GroupId, ProductId, Query, ShardId, ShardResponse};
use futures_util::future::try_join_all;

use super::local::{LocalGates, no_such_gate};
use super::settings_body::{parse_network, setting_for_addresses, to_action};
use crate::groups::changes::submit_group_command;
use crate::handler::api_request::ApiRequest;
use crate::handler::openapi::{AuthRequirement, ResponseObject, delete, get, post, put};
use crate::handler::responses::{json_response, with_replayed_header};
use crate::handler::route_table::{RouteCategory, RouteTable, with_state};
use crate::http::identity::Role;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};

const PATH: &str = "/v1/gates/{name}";
/// Fits the longest lists.
const BODY_BYTES_MAX: usize = 256 * 1024;

pub(crate) fn declare_routes(table: &mut RouteTable, gates: &Arc<LocalGates>) {
    get("/v1/gates", "list_gates", "List gates")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<GateListJson>(200, "Returns all gates, by name.")
        .register(table, RouteCategory::Operator, list_gates);
    get(PATH, "get_gate", "Retrieve a gate")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<GateJson>(200, "Returns the gate.")
        .register(table, RouteCategory::Operator, with_state(gates, get_gate));
    put(PATH, "put_gate", "Create or replace a gate")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .accepts_idempotency_key()
        .description(
            "Visitors keep their places and passes, unless an open gate gets an `opens_at` in the future.",
        )
        .request_body::<GateBody>()
        .json_response::<GateJson>(200, "Returns the gate.")
        .error_codes(&[ErrorCode::BuyersWaiting, ErrorCode::PreconditionFailed])
        .register(table, RouteCategory::Operator, with_state(gates, put_gate));
    delete(PATH, "delete_gate", "Delete a gate")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .accepts_idempotency_key()
        .description("Opens the site to everyone, including those who wait.")
        .json_response::<GateJson>(200, "Returns the deleted gate.")
        .register(table, RouteCategory::Operator, with_state(gates, delete_gate));

    get("/v1/gates/{name}/history", "get_gate_history", "Retrieve a gate's history")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<GateHistoryJson>(200, "Returns up to an hour of samples from this node's memory.")
        .register(table, RouteCategory::Operator, with_state(gates, get_history));
    post("/v1/gates/{name}/evictions", "evict_from_gate", "Evict an address")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .accepts_idempotency_key()
        .description("Ends its places and passes. Its visitors can join again unless it is blocked.")
        .request_body::<EvictionBody>()
        .json_response::<GateJson>(200, "Returns the gate. A large eviction can still be in progress.")
        .register(table, RouteCategory::Operator, with_state(gates, evict));
}

impl ResponseObject for GateJson {}
impl ResponseObject for GateListJson {}
impl ResponseObject for GateHistoryJson {}

async fn list_gates(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let deadline = request.deadline;
    let shards = (0..context.backend.shard_client.shard_count()).map(ShardId);
    let mut data = Vec::new();
    for response in try_join_all(shards.map(|shard| context.query(shard, Query::Gates, deadline))).await? {
        let ShardResponse::Gates(gates) = response else {
            return Err(Problem::unexpected_response(&response));
        };
        data.extend(gates.iter().filter(|gate| !gate.is_deleted).map(GateJson::from));
    }
    data.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(json_response(StatusCode::OK, &GateListJson { data }))
}

async fn get_gate(
    gates: Arc<LocalGates>,
    PathId(name): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let gate = gates.read_gate(&request.authorize()?, &name, request.deadline).await?;
    if gate.view.is_deleted {
        Err(no_such_gate())
    } else {
        Ok(json_response(StatusCode::OK, &GateJson::from(&gate.view)))
    }
}

async fn put_gate(
    gates: Arc<LocalGates>,
    PathId(name): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    request.raise_body_limit(BODY_BYTES_MAX);
    let body = request.parse_body::<GateBody>().await?;
    let setting_for_addresses = setting_for_addresses(&body);
    let action = to_action(body)?;
    let context = request.authorize()?;

    if let Some(setting) = setting_for_addresses.filter(|_| !context.limiter.trusts_any_proxy()) {
        let expected =
            "unset until `limits.trusted_proxies` lists the proxy, whose address all visitors have";
        return Err(Problem::invalid_field(setting, expected));
    }
    // A mistyped group would close the site.
    if let GateAction::Put { settings, .. } = &action
        && let Some(group) = settings.group.clone()
    {
        let shard = context.shard_of(&ProductId::from(&group));
        context.query(shard, Query::Sale(group), request.deadline).await.map_err(|problem| {
            if problem.code() == ErrorCode::NotFound {
                GateBody::invalid_field("group").into()
            } else {
                problem
            }
        })?;
    }

    change(&gates, name, action, request).await
}

async fn delete_gate(
    gates: Arc<LocalGates>,
    PathId(name): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    change(&gates, name, GateAction::Delete, request).await
}

async fn get_history(
    gates: Arc<LocalGates>,
    PathId(name): PathId<GroupId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let gate = gates.gate(&request.authorize()?, &name, request.deadline).await?;
    if gate.view.is_deleted {
        return Err(no_such_gate());
    }
    Ok(json_response(StatusCode::OK, &GateHistoryJson { data: gate.usage.history.samples() }))
}

async fn evict(
    gates: Arc<LocalGates>,
    PathId(name): PathId<GroupId>,
    mut request: ApiRequest,
) -> Result<Response, Problem> {
    let body = request.parse_body::<EvictionBody>().await?;
    let network = parse_network(&body.address)
        .filter(|network| network.prefix_len() >= network.max_prefix_len().min(48))
        .ok_or_else(|| EvictionBody::invalid_field("address"))?;
    change(&gates, name, GateAction::Evict(network.addr().into()), request).await
}

async fn change(
    gates: &LocalGates,
    name: GroupId,
    action: GateAction,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.authorize()?;
    let deadline = request.deadline;
    let command = Command::Access(Box::new(AccessCommand::Gate(name.clone(), action)));
    let output =
        submit_group_command(&name, request, "change gate", command).await.map_err(
            |problem| match problem.code() {
                ErrorCode::NotFound => no_such_gate(),
                ErrorCode::PreconditionFailed => {
                    problem.with_detail("the gate has another `revision`; read it again")
                }
                ErrorCode::BuyersWaiting => problem.with_detail(
                    "a future `opens_at` ends all places and passes; pause the gate, or set `force`",
                ),
                _ => problem,
            },
        )?;
    let ShardResponse::Gate(view, _) = &output.response else {
        return Err(Problem::unexpected_response(&output.response));
    };
    // If this fails, the node follows within a second, like the others.
    _ = gates.read_gate(&context, &name, deadline).await;
    Ok(with_replayed_header(json_response(StatusCode::OK, &GateJson::from(&**view)), output.replayed))
}
