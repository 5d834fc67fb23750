//! `GET /v1/audit`: the consistency audit.

use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::ProductId;

use super::products;
use crate::backend::Ports;
use crate::call::Call;
use crate::context::{Context, with_deadline};
use crate::identity::Role;
use crate::port::{Operations, SubmitError};
use crate::problem::Problem;
use crate::view::json;

/// An audit recounts every reservation and order on every replica, so it may take longer than other requests.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) async fn run<P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let product = call.query(&["product_id"])?.parse_param::<ProductId>("product_id", ProductId::EXPECTED)?;
    context.identity.authorize_operator(&call.headers, Role::Viewer)?;
    if let Some(product) = &product {
        products::check_exists(&context, product, call.deadline).await?;
    }
    let report =
        with_deadline(Instant::now() + AUDIT_TIMEOUT, context.ports.operations().audit(product)).await;
    Ok(json(StatusCode::OK, &report.ok_or(SubmitError::Unavailable)?))
}
