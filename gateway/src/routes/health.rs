//! `GET /healthz` and `GET /readyz`: liveness and readiness probes.

use axum::extract::State;
use axum::response::{IntoResponse, Response};

use crate::backend::Ports;
use crate::context::Context;
use crate::port::Operations;
use crate::problem::{Code, Problem};

const RETRY_AFTER_SECS: u64 = 1;

/// Succeeds whenever the process is running.
pub(crate) async fn alive() -> &'static str {
    "ok"
}

/// Succeeds if this node can route attempts and is not draining.
pub(crate) async fn ready<P: Ports>(State(context): State<Context<P>>) -> Response {
    let ready = match context.drain.is_draining() {
        true => Err("this node is draining".to_owned()),
        false => context.ports.operations().ready(),
    };
    match ready {
        Ok(()) => "ready".into_response(),
        Err(reason) => Problem::new(Code::Unavailable, reason).retry_after(RETRY_AFTER_SECS).into_response(),
    }
}
