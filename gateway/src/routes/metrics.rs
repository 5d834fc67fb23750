//! `GET /metrics`: this node's metrics in OpenMetrics format.

use std::sync::PoisonError;

use axum::extract::{Request, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use prometheus_client::encoding::text::encode;

use crate::backend::Ports;
use crate::call::Call;
use crate::context::Context;
use crate::problem::Problem;

const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Returns the metrics to a caller with any role token.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    context.identity.authorize_viewer(&call.headers)?;
    render(&context)
}

/// Returns the metrics without authentication.
pub(crate) async fn show_on_admin_listener<P: Ports>(
    State(context): State<Context<P>>,
) -> Result<Response, Problem> {
    render(&context)
}

fn render<P: Ports>(context: &Context<P>) -> Result<Response, Problem> {
    let mut text = String::new();
    // Poisoning is harmless: a collector that panics under the lock does not modify the registry.
    let registry = context.registry.lock().unwrap_or_else(PoisonError::into_inner);
    encode(&mut text, &registry).map_err(|error| {
        tracing::error!(%error, "failed to encode metrics");
        Problem::internal()
    })?;
    Ok(([(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response())
}
