//! Pipelines one shard's appends (`AppendEntries` requests) to one follower. Responses are yielded in order.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::base::BoxStream;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::time::{Instant, sleep_until};

use super::append::{Follower, SentAppend};
use super::append_coalescing::{COALESCE_DELAY, can_delay_commit_index, can_delay_entries};
use super::connection::{OutgoingRequest, PeerConnection, SentRequest};
use super::voter_instances::{send_voter_instances, voters_in_entries};
use crate::log::ShardLog;
use crate::peer::instance_registry::RegistryChanges;
use crate::peer::stream::body_size_bytes;
use crate::peer::{Error, FrameKind, Options, PeerPool, wire};
use crate::types::{LogId, NodeId, RaftTypes};

/// Opens a replication stream. If the follower is down, waits up to `Options::backoff_max` for it.
pub(super) async fn open<'s, I, E>(
    peers: &PeerPool,
    follower: Follower,
    log: Option<ShardLog>,
    input: I,
    map_error: E,
) -> Result<BoxStream<'s, Result<AppendResult<RaftTypes>, RPCError<RaftTypes>>>, Error>
where
    I: Stream<Item = AppendEntriesRequest<RaftTypes>> + Send + Unpin + 'static,
    E: Fn(&Error) -> RPCError<RaftTypes> + Send + 's,
{
    peers.check_not_spared(follower.node, follower.shard)?;

    let options = peers.options().clone();
    let deadline = Instant::now() + options.backoff_max;
    let connection = peers.get_or_start_peer(follower.node)?.wait_until_connected(deadline).await?;

    let stream = AppendStream {
        peers: peers.clone(),
        connection,
        input: Some(input),
        in_flight: VecDeque::new(),
        in_flight_bytes: 0,
        sent_up_to: None,
        deferred_append: None,
        voters: BTreeSet::from_iter(follower.membership.get().all_voters()),
        registry_changes: options.peer_registry.subscribe(),
        follower,
        log,
        stream_id: peers.next_stream_id(),
        delay_entries_until: None,
        last_response_at: Instant::now(),
        send_failure: None,
        options,
    };

    let responses = futures_util::stream::unfold(Some(stream), |stream| async move { stream?.next().await });
    Ok(Box::pin(responses.map(move |response| response.map_err(|failure| map_error(&failure)))))
}

struct AppendStream<I> {
    peers: PeerPool,
    connection: Arc<PeerConnection>,
    /// `None` once nothing more will be sent.
    input: Option<I>,
    in_flight: VecDeque<InFlightAppend>,
    in_flight_bytes: usize,
    /// Last log id of the most recently sent append.
    sent_up_to: Option<LogId>,
    /// An append that only carries a commit index, and the time at which to send it. It is dropped if another
    /// append is sent first.
    deferred_append: Option<(AppendEntriesRequest<RaftTypes>, Instant)>,
    /// The shard's voters when the stream was opened, and those of every membership sent since.
    voters: BTreeSet<NodeId>,
    /// Signals when the voters' instance ids may need sending, so that most appends skip that check.
    registry_changes: RegistryChanges,
    follower: Follower,
    log: Option<ShardLog>,
    /// Id sent with every append of this stream. After an append fails, the follower refuses the later
    /// appends with the same id.
    stream_id: u64,
    /// Time until which further entries are delayed for batching.
    delay_entries_until: Option<Instant>,
    last_response_at: Instant,
    /// A send error, reported after the responses to earlier appends.
    send_failure: Option<Error>,
    options: Options,
}

#[derive(Debug)]
struct InFlightAppend {
    request: SentRequest,
    sent_at: Instant,
    bytes: usize,
    append: SentAppend,
}

async fn wait_for_entry_delay(until: Option<Instant>) {
    if let Some(until) = until {
        sleep_until(until).await;
    }
}

/// Returns the deferred append when its delay expires, or immediately if the input has ended.
async fn take_deferred(
    deferred: &mut Option<(AppendEntriesRequest<RaftTypes>, Instant)>,
    has_input: bool,
) -> AppendEntriesRequest<RaftTypes> {
    if let Some((_, until)) = deferred.as_ref().filter(|_| has_input) {
        sleep_until(*until).await;
    }
    deferred.take().expect("polled only while an append is deferred").0
}

type Response = Result<AppendResult<RaftTypes>, Error>;

