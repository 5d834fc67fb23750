//! Tracks the requests that were sent to another node and await a response.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use foldhash::fast::FixedState;
use tokio::sync::oneshot;

use crate::blocking::lock;
use crate::peer::PeerRefusal;
use crate::peer::stream::BudgetPermit;

pub(super) type ResponseResult = Result<Bytes, PeerRefusal>;

/// The pending requests of one connection, or the reason it closed.
#[derive(Debug)]
pub(super) struct PendingRequests {
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    /// `waiters` has a fixed hash seed. Closing the connection wakes the waiters in iteration order, and
    /// simulation tests need that order to be reproducible.
    Open {
        next_request_id: u64,
        waiters: HashMap<u64, ResponseWaiter, FixedState>,
    },
    Closed(Arc<str>),
}

#[derive(Debug)]
struct ResponseWaiter {
    response_sender: oneshot::Sender<ResponseResult>,
    /// The request's share of the limit on in-flight requests. It is released as soon as the response arrives
    /// or the request is cancelled, even if the caller has not read the response yet.
    _permit: BudgetPermit,
}

impl PendingRequests {
    pub(super) fn new() -> Self {
        Self { state: Mutex::new(State::Open { next_request_id: 1, waiters: HashMap::default() }) }
    }

    /// Registers a request and returns its id and the receiver for its response.
    ///
    /// # Errors
    /// Returns the close reason if the connection is closed.
    pub(super) fn add(
        &self,
        permit: BudgetPermit,
    ) -> Result<(u64, oneshot::Receiver<ResponseResult>), Arc<str>> {
        match &mut *lock(&self.state) {
            State::Closed(reason) => Err(reason.clone()),
            State::Open { next_request_id, waiters } => {
                let request_id = *next_request_id;
                *next_request_id += 1;
                let (response_sender, receiver) = oneshot::channel();
                waiters.insert(request_id, ResponseWaiter { response_sender, _permit: permit });
                Ok((request_id, receiver))
            }
        }
    }

    /// Delivers a response, or drops it if the caller has stopped waiting.
    pub(super) fn complete(&self, request_id: u64, response: ResponseResult) {
        if let Some(waiter) = self.remove(request_id) {
            drop(waiter.response_sender.send(response));
        }
    }

    /// Removes a request whose caller stopped waiting.
    pub(super) fn cancel(&self, request_id: u64) {
        self.remove(request_id);
    }

    fn remove(&self, request_id: u64) -> Option<ResponseWaiter> {
        match &mut *lock(&self.state) {
            State::Open { waiters, .. } => waiters.remove(&request_id),
            State::Closed(_) => None,
        }
    }

    /// Fails all pending and future requests. Only the first reason is kept.
    pub(super) fn close(&self, reason: Arc<str>) {
        let mut state = lock(&self.state);
        if matches!(*state, State::Open { .. }) {
            *state = State::Closed(reason);
        }
    }

    /// Returns the close reason, or `None` if the connection is open.
    pub(super) fn close_reason(&self) -> Option<Arc<str>> {
        match &*lock(&self.state) {
            State::Open { .. } => None,
            State::Closed(reason) => Some(reason.clone()),
        }
    }
}
