//! `GET /v1/events`: a paginated feed that merges the events of all shards.

use std::iter::successors;
use std::time::{Duration, Instant};

use api_model::{ListPageJson, schemas};
use axum::http::StatusCode;
use axum::response::Response;
use engine::{Event, Query, ShardId, ShardResponse, UnixMillis};
use futures_util::future::try_join_all;
use utoipa::openapi::Object;

use super::json::{EventJson, EventType, UnknownEventType};
use crate::backend_api::{EventPage, EventPosition, ReadEventsError, SubmitError};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::event_cursor::{EventCursor, HistoryId, StartPosition};
use crate::handler::openapi::{AuthRequirement, get, parameters};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::problem::{ErrorCode, Problem};

/// Maximum number of events per read from a shard, which bounds memory use. If the `types` filter leaves the
/// page unfilled, each further read doubles in size, up to this limit.
const EVENTS_PER_READ_MAX: usize = 1_000;
/// Maximum number of reads from each shard in one request. Bounds the cost of a filter that matches nothing.
const READS_PER_SHARD_MAX: usize = 100;
/// Time after which a request returns the matches that it has found, so that a slow disk causes no timeout.
const SCAN_TIME_MAX: Duration = Duration::from_millis(500);

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/events", "list_events", "List events")
        .requires_auth(AuthRequirement::Role(Role::Service))
        .description(
            "Returns events oldest first, starting after the `after` cursor or else at the oldest \
             retained event, which is 7 days old by default. `after=now` skips to new events. `next_cursor` \
             is always set: poll with it to receive new events. An event \
             can be returned more than once, so deduplicate by `id`. A page can be short or empty although \
             `has_more` is true, because a request examines a limited number of events.",
        )
        .parameters([parameters::optional_query_parameter(
            "types",
            EventType::list_schema(),
            "The event types to return, separated by commas. The default is all but `withdrawal`, `admission`, \
             `offer`, `draw_win` and `draw_loss`.",
        )])
        .list_response::<EventJson<'_>>(event_cursor_schema())
        .error_codes(&[ErrorCode::EventsMissed])
        .register(table, RouteCategory::Shop, list_events);
}

/// Returns the events after a cursor, merged across shards by time. Each shard's events stay in sequence
/// order.
async fn list_events(request: ApiRequest) -> Result<Response, Problem> {
    let query = request.parse_query(&["limit", "after", "types"])?;
    let limit = query.limit()?;
    let after = query.parse_param("after", StartPosition::EXPECTED)?;
    let types = parse_types(query.get("types"))?;
    let context = request.authorize()?;
    context.load_stream_url_key(ShardId(0)).await;
    let history_id =
        context.stream_ticket_keys.history_id(&context.cluster_name).ok_or(SubmitError::Unavailable)?;
    let starts = start_positions(usize::from(context.backend.shard_client.shard_count()), history_id, after)?;
    let scans = (0..)
        .zip(starts)
        .map(|(shard, start)| ShardScan::start(&context, ShardId(shard), start, request.deadline));
    let mut scans = try_join_all(scans).await?;
    scan_shards(&context, &mut scans, &types, limit, request.deadline).await?;
    Ok(merge_into_response(scans, history_id, limit))
}

/// Parses the comma-separated `types` query parameter. Returns the default types if it is absent.
fn parse_types(text: Option<&str>) -> Result<Vec<EventType>, Problem> {
    let Some(text) = text else { return Ok(EventType::DEFAULT_FILTER.to_vec()) };
    let requested: Result<Vec<EventType>, _> = text.split(',').map(|name| name.trim().parse()).collect();
    let requested_types = requested.map_err(|UnknownEventType| {
        let names = EventType::ALL.map(EventType::as_str).join(", ");
        Problem::invalid_field("types", &format!("a comma-separated list of these types: {names}"))
    })?;
    Ok(EventType::ALL.into_iter().filter(|event_type| requested_types.contains(event_type)).collect())
}

/// Where a reader starts in one shard.
#[derive(Clone, Copy)]
struct ShardStart {
    position: EventPosition,
    /// The shard's last loss when the reader got its cursor.
    loss_id: u32,
}

