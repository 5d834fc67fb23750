//! Pipelined replication of one shard to one follower. Responses are yielded in order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::base::BoxStream;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use tokio::time::{Instant, sleep_until};

use super::append::{Append, Follower, ends_at};
use super::kept_back::{KEPT_BACK, may_rest, may_wait};
use super::link::{Link, Request, Sent};
use crate::peer::stream::body_bytes;
use crate::peer::{Error, Kind, Options, Peers, wire};
use crate::types::{LogId, Types};

/// Opens a stream. Waits up to `backoff_max` if the follower is down, as openraft would retry at once.
pub(super) async fn open<'s, I, E>(
    peers: &Peers,
    to: Follower,
    input: I,
    error: E,
) -> Result<BoxStream<'s, Result<StreamAppendResult<Types>, RPCError<Types>>>, Error>
where
    I: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    E: Fn(&Error) -> RPCError<Types> + Send + 's,
{
    let options = peers.options().clone();
    let link = peers.peer(to.node)?.link_patiently(Instant::now() + options.backoff_max).await?;
    let stream = AppendStream {
        link,
        input: Some(input),
        in_flight: VecDeque::new(),
        bytes: 0,
        sent_up_to: None,
        held: None,
        to,
        number: peers.streams().fetch_add(1, Ordering::Relaxed),
        rests_until: None,
        progress: Instant::now(),
        failed: None,
        options,
    };
    let answers = futures_util::stream::unfold(Some(stream), |stream| async move { stream?.next().await });
    Ok(Box::pin(answers.map(move |answer| answer.map_err(|failure| error(&failure)))))
}

struct AppendStream<I> {
    link: Arc<Link>,
    /// `None` once nothing more will be sent.
    input: Option<I>,
    in_flight: VecDeque<InFlight>,
    bytes: usize,
    /// Last log id of the most recently sent append.
    sent_up_to: Option<LogId>,
    /// A commit-only append, and the time until which it waits for entries to carry the commit index instead.
    held: Option<(AppendEntriesRequest<Types>, Instant)>,
    to: Follower,
    /// Lets the follower identify the appends to refuse after one fails.
    number: u64,
    /// Time until which further entries are delayed for batching.
    rests_until: Option<Instant>,
    /// Time of the last response.
    progress: Instant,
    /// A send error, reported after the responses to earlier appends.
    failed: Option<Failed>,
    options: Options,
}

#[derive(Debug)]
struct InFlight {
    sent: Sent,
    sent_at: Instant,
    bytes: usize,
    append: Append,
}

/// An append that could not be sent, but that openraft considers in flight.
#[derive(Debug)]
struct Failed {
    error: Error,
    last: Option<LogId>,
}

async fn rested(until: Option<Instant>) {
    if let Some(until) = until {
        sleep_until(until).await;
    }
}

/// Returns the deferred append when its delay expires, or immediately if the input has ended.
async fn no_longer_held(
    held: &mut Option<(AppendEntriesRequest<Types>, Instant)>,
    is_more: bool,
) -> AppendEntriesRequest<Types> {
    if let Some((_, until)) = held.as_ref().filter(|_| is_more) {
        sleep_until(*until).await;
    }
    held.take().expect("polled only while an append is deferred").0
}

type Answer = Result<StreamAppendResult<Types>, Error>;

