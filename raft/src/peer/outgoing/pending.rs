//! Table of requests awaiting a response.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use foldhash::fast::FixedState;
use tokio::sync::oneshot;

use crate::peer::Refusal;
use crate::peer::stream::Permit;

/// A response body or a refusal.
pub(super) type Answer = Result<Bytes, Refusal>;

/// The pending requests of one connection, or the reason it closed.
#[derive(Debug)]
pub(super) struct Pending {
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    /// Uses a fixed hasher: on close, waiters wake in table order, which simulations must reproduce.
    Open {
        next: u64,
        waiting: HashMap<u64, Waiting, FixedState>,
    },
    Closed(Arc<str>),
}

#[derive(Debug)]
struct Waiting {
    answer: oneshot::Sender<Answer>,
    /// Released when the response arrives or the request is cancelled, not when the caller reads it.
    _permit: Option<Permit>,
}

impl Pending {
    pub(super) fn new() -> Self {
        Self { state: Mutex::new(State::Open { next: 1, waiting: HashMap::default() }) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a request and returns its id and the receiver for its response.
    ///
    /// # Errors
    /// Returns the close reason if the connection is closed.
    pub(super) fn add(&self, permit: Option<Permit>) -> Result<(u64, oneshot::Receiver<Answer>), Arc<str>> {
        match &mut *self.state() {
            State::Closed(why) => Err(why.clone()),
            State::Open { next, waiting } => {
                let request = *next;
                *next += 1;
                let (answer, receiver) = oneshot::channel();
                waiting.insert(request, Waiting { answer, _permit: permit });
                Ok((request, receiver))
            }
        }
    }

    /// Delivers a response. Returns `false` if the request has no waiter.
    pub(super) fn settle(&self, request: u64, answer: Answer) -> bool {
        self.remove(request).is_some_and(|waiting| waiting.answer.send(answer).is_ok())
    }

    /// Removes a request whose caller stopped waiting.
    pub(super) fn forget(&self, request: u64) {
        self.remove(request);
    }

    fn remove(&self, request: u64) -> Option<Waiting> {
        match &mut *self.state() {
            State::Open { waiting, .. } => waiting.remove(&request),
            State::Closed(_) => None,
        }
    }

    /// Fails all pending and future requests. Only the first reason is kept.
    pub(super) fn close(&self, why: Arc<str>) {
        let mut state = self.state();
        if matches!(*state, State::Open { .. }) {
            *state = State::Closed(why);
        }
    }

    /// Returns the close reason, or `None` if the connection is open.
    pub(super) fn closed(&self) -> Option<Arc<str>> {
        match &*self.state() {
            State::Open { .. } => None,
            State::Closed(why) => Some(why.clone()),
        }
    }
}