/// The progress of a search through one shard's events, and the matches found so far.
struct ShardScan {
    shard: ShardId,
    position: EventPosition,
    loss_id: u32,
    matches: Vec<(FeedKey, Event)>,
    /// Sequence number of the last event that was examined, whether or not it matched.
    last_sequence: u64,
    /// The latest time among the examined events.
    last_time: UnixMillis,
    has_reached_end: bool,
}

impl ShardScan {
    async fn start(
        context: &HandlerContext,
        shard: ShardId,
        start: ShardStart,
        deadline: Instant,
    ) -> Result<ShardScan, Problem> {
        // This comes before the events are read, so that a cursor never vouches for a loss that followed them.
        let mut loss_id = last_loss_id(context, shard, deadline).await?;
        if let EventPosition::After(sequence) = start.position
            && start.loss_id != loss_id
        {
            loss_id = pass_losses(context, shard, start.loss_id, sequence, deadline).await?;
        }

        Ok(ShardScan {
            shard,
            position: start.position,
            loss_id,
            matches: Vec::new(),
            last_sequence: 0,
            last_time: UnixMillis(0),
            has_reached_end: false,
        })
    }

    /// Examines the next `count` events.
    async fn advance(
        &mut self,
        context: &HandlerContext,
        types: &[EventType],
        count: usize,
        deadline: Instant,
    ) -> Result<(), Problem> {
        let EventPage { after_sequence, events } =
            read_events(context, self.shard, self.position, count, deadline).await?;
        self.last_sequence = after_sequence;
        self.has_reached_end = events.len() < count;

        for event in events {
            self.last_sequence = event.sequence;
            self.last_time = self.last_time.max(event.occurred_at);
            if EventType::from_payload(&event.payload).is_some_and(|found| types.contains(&found)) {
                self.matches.push((self.last_key(), event));
            }
        }
        self.position = EventPosition::After(self.last_sequence);
        Ok(())
    }

    fn last_key(&self) -> FeedKey {
        FeedKey { time: self.last_time, shard: self.shard, sequence: self.last_sequence }
    }
}

/// Orders the feed. The cursor relies on it to preserve each shard's order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FeedKey {
    /// The latest time of the scan so far, because event times decrease where a restore has set log time back.
    time: UnixMillis,
    shard: ShardId,
    sequence: u64,
}