impl<I> AppendStream<I>
where
    I: Stream<Item = AppendEntriesRequest<RaftTypes>> + Unpin,
{
    /// Sends pending appends until the next response arrives. Also returns the stream, unless it has ended.
    async fn next(mut self) -> Option<(Response, Option<Self>)> {
        loop {
            let has_capacity = self.in_flight.len() < self.options.appends_in_flight_max
                && self.in_flight_bytes < self.options.frame_bytes_max;
            let has_input = self.input.is_some();
            let is_delaying_entries = has_input && self.delay_entries_until.is_some();
            tokio::select! {
                biased;
                body = wait_for_oldest_response(&mut self.in_flight, self.last_response_at, &self.options), if !self.in_flight.is_empty() => {
                    let response = self.complete_oldest(body);
                    let is_ok = matches!(response, Ok(Ok(_)));
                    return Some((response, is_ok.then_some(self)));
                }
                append = next_append(&mut self.input), if has_capacity && has_input && !is_delaying_entries => match append {
                    Some(append) if can_delay_commit_index(&append, self.sent_up_to) => self.defer(append),
                    Some(append) => {
                        self.deferred_append = None;
                        self.send(append).await;
                    }
                    None => self.input = None,
                },
                () = wait_for_entry_delay(self.delay_entries_until), if is_delaying_entries => self.delay_entries_until = None,
                append = take_deferred(&mut self.deferred_append, has_input), if has_capacity && self.deferred_append.is_some() => self.send(append).await,
                else => return self.send_failure.take().map(|error| (Err(error), None)),
            }
        }
    }

    fn complete_oldest(&mut self, body: Result<Bytes, Error>) -> Response {
        let oldest = self.in_flight.pop_front().expect("a response implies an in-flight append");
        self.in_flight_bytes -= oldest.bytes;
        self.last_response_at = Instant::now();
        body.and_then(|body| oldest.append.check_response(&body))
    }

    fn defer(&mut self, append: AppendEntriesRequest<RaftTypes>) {
        let until =
            self.deferred_append.take().map_or_else(|| Instant::now() + COALESCE_DELAY, |(_, until)| until);
        self.deferred_append = Some((append, until));
    }

    async fn send(&mut self, append: AppendEntriesRequest<RaftTypes>) {
        self.sent_up_to = append.last_log_id();
        self.delay_entries_until =
            can_delay_entries(&append, &self.follower).then(|| Instant::now() + COALESCE_DELAY);
        if let Err(error) = self.try_send(append).await {
            self.send_failure = Some(error);
            self.input = None;
        }
    }

    async fn try_send(&mut self, mut append: AppendEntriesRequest<RaftTypes>) -> Result<(), Error> {
        self.peers.check_not_spared(self.follower.node, self.follower.shard)?;

        // openraft does not purge entries that a stream still wants to send.
        if append.entries.is_empty()
            && self.log.as_ref().is_some_and(|log| log.is_unreadable_after(append.prev_log_id))
        {
            return Err(Error::Unreachable {
                node: self.follower.node,
                reason: "the local log is damaged".into(),
            });
        }

        let (sent_append, is_complete) =
            SentAppend::trim_to_frame(&mut append, &self.follower, &self.options)?;
        if !is_complete {
            // End the stream, because later appends would skip the entries that were trimmed off. openraft
            // then opens a new stream that starts with those entries.
            self.input = None;
        }
        let new_voters = voters_in_entries(&append.entries);
        if self.registry_changes.take() || !new_voters.is_empty() {
            self.voters.extend(new_voters);
            let voters = Vec::from_iter(self.voters.iter().copied());
            // Box the rare path to keep the future of every append small.
            Box::pin(send_voter_instances(&self.connection, &self.options, &voters)).await?;
        }
        let body = wire::encode_append(self.stream_id, append);
        let bytes = body_size_bytes(&body);
        let sent_at = Instant::now();
        let deadline = sent_at + self.options.append_timeout;
        let request = OutgoingRequest { kind: FrameKind::Append, shard: self.follower.shard, body, deadline };
        let sent = self.connection.send(request).await?;
        self.in_flight_bytes += bytes;
        self.in_flight.push_back(InFlightAppend { request: sent, sent_at, bytes, append: sent_append });
        Ok(())
    }
}

/// Waits for the response to the oldest append. The timeout starts when that append was sent or when the
/// previous response arrived, whichever is later.
async fn wait_for_oldest_response(
    in_flight: &mut VecDeque<InFlightAppend>,
    last_response_at: Instant,
    options: &Options,
) -> Result<Bytes, Error> {
    match in_flight.front_mut() {
        Some(oldest) => {
            let started_at = last_response_at.max(oldest.sent_at);
            oldest.request.wait_through_backlog(started_at, options.append_timeout).await
        }
        None => std::future::pending().await,
    }
}

async fn next_append<I>(input: &mut Option<I>) -> Option<AppendEntriesRequest<RaftTypes>>
where
    I: Stream<Item = AppendEntriesRequest<RaftTypes>> + Unpin,
{
    input.as_mut()?.next().await
}
