//! Handlers for server-sent event streams. Their routes are declared in `products/stock.rs` and `holds.rs`. A
//! client authenticates with headers or with a ticket (a signed token; see [`crate::handler::stream_ticket`]).

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use engine::{ProductId, ReservationId, ShardId};

use super::stream_source::ReservationEventSource;
use crate::backend_api::SubmitError;
use crate::handler::accounts::Owned;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::stream_ticket::{Grant, StreamTicketSubject};
use crate::handler::streams::{FINAL_EVENT_ID, SseSubscriber, StreamSlot};
use crate::http::identity::ReadPermission;
use crate::http::path_id::PathId;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::stream_metrics::StreamKind;
use crate::products::reads::read_stock;

pub(crate) async fn stream_stock(
    PathId(id): PathId<ProductId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.unchecked_context();
    let slot = acquire_stream_slot(&context, &request, StreamKind::Stock)?;
    let subject = StreamTicketSubject::Stock(&id);
    let grant =
        verify_tickets(&context, presented_tickets(&request)?, context.shard_of(&id), subject).await?;
    let sees_hidden = grant.is_some() || request.authorize_catalog_read()?.1;
    let credential = grant.map_or_else(|| context.credential(&request), |grant| grant.credential);
    let stock = read_stock(&context, &id, sees_hidden, request.deadline).await?;
    let shard_client = &*context.backend.shard_client;
    // Read the cached stock while subscribing, so that a change since `read_stock` is not lost.
    let mut event_source = context.streams.subscribe_stock(id.clone(), || {
        shard_client.cached_product(&id).map_or(stock, |product| (&*product).into())
    })?;
    let resume_ticket =
        grant.and_then(|grant| context.stream_ticket_keys.issue_resume_ticket(subject, grant));
    let first_event = event_source.latest_event();
    Ok(SseSubscriber::new(slot, event_source, &first_event, resume_ticket.as_deref())
        .until_revoked(&context, credential)
        .into_response())
}

/// Streams a reservation until its status is final.
pub(super) async fn stream_reservation(
    PathId(id): PathId<ReservationId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let context = request.unchecked_context();
    if last_event_id(&request.headers) == Some(FINAL_EVENT_ID) {
        // The client already has the final event. A 204 tells the browser's `EventSource` not to reconnect.
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let slot = acquire_stream_slot(&context, &request, StreamKind::Reservation)?;
    let subject = StreamTicketSubject::Reservation(id);
    let grant = verify_tickets(&context, presented_tickets(&request)?, id.shard(), subject).await?;
    let mut read_permission = match grant {
        Some(Grant { audience, .. }) => ReadPermission { buyer: None, audience },
        None => request.authorize_read()?.1,
    };
    context.check_shard_exists(id.shard())?;
    read_permission.buyer = context
        .as_optional_owner(
            (&request.headers, request.deadline),
            Owned::Reservation(id),
            read_permission.buyer,
        )
        .await?;
    let credential = grant.map_or_else(|| context.credential(&request), |grant| grant.credential);
    let event_source = ReservationEventSource::open(
        &context,
        id,
        read_permission,
        credential,
        grant.is_some(),
        request.deadline,
    )
    .await?;
    let resume_ticket =
        grant.and_then(|grant| context.stream_ticket_keys.issue_resume_ticket(subject, grant));
    let first_event = event_source.latest_event();
    Ok(SseSubscriber::new(slot, event_source, &first_event, resume_ticket.as_deref())
        .until_revoked(&context, credential)
        .into_response())
}

/// Counts a new stream against the per-client and per-node limits, until the returned slot is dropped.
pub(crate) fn acquire_stream_slot(
    context: &HandlerContext,
    request: &ApiRequest,
    kind: StreamKind,
) -> Result<StreamSlot, Problem> {
    let detail = "too many streams are open from this IP address; close one and retry";
    let client_permit = context.limiter.acquire_stream_permit(request.client_ip);
    let client_permit =
        client_permit.ok_or_else(|| Problem::new(ErrorCode::RateLimited, detail).with_retry_after(1))?;
    context.streams.acquire_slot(kind, client_permit)
}

/// Returns the tickets in the URL and in `Last-Event-ID`. A reconnecting browser requests the same URL, but
/// the ticket in it may have expired. The stream therefore sends a longer-lived ticket as its event id, which
/// the browser returns in `Last-Event-ID`.
fn presented_tickets(request: &ApiRequest) -> Result<Option<[String; 2]>, Problem> {
    let query = request.parse_query(&["ticket"])?;
    let resume_ticket = || last_event_id(&request.headers).unwrap_or_default().to_owned();
    Ok(query.get("ticket").map(|ticket| [ticket.to_owned(), resume_ticket()]))
}

/// Verifies the tickets, if there are any, and returns what the first valid one grants.
async fn verify_tickets(
    context: &HandlerContext,
    tickets: Option<[String; 2]>,
    shard: ShardId,
    subject: StreamTicketSubject<'_>,
) -> Result<Option<Grant>, Problem> {
    let Some(tickets) = tickets else { return Ok(None) };
    if !context.load_stream_url_key(context.check_shard_exists(shard)?).await {
        return Err(SubmitError::Unavailable.into());
    }
    let grant = tickets
        .iter()
        .find_map(|ticket| context.stream_ticket_keys.verify(subject, ticket, &context.authenticator));
    let detail =
        "the ticket is invalid, expired or revoked; retrieve the object again to get a new `stream_url`";
    grant.map(Some).ok_or_else(|| Problem::new(ErrorCode::Unauthenticated, detail))
}

fn last_event_id(headers: &HeaderMap) -> Option<&str> {
    headers.get("last-event-id")?.to_str().ok()
}
