//! Shared steps of the routes that join or leave an access list (a queue, waitlist or draw). Joining and
//! leaving take an optional idempotency key. A buyer has at most one entry in each list, but without a key, a
//! retry joins again once that entry has ended.

use std::time::Instant;

use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::access::{AccessCommand, AccessListName, EntryStatus, EntryView, JoinRequest};
use engine::{BuyerId, Command, ProductId, Query, ShardId, ShardResponse};
use serde::Serialize;

use crate::groups::changes::explain_group_not_found;
use crate::handler::api_request::ApiRequest;
use crate::handler::bot_challenge::{ChallengeEnforcer, ChallengeScope};
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{ApiOperation, AuthRequirement, post};
use crate::handler::responses::{self, json_response};
use crate::http::idempotency::IdempotencyKey;
use crate::http::problem::{ErrorCode, Problem};
use crate::reservations::steps::{AdmittedBuyerRequest, challenge_solution_header};

/// Starts the OpenAPI description of a route that adds the buyer to a list.
pub(super) fn join_operation(
    path: &'static str,
    operation_id: &'static str,
    summary: &'static str,
) -> ApiOperation {
    let errors =
        [ErrorCode::ChallengeRequired, ErrorCode::SaleEnded, ErrorCode::Conflict, ErrorCode::QueueFull];
    post(path, operation_id, summary)
        .requires_auth(AuthRequirement::Buyer)
        .accepts_idempotency_key()
        .parameters([challenge_solution_header()])
        .error_codes(&errors)
}

pub(super) fn product_or_group_of(list: &AccessListName) -> ProductId {
    match list {
        AccessListName::Queue(group) | AccessListName::Draw(group) => ProductId::from(group),
        AccessListName::Waitlist(product) => product.clone(),
    }
}

pub(super) fn shard_of_list(context: &HandlerContext, list: &AccessListName) -> ShardId {
    context.shard_of(&product_or_group_of(list))
}

/// A request to join that has passed the same rate limits and load checks as a reservation request.
pub(super) struct AcceptedJoinRequest<'c> {
    context: &'c HandlerContext,
    /// The authenticated buyer. An authentication error is kept here, and is returned only after the body has
    /// been validated.
    buyer: Result<BuyerId, Problem>,
    admission: AdmittedBuyerRequest<'c>,
}

impl<'c> AcceptedJoinRequest<'c> {
    pub(super) fn admit(
        context: &'c HandlerContext,
        shard: ShardId,
        api_request: &ApiRequest,
    ) -> Result<AcceptedJoinRequest<'c>, Problem> {
        let buyer = api_request.authorize_buyer().map(|(_, buyer)| buyer);
        let admission =
            AdmittedBuyerRequest::admit(context, shard, buyer.as_ref().ok(), api_request.client_ip)?;
        Ok(AcceptedJoinRequest { context, buyer, admission })
    }

    /// Submits the validated `request`, and passes the resulting entry to `render` to build the response.
    pub(super) async fn submit_and_respond(
        self,
        request: Result<JoinRequest, Problem>,
        api_request: &mut ApiRequest,
        render: impl FnOnce(&EntryView) -> Result<Response, Problem>,
    ) -> Response {
        let AcceptedJoinRequest { context, buyer, admission } = self;
        let entry = match (request, buyer) {
            (Ok(request), Ok(buyer)) => {
                submit_join(context, &admission, buyer, request, &api_request.headers, api_request.deadline)
                    .await
            }
            (Err(problem), _) | (_, Err(problem)) => Err(problem),
        };
        admission.respond_with_quota_headers(entry.and_then(|(entry, is_replayed)| {
            Ok(responses::with_replayed_header(render(&entry)?, is_replayed))
        }))
    }
}

