//! `GET /v1/cluster` and `PUT /v1/cluster/nodes/{id}/replacement`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;

use crate::backend::Ports;
use crate::body::ReplacementForm;
use crate::call::Call;
use crate::context::{Context, with_deadline};
use crate::identity::Role;
use crate::path_id::{NodeNumber, PathId};
use crate::port::{Operations, Replacement, ReplacementError, SubmitError};
use crate::problem::{Code, Problem};
use crate::view::json;

/// Returns the cluster status as seen by this node.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    context.identity.authorize_operator(&call.headers, Role::Viewer)?;
    let status = with_deadline(call.deadline, context.ports.operations().cluster()).await;
    Ok(json(StatusCode::OK, &status.ok_or(SubmitError::Unavailable)?))
}

/// Advances a node replacement. The client repeats the request until it is done.
pub(crate) async fn replace<P: Ports>(
    State(context): State<Context<P>>,
    PathId(NodeNumber(old)): PathId<NodeNumber>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    let form: ReplacementForm = call.parse_body().await?;
    let (new, peer) = form.validate()?;
    context.identity.authorize_operator(&call.headers, Role::Admin)?;
    if context.ports.operations().ready().is_err() {
        return Err(SubmitError::Unavailable.into());
    }
    let replacement = Replacement { old, new, peer };
    let result = with_deadline(call.deadline, context.ports.operations().replace(replacement)).await;
    let status = result.ok_or(SubmitError::OutcomeUnknown)?;
    let status = status.map_err(|error| match error {
        ReplacementError::Refused(reason) => Problem::new(Code::Conflict, reason),
        ReplacementError::WrongNode => Problem::new(
            Code::Unavailable,
            "this node is being added or removed; send the request to another member",
        )
        .retry_after(1),
    })?;
    Ok(json(StatusCode::OK, &status))
}
