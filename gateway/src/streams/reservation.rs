//! Stream source that rereads a reservation whenever it may have changed.

use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::view::ReservationView;
use engine::{Query, ReservationId};

use super::channels::Watching;
use super::event::{event, last};
use super::metrics::Kind;
use super::viewer::Source;
use crate::answer::expect_reservation;
use crate::context::Context;
use crate::identity::Reader;
use crate::ports::Ports;
use crate::problem::{Code, Problem};
use crate::view::ReservationJson;

/// Delay before retrying a failed read, for example during a leader election.
const PAUSE: Duration = Duration::from_secs(1);

/// Source of reservation updates. Local change notifications are only hints; the state is always read from
/// the shard leader. The stream therefore never goes back in time, even if this node was lagging when it
/// opened.
pub(crate) struct ReservationSource<P> {
    context: Context<P>,
    hints: Watching<ReservationId, ()>,
    reader: Reader,
    shown: Box<ReservationView>,
    is_stale: bool,
}

impl<P: Ports> ReservationSource<P> {
    /// Opens the source, if `reader` may see the reservation.
    pub(crate) async fn open(
        context: &Context<P>,
        id: ReservationId,
        reader: Reader,
        deadline: Instant,
    ) -> Result<ReservationSource<P>, Problem> {
        // Subscribe before reading, so that a change during the read is not missed.
        let hints = context.streams.reservation(id)?;
        let shown = read(context, id, &reader, deadline).await?;
        Ok(ReservationSource { context: context.clone(), hints, reader, shown, is_stale: false })
    }

    /// Encodes the most recently read state as an event.
    pub(crate) fn newest(&self) -> Bytes {
        let json = ReservationJson::of(&self.shown, self.reader.audience, &self.context.signer());
        let event = event(Kind::Reservation.as_str(), &json);
        if self.shown.status.is_live() { event } else { last(&event) }
    }
}

impl<P: Ports> Source for ReservationSource<P> {
    async fn next(&mut self) -> Option<Bytes> {
        while self.shown.status.is_live() {
            if !self.is_stale {
                self.hints.changed().await.ok()?;
                self.is_stale = true;
            }
            let deadline = Instant::now() + self.context.request_deadline;
            match read(&self.context, *self.hints.key(), &self.reader, deadline).await {
                Ok(now) => {
                    self.is_stale = false;
                    if now != self.shown {
                        self.shown = now;
                        return Some(self.newest());
                    }
                }
                Err(problem) if problem.code() == Code::NotFound || self.hints.is_closed() => return None,
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
        None
    }
}

async fn read<P: Ports>(
    context: &Context<P>,
    id: ReservationId,
    reader: &Reader,
    deadline: Instant,
) -> Result<Box<ReservationView>, Problem> {
    let found = context.ask(id.shard(), Query::Reservation(id, reader.buyer.clone()), deadline).await?;
    expect_reservation(found)
}
