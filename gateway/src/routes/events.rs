//! `GET /v1/events`: the paginated event feed.

use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::{Event, ShardId};
use futures_util::future::try_join_all;

use crate::call::Call;
use crate::context::{Context, within};
use crate::events::{Cursor, From, History};
use crate::identity::Role;
use crate::list::ListJson;
use crate::port::{Events, NoEvents, Place, Sale, Unsettled};
use crate::ports::Ports;
use crate::problem::{Code, Problem};
use crate::view::{EventJson, json};

/// Returns the events after a cursor, merged across shards by time. Each shard's events stay in sequence
/// order.
pub(crate) async fn list<P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let query = call.query(&["limit", "after"])?;
    let (limit, after) = (query.limit()?, query.typed("after", From::TAKES)?);
    context.identity.operator(&call.headers, Role::Service)?;
    context.can_sign(ShardId(0)).await;
    let history = context.tickets.history(&context.cluster).ok_or(Unsettled::Unavailable)?;
    let places = places(&context, history, after)?;
    // One extra event per shard shows whether there is another page.
    let shards = (0..).map(ShardId).zip(places);
    let read = shards.map(|(shard, place)| events(&context, shard, place, limit + 1, call.deadline));
    let all = try_join_all(read).await?;
    let mut places: Vec<u64> = all.iter().map(|(_, events)| events.behind).collect();
    let mut page: Vec<(ShardId, Event)> = all
        .into_iter()
        .flat_map(|(shard, events)| events.events.into_iter().map(move |event| (shard, event)))
        .collect();
    // Log time is monotonic within a shard, so sorting by it preserves each shard's order.
    page.sort_by_key(|(shard, event)| (event.at, *shard, event.sequence));
    let has_more = page.len() > limit;
    page.truncate(limit);
    for (shard, event) in &page {
        places[usize::from(shard.0)] = event.sequence;
    }
    let cursor = Cursor { history, places }.to_string();
    let data = page.iter().map(|(shard, event)| EventJson::of(*shard, event)).collect();
    Ok(json(StatusCode::OK, &ListJson::endless(data, has_more, cursor)))
}

/// Returns the start position for each shard.
fn places<P: Ports>(
    context: &Context<P>,
    history: History,
    after: Option<From>,
) -> Result<Vec<Place>, Problem> {
    let shards = usize::from(context.ports.sale().shards());
    match after {
        None => Ok(vec![Place::Oldest; shards]),
        Some(From::Now) => Ok(vec![Place::Newest; shards]),
        Some(From::Cursor(cursor)) if cursor.history == history && cursor.places.len() == shards => {
            Ok(cursor.places.into_iter().map(Place::Behind).collect())
        }
        Some(From::Cursor(_) | From::Elsewhere) => Err(missed()),
    }
}

async fn events<P: Ports>(
    context: &Context<P>,
    shard: ShardId,
    place: Place,
    most: usize,
    deadline: Instant,
) -> Result<(ShardId, Events), Problem> {
    match within(deadline, context.ports.sale().events(shard, place, most)).await {
        Some(Ok(events)) => Ok((shard, events)),
        Some(Err(NoEvents::Missed)) => Err(missed()),
        Some(Err(NoEvents::Unavailable)) | None => Err(Unsettled::Unavailable.into()),
    }
}

fn missed() -> Problem {
    let detail = "events after this cursor are no longer retained, or the cursor belongs to another cluster; get a \
         new cursor with after=now, then list the current objects";
    Problem::new(Code::EventsMissed, detail)
}
