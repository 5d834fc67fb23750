//! `PUT` and `PATCH /v1/products/{id}`.

use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{PutProduct, SaveProduct};
use engine::view::ProductView;
use engine::{Command, ProductId, SubmitError};

use super::products;
use crate::backend::Ports;
use crate::body::{ProductForm, ProductInput, ProductPatch};
use crate::call::Call;
use crate::context::{CommandOutput, Context};
use crate::identity::Role;
use crate::path_id::PathId;
use crate::precondition::Precondition;
use crate::problem::{Code, Problem};
use crate::view::ProductJson;
use crate::{price_limits, responses};

/// Fits the largest description and metadata even if the client escapes every character.
const PRODUCT_BODY_BYTES: usize = 512 << 10;

/// Creates a product or replaces its sale terms. Details that the request omits are kept.
pub(crate) async fn put<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = new_call(&context, request);
    check_addressable(&id)?;
    let form = call.parse_body::<ProductForm>().await?.check_id(&id)?;
    let revision = form.revision;
    let input = form.validate()?;
    let precondition = match (Precondition::from_headers(&call.headers)?, revision) {
        // A product that is sent back must not undo the edits made since it was retrieved.
        (Precondition::None, Some(revision)) => Precondition::OneOf(vec![revision]),
        (precondition, _) => precondition,
    };
    context.identity.authorize_operator(&call.headers, Role::Admin)?;
    price_limits::check(context.ports.payments(), &input.description)?;
    let result = if input.has_only_terms() || precondition == Precondition::Absent {
        let if_revision = if_revision(&context, &id, call.deadline, &precondition).await?;
        context
            .submit(context.shard_of(&id), command(&id, input, None, if_revision), None, call.deadline)
            .await
    } else {
        compare_and_swap(&context, &id, &precondition, call.deadline, |_| Ok(input.clone())).await
    };
    respond(&context, result)
}

/// Changes only the given fields.
pub(crate) async fn patch<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = new_call(&context, request);
    let patch = call.parse_body::<ProductPatch>().await?;
    let precondition = Precondition::from_headers(&call.headers)?;
    context.identity.authorize_operator(&call.headers, Role::Admin)?;
    let edit = |stored: Option<&ProductView>| {
        let stored = stored.ok_or_else(Problem::not_found)?;
        let input = patch.apply(&ProductJson::new(stored, &context.signer()))?;
        if input.description != stored.description {
            price_limits::check(context.ports.payments(), &input.description)?;
        }
        Ok(input)
    };
    respond(&context, compare_and_swap(&context, &id, &precondition, call.deadline, edit).await)
}

/// Creates the [`Call`], with the larger body limit only if the caller is an admin.
fn new_call<P: Ports>(context: &Context<P>, request: Request) -> Call {
    let mut call = Call::new(context, request);
    if context.identity.authorize_operator(&call.headers, Role::Admin).is_ok() {
        call.allow_body(PRODUCT_BODY_BYTES);
    }
    call
}

/// Reads the product, computes its new value with `edit`, and writes that if the revision is still the same. Retries after a
/// concurrent edit, until the deadline.
///
/// The merge runs here rather than in the engine because the result must pass the payment provider's price limits.
async fn compare_and_swap<P: Ports>(
    context: &Context<P>,
    id: &ProductId,
    precondition: &Precondition,
    deadline: Instant,
    edit: impl Fn(Option<&ProductView>) -> Result<ProductInput, Problem>,
) -> Result<CommandOutput, Problem> {
    while Instant::now() < deadline {
        let stored = find(context, id, deadline).await?;
        let input = edit(stored.as_deref())?;
        let revision = stored.as_ref().map_or(0, |stored| stored.revision);
        precondition.check(revision)?;
        let command = command(id, input, stored.as_deref(), Some(revision));
        match context.submit(context.shard_of(id), command, None, deadline).await {
            Err(problem) if problem.code() == Code::PreconditionFailed => {}
            result => return result,
        }
    }
    Err(SubmitError::Unavailable.into())
}

/// Builds the command. Uses the one from rules version 1 if it is sufficient, so that the edit also works
/// during a rolling upgrade.
fn command(
    id: &ProductId,
    input: ProductInput,
    stored: Option<&ProductView>,
    if_revision: Option<u64>,
) -> Command {
    let stored = stored.map(|stored| stored.details.0.clone()).unwrap_or_default();
    let details = input.details(stored.clone());
    let put = PutProduct { product: id.clone(), description: input.description, if_revision };
    if details == stored && input.paused.is_none() {
        Command::PutProduct(Box::new(put))
    } else {
        Command::SaveProduct(Box::new(SaveProduct { put, details, paused: input.paused }))
    }
}

fn respond<P: Ports>(
    context: &Context<P>,
    result: Result<CommandOutput, Problem>,
) -> Result<Response, Problem> {
    let (product, created) = responses::expect_product(result.map_err(explain_conflict)?.answer)?;
    let status = if created { StatusCode::CREATED } else { StatusCode::OK };
    let response = responses::product(status, &product, &context.signer());
    Ok(if created {
        responses::with_location(response, &format!("/v1/products/{}", product.id))
    } else {
        response
    })
}

/// Reduces a precondition to the single revision that a command can require.
pub(super) async fn if_revision<P: Ports>(
    context: &Context<P>,
    id: &ProductId,
    deadline: Instant,
    precondition: &Precondition,
) -> Result<Option<u64>, Problem> {
    match precondition {
        Precondition::None => Ok(None),
        Precondition::Absent => Ok(Some(0)),
        Precondition::OneOf(revisions) if revisions.len() == 1 => Ok(revisions.first().copied()),
        _ => {
            let revision = find(context, id, deadline).await?.map_or(0, |product| product.revision);
            precondition.check(revision)?;
            // Products are never deleted, so `If-Match: *` stays true.
            Ok((*precondition != Precondition::Present).then_some(revision))
        }
    }
}

async fn find<P: Ports>(
    context: &Context<P>,
    id: &ProductId,
    deadline: Instant,
) -> Result<Option<Box<ProductView>>, Problem> {
    match products::read_from_leader(context, id.clone(), deadline).await {
        Err(problem) if problem.code() == Code::NotFound => Ok(None),
        found => found.map(Some),
    }
}

/// Rejects the ids `.` and `..`. Clients remove them from URL paths (RFC 3986, section 5.2.4), so such a
/// product would be unreachable.
fn check_addressable(id: &ProductId) -> Result<(), Problem> {
    match &**id {
        "." | ".." => Err(Problem::invalid_field(
            "product id",
            &format!("{}, other than . and ..", ProductId::EXPECTED),
        )),
        _ => Ok(()),
    }
}

/// Replaces the detail of a conflict with its possible causes, which the product's status alone does not
/// reveal.
fn explain_conflict(problem: Problem) -> Problem {
    match problem.code() {
        Code::Conflict => problem.detail(
            "`stock` (the initial stock) and `lanes` cannot be changed after creation, and an archived or \
             frozen product cannot be changed at all; to change the stock, use the stock-adjustments \
             endpoint or `flashsale product adjust`",
        ),
        _ => problem,
    }
}