/// Advances `scans` until it is known which `limit` matches are the oldest, and whether more matches follow.
/// Stops earlier after [`READS_PER_SHARD_MAX`] reads per shard or after [`SCAN_TIME_MAX`].
async fn scan_shards(
    context: &HandlerContext,
    scans: &mut [ShardScan],
    types: &[EventType],
    limit: usize,
    deadline: Instant,
) -> Result<(), Problem> {
    let stop_at = tokio::time::Instant::now() + SCAN_TIME_MAX.min(context.request_timeout / 2);
    // Read one event more than the page holds, to learn whether more follow. Further, larger reads are needed
    // only if the `types` filter drops events.
    let read_sizes = successors(Some(limit + 1), |count| Some((count * 2).min(EVENTS_PER_READ_MAX)));

    let mut first_key_beyond_page = None;
    for read_size in read_sizes.take(READS_PER_SHARD_MAX) {
        // Skip a shard whose scan is already past the last event that fits this page. Any further events from
        // it would be discarded, and read again for the next page.
        let is_needed = |scan: &&mut ShardScan| {
            !scan.has_reached_end && first_key_beyond_page.is_none_or(|first| scan.last_key() < first)
        };
        let reads =
            scans.iter_mut().filter(is_needed).map(|scan| scan.advance(context, types, read_size, deadline));
        let reads: Vec<_> = reads.collect();
        if try_join_all(reads).await?.is_empty() || tokio::time::Instant::now() >= stop_at {
            break;
        }

        let mut keys = Vec::new();
        for scan in &*scans {
            keys.extend(scan.matches.iter().map(|&(key, _)| key));
        }
        first_key_beyond_page = (keys.len() > limit).then(|| *keys.select_nth_unstable(limit).1);

        // A read that is served from memory never yields, so yield here to let other requests use this
        // thread.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Responds with the `limit` oldest matches of `scans` and the cursor that follows them.
fn merge_into_response(scans: Vec<ShardScan>, history_id: HistoryId, limit: usize) -> Response {
    let mut cursor_sequences: Vec<u64> = scans.iter().map(|scan| scan.last_sequence).collect();
    let loss_ids = scans.iter().map(|scan| scan.loss_id).collect();
    let has_unread = scans.iter().any(|scan| !scan.has_reached_end);
    let mut merged = Vec::from_iter(scans.into_iter().flat_map(|scan| scan.matches));
    merged.sort_by_key(|&(key, _)| key);
    let (page, rest) = merged.split_at(limit.min(merged.len()));
    // The cursor advances past events that the filter skipped, but stops before each shard's first match that
    // does not fit the page.
    for (key, _) in rest.iter().rev() {
        cursor_sequences[usize::from(key.shard.0)] = key.sequence - 1;
    }
    let cursor = EventCursor { history_id, sequences: cursor_sequences, loss_ids }.to_string();
    let data = page.iter().filter_map(|(key, event)| EventJson::new(key.shard, event)).collect();
    json_response(StatusCode::OK, &ListPageJson::with_cursor(data, has_unread || !rest.is_empty(), cursor))
}

fn start_positions(
    shard_count: usize,
    history_id: HistoryId,
    after: Option<StartPosition>,
) -> Result<Vec<ShardStart>, Problem> {
    let everywhere = |position| vec![ShardStart { position, loss_id: 0 }; shard_count];
    match after {
        None => Ok(everywhere(EventPosition::Oldest)),
        Some(StartPosition::Now) => Ok(everywhere(EventPosition::Newest)),
        Some(StartPosition::Cursor(cursor))
            if cursor.history_id == history_id && cursor.sequences.len() == shard_count =>
        {
            let start =
                |(sequence, loss_id)| ShardStart { position: EventPosition::After(sequence), loss_id };
            Ok(cursor.sequences.into_iter().zip(cursor.loss_ids).map(start).collect())
        }
        Some(StartPosition::Cursor(_) | StartPosition::UnrecognizedCursor) => Err(events_missed_problem()),
    }
}

async fn last_loss_id(context: &HandlerContext, shard: ShardId, deadline: Instant) -> Result<u32, Problem> {
    let id = with_deadline(deadline, context.backend.shard_client.last_loss_id(shard)).await;
    Ok(id.ok_or(SubmitError::Unavailable)?)
}

/// Checks that the losses since `loss_id` took no event up to `sequence`, and returns the last one's id. The leader
/// decides, because this node may be behind the one that issued the cursor.
async fn pass_losses(
    context: &HandlerContext,
    shard: ShardId,
    loss_id: u32,
    sequence: u64,
    deadline: Instant,
) -> Result<u32, Problem> {
    let response = context.query(shard, Query::Recovery, deadline).await?;
    let ShardResponse::Recovery(recovery) = response else {
        return Err(Problem::unexpected_response(&response));
    };
    if !recovery.is_intact(loss_id, sequence) {
        let detail = "the cluster may have lost events that this cursor has passed; get a new cursor with after=now, \
             then list the current objects";
        return Err(Problem::new(ErrorCode::EventsMissed, detail));
    }

    // A replica that has not applied the loss may still have the lost events.
    context.catch_up_shards(vec![shard], deadline).await?;
    let own_id = last_loss_id(context, shard, deadline).await?;
    if own_id == recovery.last_loss_id() { Ok(own_id) } else { Err(SubmitError::Unavailable.into()) }
}

async fn read_events(
    context: &HandlerContext,
    shard: ShardId,
    position: EventPosition,
    limit: usize,
    deadline: Instant,
) -> Result<EventPage, Problem> {
    match with_deadline(deadline, context.backend.shard_client.read_events(shard, position, limit)).await {
        Some(Ok(page)) => Ok(page),
        Some(Err(ReadEventsError::NoLongerRetained)) => Err(events_missed_problem()),
        Some(Err(ReadEventsError::Unavailable)) | None => Err(SubmitError::Unavailable.into()),
    }
}

fn events_missed_problem() -> Problem {
    let detail = "events after this cursor are no longer retained, or the cursor belongs to another cluster; get a \
         new cursor with after=now, then list the current objects";
    Problem::new(ErrorCode::EventsMissed, detail)
}

fn event_cursor_schema() -> Object {
    schemas::string().pattern(Some("^[A-Za-z0-9_-]+$")).examples(["now"]).build()
}
