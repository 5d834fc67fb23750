//! `GET /v1/products/{id}/stock/stream` and `GET /v1/reservations/{id}/stream`: server-sent events.

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use engine::{ProductId, ReservationId, ShardId};

use super::products;
use crate::call::Call;
use crate::context::Context;
use crate::identity::Reader;
use crate::port::{Sale, Unsettled};
use crate::ports::Ports;
use crate::problem::{Code, Problem};
use crate::segment::Segment;
use crate::streams::{Kind, LAST, ReservationSource, Seat, Subject, Viewer};
use crate::view::Audience;

/// Streams a product's stock.
pub(crate) async fn stock<P: Ports>(
    State(context): State<Context<P>>,
    Segment(id): Segment<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let seat = seat(&context, &call, Kind::Stock)?;
    let subject = Subject::Stock(&id);
    let by_ticket = admitted(&context, tickets(&call)?, context.shard_of(&id), subject).await?;
    if by_ticket.is_none() {
        context.identity.visitor(&call.headers)?;
    }
    let sale = context.ports.sale();
    let stock = match sale.product(&id) {
        Some(product) => product.stock,
        None => products::current(&context, id.clone(), call.deadline).await?.stock,
    };
    // Read the cache again while subscribing, so that no change is lost before the first broadcast.
    let mut source =
        context.streams.stock(id.clone(), || sale.product(&id).map_or(stock, |now| now.stock))?;
    let again = by_ticket.and_then(|audience| context.tickets.again(subject, audience));
    let first = source.newest();
    Ok(Viewer::new(seat, source, &first, again.as_deref()).into_response())
}

/// Streams a reservation until its status is final.
pub(crate) async fn reservation<P: Ports>(
    State(context): State<Context<P>>,
    Segment(id): Segment<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    if last_event(request.headers()) == Some(LAST) {
        // A 204 tells `EventSource` not to reconnect.
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let call = Call::new(&context, request);
    let seat = seat(&context, &call, Kind::Reservation)?;
    let subject = Subject::Reservation(id);
    let by_ticket = admitted(&context, tickets(&call)?, id.shard(), subject).await?;
    let reader = match by_ticket {
        Some(audience) => Reader { buyer: None, audience },
        None => context.identity.reader(&call.headers)?,
    };
    context.existing(id.shard())?;
    let source = ReservationSource::open(&context, id, reader, call.deadline).await?;
    let again = by_ticket.and_then(|audience| context.tickets.again(subject, audience));
    let first = source.newest();
    Ok(Viewer::new(seat, source, &first, again.as_deref()).into_response())
}

/// Acquires a stream slot, subject to the per-client and per-node limits.
fn seat<P: Ports>(context: &Context<P>, call: &Call, kind: Kind) -> Result<Seat, Problem> {
    let many = "too many streams are open from this IP address; close one and retry";
    let guest = context.limiter.watch(call.client);
    let guest = guest.ok_or_else(|| Problem::new(Code::RateLimited, many).retry_after(1))?;
    context.streams.seat(kind, guest)
}

/// Returns the tickets in the URL and in `Last-Event-ID`. A reconnecting browser repeats the URL, whose
/// ticket may have expired, but its last event id is a newer ticket.
fn tickets(call: &Call) -> Result<Option<[String; 2]>, Problem> {
    let query = call.query(&["ticket"])?;
    let newer = || last_event(&call.headers).unwrap_or_default().to_owned();
    Ok(query.get("ticket").map(|ticket| [ticket.to_owned(), newer()]))
}

/// Verifies the tickets, if there are any, and returns the audience of the first valid one.
async fn admitted<P: Ports>(
    context: &Context<P>,
    tickets: Option<[String; 2]>,
    shard: ShardId,
    subject: Subject<'_>,
) -> Result<Option<Audience>, Problem> {
    let Some(tickets) = tickets else { return Ok(None) };
    if !context.can_sign(context.existing(shard)?).await {
        return Err(Unsettled::Unavailable.into());
    }
    let audience = tickets.iter().find_map(|ticket| context.tickets.admits(subject, ticket));
    let expired = "the ticket is invalid or expired; retrieve the object again to get a new `stream_url`";
    audience.map(Some).ok_or_else(|| Problem::new(Code::Unauthenticated, expired))
}

fn last_event(headers: &HeaderMap) -> Option<&str> {
    headers.get("last-event-id")?.to_str().ok()
}
