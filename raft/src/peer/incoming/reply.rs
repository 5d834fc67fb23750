//! Ensures that every request gets a response.

use std::sync::Arc;

use bincode::Encode;
use bytes::Bytes;
use engine::codec;
use smallvec::smallvec;

use crate::peer::counters::count;
use crate::peer::stream::{Body, Class, Header, Kind, Outbox, Outgoing, Permit};
use crate::peer::{Counters, Refusal, wire};

/// State shared by all responders of a connection.
#[derive(Debug)]
pub(super) struct WayBack {
    pub(super) outbox: Outbox,
    pub(super) counters: Arc<Counters>,
}

/// Sends the response to one request. Dropping it refuses the request, sparing the caller a timeout.
#[derive(Debug)]
pub(super) struct Reply {
    way_back: Arc<WayBack>,
    class: Class,
    request: u64,
    /// Released before the response is sent, so that the caller's next request finds free budget.
    permit: Option<Permit>,
    answered: bool,
}

impl Reply {
    pub(super) fn new(way_back: Arc<WayBack>, class: Class, request: u64, permit: Option<Permit>) -> Self {
        Self { way_back, class, request, permit, answered: false }
    }

    pub(super) fn request(&self) -> u64 {
        self.request
    }

    /// Responds with an encoded message.
    pub(super) async fn answer<M: Encode>(self, message: &M) {
        self.send(Kind::Answer, wire::encode(message)).await;
    }

    /// Responds without waiting. If the send queue is full, the response is dropped and the caller times out.
    pub(super) fn answer_now<M: Encode>(self, message: &M) {
        self.offer_answer(wire::encode(message));
    }

    /// Like `respond_now`, with a raw body.
    pub(super) fn answer_bytes_now(self, body: Bytes) {
        self.offer_answer(smallvec![body]);
    }

    fn offer_answer(mut self, body: Body) {
        self.answered = true;
        self.permit = None;
        self.way_back.outbox.offer(self.class, Outgoing::new(Header::bare(Kind::Answer, self.request), body));
    }

    /// Responds with a raw body.
    pub(super) async fn answer_bytes(self, body: Bytes) {
        self.send(Kind::Answer, smallvec![body]).await;
    }

    /// Responds with a refusal.
    pub(super) async fn refuse(self, refusal: &Refusal) {
        self.count(refusal);
        self.send(Kind::Refusal, wire::encode(refusal)).await;
    }

    /// Refuses without waiting. If the send queue is full, the refusal is dropped and the caller times out.
    pub(super) fn refuse_now(mut self, refusal: &Refusal) {
        self.offer(refusal);
    }

    async fn send(mut self, kind: Kind, body: Body) {
        self.answered = true;
        self.permit = None;
        let frame = Outgoing::new(Header::bare(kind, self.request), body);
        if self.way_back.outbox.send(self.class, frame).await.is_err() {
            tracing::trace!(request = self.request, "connection closed before the response was sent");
        }
    }

    fn count(&self, refusal: &Refusal) {
        count(&self.way_back.counters.refused);
        if *refusal == Refusal::Expired {
            count(&self.way_back.counters.timed_out);
        }
    }

    fn offer(&mut self, refusal: &Refusal) {
        self.answered = true;
        self.permit = None;
        self.count(refusal);
        let body = smallvec![Bytes::from(codec::encode(refusal))];
        self.way_back
            .outbox
            .offer(Class::Urgent, Outgoing::new(Header::bare(Kind::Refusal, self.request), body));
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        if !self.answered {
            self.offer(&Refusal::Abandoned);
        }
    }
}