impl<I> AppendStream<I>
where
    I: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    /// Sends pending appends until the next response arrives. Also returns the stream, unless it has ended.
    async fn next(mut self) -> Option<(Answer, Option<Self>)> {
        loop {
            let room = self.in_flight.len() < self.options.appends_in_flight_max
                && self.bytes < self.options.frame_bytes_max;
            let deadline = self.progress + self.options.append_timeout;
            let is_more = self.input.is_some();
            let rests = is_more && self.rests_until.is_some();
            tokio::select! {
                biased;
                body = first_answer(&mut self.in_flight, deadline, &self.options), if !self.in_flight.is_empty() => {
                    let answer = self.answered(body);
                    if self.stands_for_the_next_one_too(&answer) {
                        continue;
                    }
                    let goes_on = matches!(answer, Ok(Ok(_)));
                    return Some((answer, goes_on.then_some(self)));
                }
                append = next_append(&mut self.input), if room && is_more && !rests => match append {
                    Some(append) if may_wait(&append, self.sent_up_to, self.last_sent_at()) => self.hold(append),
                    Some(append) => {
                        self.held = None;
                        self.send(append).await;
                    }
                    None => self.input = None,
                },
                () = rested(self.rests_until), if rests => self.rests_until = None,
                append = no_longer_held(&mut self.held, is_more), if room && self.held.is_some() => self.send(append).await,
                else => return self.failed.take().map(|failed| (Err(failed.error), None)),
            }
        }
    }

    fn answered(&mut self, body: Result<Bytes, Error>) -> Answer {
        let first = self.in_flight.pop_front().expect("a response implies an in-flight append");
        self.bytes -= first.bytes;
        self.progress = Instant::now();
        body.and_then(|body| first.append.check(&body))
    }

    /// Returns whether openraft would also count `response` as acknowledging the next append, which is still
    /// in flight or failed to send.
    ///
    /// openraft matches responses by last log id only (0.10.0-alpha.37, `InflightAppendQueue::drain_acked`),
    /// and a commit-only append has the same id as its predecessor. It treats the send time as proof of
    /// leadership, so a response from before a partition would keep a leader without a quorum sending
    /// heartbeats. Skipping the response is safe because the next one subsumes it. A deferred append follows
    /// too closely to matter; see [`can_defer_commit`].
    fn stands_for_the_next_one_too(&self, answer: &Answer) -> bool {
        let Ok(Ok(matching)) = answer else { return false };
        let next = self.in_flight.front().map(|next| next.append.last);
        next.or(self.failed.as_ref().map(|failed| failed.last)).is_some_and(|last| last <= *matching)
    }

    /// Returns the send time of the newest in-flight append.
    fn last_sent_at(&self) -> Option<Instant> {
        self.in_flight.back().map(|last| last.sent_at)
    }

    fn hold(&mut self, append: AppendEntriesRequest<Types>) {
        let until = self.held.take().map_or_else(|| Instant::now() + KEPT_BACK, |(_, until)| until);
        self.held = Some((append, until));
    }

    async fn send(&mut self, append: AppendEntriesRequest<Types>) {
        let last = ends_at(&append);
        self.sent_up_to = last;
        self.rests_until = may_rest(&append, &self.to).then(|| Instant::now() + KEPT_BACK);
        if let Err(error) = self.try_send(append).await {
            self.failed = Some(Failed { error, last });
            self.input = None;
        }
    }

    async fn try_send(&mut self, mut append: AppendEntriesRequest<Types>) -> Result<(), Error> {
        let (expected, is_whole) = Append::trim(&mut append, &self.to, &self.options)?;
        if !is_whole {
            // Later appends would leave a gap after the trimmed one. openraft restarts the stream from there.
            self.input = None;
        }
        let body = wire::encode_append(self.number, append);
        let bytes = body_bytes(&body);
        let sent_at = Instant::now();
        let deadline = sent_at + self.options.append_timeout;
        let request = Request { kind: Kind::Append, shard: self.to.shard, body, deadline };
        let sent = self.link.send(request).await?;
        self.bytes += bytes;
        self.in_flight.push_back(InFlight { sent, sent_at, bytes, append: expected });
        Ok(())
    }
}

/// Waits for the response to the oldest append. Its timeout starts when it was sent or when the previous
/// response arrived, whichever is later.
async fn first_answer(
    in_flight: &mut VecDeque<InFlight>,
    since_progress: Instant,
    options: &Options,
) -> Result<Bytes, Error> {
    match in_flight.front_mut() {
        Some(first) => {
            let deadline = since_progress.max(first.sent_at + options.append_timeout);
            first.sent.answer(deadline).await
        }
        None => std::future::pending().await,
    }
}

async fn next_append<I>(input: &mut Option<I>) -> Option<AppendEntriesRequest<Types>>
where
    I: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    input.as_mut()?.next().await
}