/// Returns the entry, and whether the response is a replay.
async fn submit_join(
    context: &HandlerContext,
    admission: &AdmittedBuyerRequest<'_>,
    mut buyer: BuyerId,
    request: JoinRequest,
    headers: &HeaderMap,
    deadline: Instant,
) -> Result<(Box<EntryView>, bool), Problem> {
    let shard = admission.shard;
    let shard_client = &*context.backend.shard_client;
    let (route, challenged_product_or_group) = match &request {
        JoinRequest::Queue(group) => ("queue", ProductId::from(group)),
        JoinRequest::Waitlist { product, .. } => ("waitlist", product.clone()),
        JoinRequest::Draw { product, .. } => ("draw", product.clone()),
    };
    // The path of a draw names the group, and its body the product.
    let target = match &request {
        JoinRequest::Draw { product, .. } => product.group(),
        _ => &*challenged_product_or_group,
    };
    let scoped_key = |buyer: &BuyerId| {
        IdempotencyKey::scoped_from_optional_header(headers, buyer, format_args!("join {route} {target}"))
    };
    let mut key = scoped_key(&buyer)?;
    let account = context.account_to_take_part(headers, &challenged_product_or_group)?;

    if context.challenge_enforcer.is_required(&challenged_product_or_group, admission.suspicion_level) {
        // A buyer who is already in the queue and reloads the page need not solve another anti-bot challenge.
        if let JoinRequest::Queue(group) = &request
            && !ChallengeEnforcer::has_solution(headers)
        {
            let query = Query::Entry(AccessListName::Queue(group.clone()), buyer.clone());
            let local_lookup =
                Box::pin(with_deadline(deadline, context.backend.access.local_query(shard, query)));
            if let Some(Ok(ShardResponse::Entry(entry))) = local_lookup.await.flatten()
                && entry.status != EntryStatus::Expired
            {
                return Ok((entry, false));
            }
        }

        let idempotency_key = IdempotencyKey::derive_for_request("join", None);
        let scope = ChallengeScope {
            route,
            buyer: &buyer,
            product_or_group: &challenged_product_or_group,
            idempotency_key: &idempotency_key,
        };
        // Box this future, so that it does not enlarge `submit_join`'s future when no challenge is needed.
        Box::pin(context.challenge_enforcer.enforce_always(
            shard_client,
            headers,
            scope,
            admission.suspicion_level,
        ))
        .await?;
    }

    let is_queue = matches!(request, JoinRequest::Queue(_));
    let explain = |problem| if is_queue { explain_group_not_found(problem) } else { problem };
    // The link comes first, because a join can admit the buyer at once, and its mail needs the address.
    if let Some(account) = account {
        let link = async {
            let known = context.read_link_nearby(&account, deadline).await;
            context.link_account(account, known, deadline).await
        };
        buyer = Box::pin(link).await.map_err(explain)?;
        key = scoped_key(&buyer)?;
    }

    let _permit = context.limiter.acquire_shard_permit(shard, || shard_client.queue_delay(shard))?;
    let command = Command::Access(Box::new(AccessCommand::Join(buyer, request)));
    let output = context.submit(shard, command, key, deadline).await.map_err(explain)?;
    Ok((responses::expect_access_entry(output.response)?, output.replayed))
}

/// Removes the calling buyer's entry from `list`.
pub(super) async fn remove_own_entry(
    list: AccessListName,
    api_request: ApiRequest,
) -> Result<Response, Problem> {
    let (context, mut buyer) = api_request.authorize_buyer()?;
    if let Some(account) = context.account(&api_request.headers, &product_or_group_of(&list)) {
        buyer = context.read_buyer(&account, api_request.deadline).await.map_err(explain_entry_not_found)?;
    }
    remove_entry(&context, list, buyer.clone(), &buyer, api_request).await
}

/// Removes the entry of `buyer` at the request of `principal`, who owns the idempotency key.
pub(super) async fn remove_entry(
    context: &HandlerContext,
    list: AccessListName,
    buyer: BuyerId,
    principal: &str,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let (route, target): (_, &str) = match &list {
        AccessListName::Queue(group) => ("queue", group),
        AccessListName::Waitlist(product) => ("waitlist", product),
        AccessListName::Draw(group) => ("draw", group),
    };
    let key = IdempotencyKey::scoped_from_optional_header(
        &request.headers,
        principal,
        format_args!("leave {route} {target} {}", &*buyer),
    )?;
    let shard = shard_of_list(context, &list);
    let command = Command::Access(Box::new(AccessCommand::Leave(buyer, list)));
    let output =
        context.submit(shard, command, key, request.deadline).await.map_err(explain_entry_not_found)?;
    Ok(responses::with_replayed_header(responses::no_content_response(), output.replayed))
}

/// Returns 200 with the JSON of `entry`. The caller passes `None` if the entry belongs to the wrong kind of
/// list, which is an internal error.
pub(super) fn entry_response(entry: Option<impl Serialize>) -> Result<Response, Problem> {
    entry.map(|entry| json_response(StatusCode::OK, &entry)).ok_or_else(|| {
        tracing::error!("engine returned an entry of another kind of list");
        Problem::internal()
    })
}

pub(super) fn explain_entry_not_found(problem: Problem) -> Problem {
    match problem.code() {
        ErrorCode::NotFound => problem.with_detail(
            "the buyer has no place or entry here, or the group or product does not exist; check the path \
             and the buyer's id, and that the buyer has joined with POST",
        ),
        _ => problem,
    }
}
