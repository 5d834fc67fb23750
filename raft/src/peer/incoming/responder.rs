//! Ensures that every request gets a response.

use std::sync::Arc;

use bincode::Encode;
use bytes::Bytes;
use primitives::codec;
use smallvec::smallvec;

use crate::peer::counters::increment;
use crate::peer::stream::{Body, BudgetPermit, FrameKind, Header, OutgoingFrame, Priority, SendQueue};
use crate::peer::{Counters, Refusal, wire};

/// State shared by all responders of a connection.
#[derive(Debug)]
pub(super) struct ResponseSink {
    pub(super) send_queue: SendQueue,
    pub(super) counters: Arc<Counters>,
}

/// Sends the response to one request. Dropping it refuses the request, sparing the caller a timeout.
#[derive(Debug)]
pub(super) struct Responder {
    sink: Arc<ResponseSink>,
    priority: Priority,
    request_id: u64,
    /// Released before the response is sent, so that the caller's next request finds free budget.
    permit: Option<BudgetPermit>,
    responded: bool,
}

impl Responder {
    pub(super) fn new(
        sink: Arc<ResponseSink>,
        priority: Priority,
        request_id: u64,
        permit: Option<BudgetPermit>,
    ) -> Self {
        Self { sink, priority, request_id, permit, responded: false }
    }

    pub(super) fn request_id(&self) -> u64 {
        self.request_id
    }

    /// Responds with an encoded message.
    pub(super) async fn respond<M: Encode>(self, message: &M) {
        self.send(FrameKind::Response, wire::encode(message)).await;
    }

    /// Responds without waiting. If the send queue is full, the response is dropped and the caller times out.
    pub(super) fn respond_now<M: Encode>(self, message: &M) {
        self.offer_response(wire::encode(message));
    }

    /// Like `respond_now`, with a raw body.
    pub(super) fn respond_bytes_now(self, body: Bytes) {
        self.offer_response(smallvec![body]);
    }

    fn offer_response(mut self, body: Body) {
        self.responded = true;
        self.permit = None;
        self.sink.send_queue.offer(
            self.priority,
            OutgoingFrame::new(Header::bare(FrameKind::Response, self.request_id), body),
        );
    }

    /// Responds with a raw body.
    pub(super) async fn respond_bytes(self, body: Bytes) {
        self.send(FrameKind::Response, smallvec![body]).await;
    }

    /// Responds with a refusal.
    pub(super) async fn refuse(self, refusal: &Refusal) {
        self.count_refusal(refusal);
        self.send(FrameKind::Refusal, wire::encode(refusal)).await;
    }

    /// Refuses without waiting. If the send queue is full, the refusal is dropped and the caller times out.
    pub(super) fn refuse_now(mut self, refusal: &Refusal) {
        self.offer_refusal(refusal);
    }

    async fn send(mut self, kind: FrameKind, body: Body) {
        self.responded = true;
        self.permit = None;
        let frame = OutgoingFrame::new(Header::bare(kind, self.request_id), body);
        if self.sink.send_queue.send(self.priority, frame).await.is_err() {
            tracing::trace!(request = self.request_id, "connection closed before the response was sent");
        }
    }

    fn count_refusal(&self, refusal: &Refusal) {
        increment(&self.sink.counters.refused);
        if *refusal == Refusal::Expired {
            increment(&self.sink.counters.timed_out);
        }
    }

    fn offer_refusal(&mut self, refusal: &Refusal) {
        self.responded = true;
        self.permit = None;
        self.count_refusal(refusal);
        let body = smallvec![Bytes::from(codec::encode(refusal))];
        self.sink.send_queue.offer(
            Priority::Urgent,
            OutgoingFrame::new(Header::bare(FrameKind::Refusal, self.request_id), body),
        );
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if !self.responded {
            self.offer_refusal(&Refusal::Abandoned);
        }
    }
}
