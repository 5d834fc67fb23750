//! Replication: appends of one shard to one node, many of them in flight, answered in order.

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

/// Opens a stream. A node that is down is given `backoff_max` to come back, because openraft would ask again at once.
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
    /// `None`: nothing more is sent.
    input: Option<I>,
    in_flight: VecDeque<InFlight>,
    /// In flight.
    bytes: usize,
    /// Where the last append that was sent ends.
    sent_up_to: Option<LogId>,
    /// An append that only tells of a commit, and until when it waits for entries that bring the news along.
    held: Option<(AppendEntriesRequest<Types>, Instant)>,
    to: Follower,
    /// Tells the other side which appends fall with one that failed.
    number: u64,
    /// Until when further entries are kept back, if they are.
    rests_until: Option<Instant>,
    /// When the last answer came.
    progress: Instant,
    /// What prevented sending, to be told after the answers to what was sent.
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

/// An append that was not sent, though openraft takes it for one that is in flight.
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

/// The append that is held, when it need not be any more: at its time, or at once if nothing can come that would bring its news along.
async fn no_longer_held(
    held: &mut Option<(AppendEntriesRequest<Types>, Instant)>,
    is_more: bool,
) -> AppendEntriesRequest<Types> {
    if let Some((_, until)) = held.as_ref().filter(|_| is_more) {
        sleep_until(*until).await;
    }
    held.take().expect("only one that is held is waited for").0
}

type Answer = Result<StreamAppendResult<Types>, Error>;

impl<I> AppendStream<I>
where
    I: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    /// The next answer, while sending whatever there is to send; with the stream, if it goes on.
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
        let first = self.in_flight.pop_front().expect("only an append that is in flight is answered");
        self.bytes -= first.bytes;
        self.progress = Instant::now();
        body.and_then(|body| first.append.check(&body))
    }

    /// Whether openraft would take `answer` for one to the append behind it, which is not answered yet or could not be sent. It goes by
    /// the last log ids alone (0.10.0-alpha.37, `InflightAppendQueue::drain_acked`), and an append that only tells of a commit has
    /// the same one as that before it. As it takes the moment of sending for one at which this node led, an answer
    /// from before a cut would keep a leader without a quorum from falling silent. The next answer says all that this one does.
    /// News that are held came too soon after to matter: see [`may_wait`].
    fn stands_for_the_next_one_too(&self, answer: &Answer) -> bool {
        let Ok(Ok(matching)) = answer else { return false };
        let next = self.in_flight.front().map(|next| next.append.last);
        next.or(self.failed.as_ref().map(|failed| failed.last)).is_some_and(|last| last <= *matching)
    }

    /// When the newest append that is in flight was sent.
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
            // What comes next would not follow the part that is sent; openraft starts over behind that.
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

/// The answer to the oldest append. Its time begins when it was sent, or when the one before it was answered.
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
