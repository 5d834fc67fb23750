//! The payment client's transport over the simulated provider link.

use std::future::pending;
use std::sync::Arc;

use bytes::Bytes;
use http::Request;
use payment::client::{Exchange, Reason, Transport};
use tokio::sync::oneshot;

use super::counter::Counter;
use crate::machine::Life;

/// A transport to the provider for a node or a buyer.
#[derive(Debug)]
pub(crate) struct Line {
    counter: Counter,
    life: Option<Arc<Life>>,
}

impl Line {
    /// Creates a transport that stops sending when the process crashes.
    pub(super) fn of(counter: Counter, life: Arc<Life>) -> Line {
        Line { counter, life: Some(life) }
    }

    /// Creates a transport that is not tied to a process.
    pub(super) fn open(counter: Counter) -> Line {
        Line { counter, life: None }
    }
}

impl Transport for Line {
    fn exchange(&self, request: Request<Bytes>, _answer_max: usize) -> Exchange<'_> {
        Box::pin(async move {
            if self.life.as_ref().is_some_and(|life| !life.acts()) {
                // A crashed process sends nothing.
                return pending().await;
            }
            let (asker, heard) = oneshot::channel();
            self.counter.ask(request, asker);
            heard.await.unwrap_or(Err(Reason::Reset))
        })
    }
}
