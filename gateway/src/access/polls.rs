//! Handles polls: the reads that buyers repeat while they wait in a queue, waitlist or draw. This node's
//! replica answers them. Polls have their own rate limits instead of the per-IP and global limits.

use std::net::IpAddr;
use std::time::Instant;

use axum::http::Method;
use axum::http::request::Parts;
use engine::access::{AccessListName, EntryView};
use engine::{BuyerId, GroupId, ProductId, Query, Refusal, ShardId, ShardResponse};

use super::entries::{explain_entry_not_found, product_or_group_of, shard_of_list};
use crate::cluster::assets::is_sale_page_asset;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::responses;
use crate::http::limits::PollFailure;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) fn is_poll(request: &Parts) -> bool {
    request.method == Method::GET && is_polled_path(request.uri.path())
}

/// Returns whether `request` reads the fairness proof of a draw or the products of a sale page. Anyone may
/// read these. Their responses are large, so they count against the per-IP and global limits.
pub(crate) fn is_public_download(request: &Parts) -> bool {
    let path = request.uri.path();
    request.method == Method::GET && (path.ends_with("/draw/proof") || path.starts_with("/v1/shop"))
}

/// Returns whether waiting buyers poll `path`. A path with a malformed id does not match, so the ordinary
/// rate limits apply to it.
pub(crate) fn is_polled_path(path: &str) -> bool {
    let group_in_stock_path = || path.strip_prefix("/v1/shop/")?.strip_suffix("/stock");
    if let Some(group) = path.strip_prefix("/shop/").or_else(group_in_stock_path) {
        return group.parse::<GroupId>().is_ok();
    }
    let split_after_prefix = |prefix| path.strip_prefix(prefix).and_then(|rest| rest.split_once('/'));
    match (split_after_prefix("/v1/groups/"), split_after_prefix("/v1/products/")) {
        (Some((group, "queue" | "queue/status" | "draw" | "draw/entries")), _) => {
            group.parse::<GroupId>().is_ok()
        }
        (_, Some((product, "waitlist"))) => product.parse::<ProductId>().is_ok(),
        _ => is_sale_page_asset(path),
    }
}

/// Returns the calling buyer's entry in `access_list`.
pub(super) async fn read_access_entry(
    context: &HandlerContext,
    access_list: AccessListName,
    request: ApiRequest,
) -> Result<Box<EntryView>, Problem> {
    let buyer = authorize_poll(context, &request)?;
    context.limiter.poll_limits.admit(&buyer)?;
    let shard = shard_of_list(context, &access_list);
    let ApiRequest { headers, client_ip, deadline, .. } = request;
    let query = Query::Entry(access_list.clone(), buyer.clone());
    let local_refusal = match with_deadline(deadline, context.backend.access.local_query(shard, query)).await
    {
        Some(Some(Ok(response))) => return responses::expect_access_entry(response),
        other => other.flatten().and_then(Result::err),
    };

    // Boxed, so that these rare cases do not enlarge the future of other polls.
    let response = Box::pin(async {
        let linked = match context.account(&headers, &product_or_group_of(&access_list)) {
            Some(account) => {
                context.read_link_nearby(&account, deadline).await.map(|it| account.buyer_in(&it))
            }
            None => None,
        };
        match linked.filter(|linked| *linked != buyer) {
            Some(linked) => {
                query_replica_or_leader(
                    context,
                    shard,
                    Query::Entry(access_list, linked),
                    client_ip,
                    deadline,
                )
                .await
            }
            None => {
                query_leader(
                    context,
                    shard,
                    Query::Entry(access_list, buyer),
                    client_ip,
                    deadline,
                    local_refusal,
                )
                .await
            }
        }
    })
    .await;
    responses::expect_access_entry(response.map_err(explain_entry_not_found)?)
}

/// Authenticates the polling buyer. If the client's IP address has sent too many invalid credentials, a
/// request that needs a JWT signature check is refused. Other requests from that address are still served.
fn authorize_poll(context: &HandlerContext, request: &ApiRequest) -> Result<BuyerId, Problem> {
    let poll_limits = &context.limiter.poll_limits;
    let wait_secs = poll_limits.wait_secs(request.client_ip, PollFailure::InvalidCredentials);
    if let Some(secs) = wait_secs.filter(|_| context.authenticator.needs_signature_check(&request.headers)) {
        return Err(poll_limits.refusal_problem(secs));
    }
    request.authorize_buyer().map(|(_, buyer)| buyer).map_err(|problem| match wait_secs {
        // A JWT that passed verification earlier may have expired while its buyer waited. Rejecting it needs
        // no signature check, so do not count it against the IP address.
        _ if context.authenticator.has_verified_jwt(&request.headers) => problem,
        Some(secs) => poll_limits.refusal_problem(secs),
        None => {
            poll_limits.record_failure(request.client_ip, PollFailure::InvalidCredentials);
            problem
        }
    })
}

/// Answers `query` from this node's replica. If the replica refuses the query, asks the leader. The replica
/// may be behind: for example, it may not know yet that the buyer has joined the access list.
pub(crate) async fn query_replica_or_leader(
    context: &HandlerContext,
    shard: ShardId,
    query: Query,
    client_ip: Option<IpAddr>,
    deadline: Instant,
) -> Result<ShardResponse, Problem> {
    let local_result =
        with_deadline(deadline, context.backend.access.local_query(shard, query.clone())).await;
    match local_result.flatten() {
        Some(Ok(response)) => Ok(response),
        // Boxed, so that this rare case does not enlarge the future of other polls.
        other => {
            Box::pin(query_leader(context, shard, query, client_ip, deadline, other.and_then(Result::err)))
                .await
        }
    }
}

async fn query_leader(
    context: &HandlerContext,
    shard: ShardId,
    query: Query,
    client_ip: Option<IpAddr>,
    deadline: Instant,
    local_refusal: Option<Refusal>,
) -> Result<ShardResponse, Problem> {
    let poll_limits = &context.limiter.poll_limits;
    if let Some(secs) = poll_limits.wait_secs(client_ip, PollFailure::NotFound) {
        // This IP address has sent too many polls that found no entry, so do not ask the leader. If the local
        // replica reported a conflict, return that instead of the rate limit error. The conflict tells the
        // buyer that the products are now sold in another way (open sale, queue or draw).
        let conflict = local_refusal.filter(|refusal| matches!(refusal, Refusal::Conflict(_)));
        return Err(conflict.map_or_else(|| poll_limits.refusal_problem(secs), Problem::from));
    }
    context.limiter.check_shard_capacity(shard, || context.backend.shard_client.queue_delay(shard))?;
    let _permit = poll_limits.acquire_leader_query_permit(shard)?;
    context.query(shard, query, deadline).await.inspect_err(|problem| {
        if matches!(problem.code(), ErrorCode::NotFound | ErrorCode::Conflict) {
            poll_limits.record_failure(client_ip, PollFailure::NotFound);
        }
    })
}
