//! Joining and leaving a list: a queue, a waitlist or a draw (lottery). The buyer routes of all three share
//! these steps. The commands have no idempotency key, because a buyer has at most one entry in each list.

use std::time::Instant;

use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::access::{AccessCommand, EntryStatus, EntryView, JoinRequest, ListName};
use engine::{BuyerId, Command, ProductId, Query, ShardId, ShardResponse};
use serde::Serialize;

use super::attempts::{self, Admission};
use super::groups::group_not_found;
use crate::backend::Ports;
use crate::call::Call;
use crate::challenge::{ChallengeScope, Challenger};
use crate::context::{Context, with_deadline};
use crate::idempotency::IdempotencyKey;
use crate::openapi::{Access, Operation, post};
use crate::port::Inventory;
use crate::problem::{Code, Problem};
use crate::responses::{self, json};

/// Starts the OpenAPI description of a route that adds the buyer to a list.
pub(super) fn join_operation(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    let errors = [Code::ChallengeRequired, Code::SaleEnded, Code::Conflict, Code::QueueFull];
    post(path, id, summary).access(Access::Buyer).parameters([attempts::challenge_solution()]).errors(&errors)
}

pub(super) fn shard_of_list<P: Ports>(context: &Context<P>, list: &ListName) -> ShardId {
    match list {
        ListName::Queue(group) | ListName::Draw(group) => context.shard_of(&ProductId::from(group)),
        ListName::Waitlist(product) => context.shard_of(product),
    }
}

/// A request to join that has passed the same rate limits and load checks as a reservation request.
pub(super) struct Join<'c, P> {
    context: &'c Context<P>,
    /// An authentication error is returned only after the body is validated.
    buyer: Result<BuyerId, Problem>,
    admission: Admission<'c>,
}

impl<'c, P: Ports> Join<'c, P> {
    pub(super) fn admit(
        context: &'c Context<P>,
        shard: ShardId,
        call: &Call,
    ) -> Result<Join<'c, P>, Problem> {
        let buyer = context.authenticator.authorize_buyer(&call.headers);
        let admission = Admission::admit(context, shard, buyer.as_ref().ok(), call.client)?;
        Ok(Join { context, buyer, admission })
    }

    /// Submits the validated `request`, and passes the resulting entry to `render` to build the response.
    pub(super) async fn finish(
        self,
        request: Result<JoinRequest, Problem>,
        call: &mut Call,
        render: impl FnOnce(&EntryView) -> Result<Response, Problem>,
    ) -> Response {
        let Join { context, buyer, admission } = self;
        let entry = match (request, buyer) {
            (Ok(request), Ok(buyer)) => {
                submit_join(context, &admission, buyer, request, &call.headers, call.deadline).await
            }
            (Err(problem), _) | (_, Err(problem)) => Err(problem),
        };
        admission.finish(entry.and_then(|entry| render(&entry)))
    }
}

async fn submit_join<P: Ports>(
    context: &Context<P>,
    admission: &Admission<'_>,
    buyer: BuyerId,
    request: JoinRequest,
    headers: &HeaderMap,
    deadline: Instant,
) -> Result<Box<EntryView>, Problem> {
    let (shard, inventory) = (admission.shard, context.ports.inventory());
    let (route, subject) = match &request {
        JoinRequest::Queue(group) => ("queue", ProductId::from(group)),
        JoinRequest::Waitlist { product, .. } => ("waitlist", product.clone()),
        JoinRequest::Draw { product, .. } => ("draw", product.clone()),
    };
    if context.challenger.is_required(&subject, admission.suspicion_level) {
        // A buyer who already has a place in the queue, and reloads the page, need not solve another
        // challenge.
        if let JoinRequest::Queue(group) = &request
            && !Challenger::has_solution(headers)
        {
            let query = Query::Entry(ListName::Queue(group.clone()), buyer.clone());
            let local = Box::pin(with_deadline(deadline, context.ports.access().local_query(shard, query)));
            if let Some(Ok(ShardResponse::Entry(place))) = local.await.flatten()
                && place.status != EntryStatus::Expired
            {
                return Ok(place);
            }
        }
        let key = IdempotencyKey::derived("join", None);
        let scope = ChallengeScope { route, buyer: &buyer, product: &subject, key: &key };
        // Boxed, so that this future does not enlarge the future of joins that need no challenge.
        Box::pin(context.challenger.enforce_on_join(inventory, headers, scope, admission.suspicion_level))
            .await?;
    }
    let is_queue = matches!(request, JoinRequest::Queue(_));
    let _permit = context.limiter.acquire_shard(shard, || inventory.queue_delay(shard))?;
    let command = Command::Access(Box::new(AccessCommand::Join(buyer, request)));
    let result = context.submit(shard, command, None, deadline).await;
    let output = if is_queue { result.map_err(group_not_found) } else { result }?;
    responses::expect_entry(output.response)
}

/// Removes the calling buyer's entry from `list`.
pub(super) async fn leave<P: Ports>(
    context: &Context<P>,
    list: ListName,
    call: Call,
) -> Result<Response, Problem> {
    let buyer = context.authenticator.authorize_buyer(&call.headers)?;
    remove(context, list, buyer, call.deadline).await
}

pub(super) async fn remove<P: Ports>(
    context: &Context<P>,
    list: ListName,
    buyer: BuyerId,
    deadline: Instant,
) -> Result<Response, Problem> {
    let shard = shard_of_list(context, &list);
    let command = Command::Access(Box::new(AccessCommand::Leave(buyer, list)));
    context.submit(shard, command, None, deadline).await.map_err(entry_not_found)?;
    Ok(responses::no_content())
}

/// Returns 200 with the JSON of an entry. `None` means that the entry belongs to another kind of list.
pub(super) fn respond(entry: Option<impl Serialize>) -> Result<Response, Problem> {
    entry.map(|entry| json(StatusCode::OK, &entry)).ok_or_else(|| {
        tracing::error!("engine returned an entry of another kind of list");
        Problem::internal()
    })
}

pub(super) fn entry_not_found(problem: Problem) -> Problem {
    match problem.code() {
        Code::NotFound => problem.detail(
            "the buyer has no place or entry here, or the group or product does not exist; check the path \
             and the buyer's id, and that the buyer has joined with POST",
        ),
        _ => problem,
    }
}
