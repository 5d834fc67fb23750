//! `POST /v1/reservations/{id}/checkout`, `/confirm` and `/release`, for payments that the shop collects
//! itself.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::command::{Checkout, Confirm, Release};
use engine::{Command, ReservationId};

use crate::backend::Ports;
use crate::body::ConfirmationForm;
use crate::call::Call;
use crate::context::Context;
use crate::idempotency::IdempotencyKey;
use crate::identity::{Operator, Role};
use crate::path_id::PathId;
use crate::problem::Problem;
use crate::view::Audience;
use crate::{ids, responses};

/// Marks an external payment as started.
pub(crate) async fn checkout<P: Ports>(
    State(context): State<Context<P>>,
    PathId(reservation): PathId<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    call.expect_empty_body().await?;
    let step = PaymentStep::new(&context, call, reservation, "checkout")?;
    let command = Command::Checkout(Checkout { reservation, buyer: step.operator.buyer.clone() });
    step.submit(&context, command).await
}

/// Records a successful external payment and creates the order.
pub(crate) async fn confirm<P: Ports>(
    State(context): State<Context<P>>,
    PathId(reservation): PathId<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    let (payment, paid) = call.parse_body::<ConfirmationForm>().await?.validate()?;
    let step = PaymentStep::new(&context, call, reservation, "confirm")?;
    let (buyer, order) = (step.operator.buyer.clone(), ids::new_order(reservation.shard()));
    let command = Command::Confirm(Confirm { reservation, buyer, order, payment, paid });
    step.submit(&context, command).await
}

/// Records that an external payment failed or was abandoned.
pub(crate) async fn release<P: Ports>(
    State(context): State<Context<P>>,
    PathId(reservation): PathId<ReservationId>,
    request: Request,
) -> Result<Response, Problem> {
    let mut call = Call::new(&context, request);
    call.expect_empty_body().await?;
    let step = PaymentStep::new(&context, call, reservation, "release")?;
    let command = Command::Release(Release { reservation, buyer: step.operator.buyer.clone() });
    step.submit(&context, command).await
}

/// An authenticated request for one step of an external payment. The idempotency key is optional here, unlike
/// on buyer and admin routes.
struct PaymentStep {
    call: Call,
    reservation: ReservationId,
    verb: &'static str,
    operator: Operator,
    key: Option<IdempotencyKey>,
}

impl PaymentStep {
    fn new<P>(
        context: &Context<P>,
        call: Call,
        reservation: ReservationId,
        verb: &'static str,
    ) -> Result<PaymentStep, Problem> {
        let key = IdempotencyKey::optional(&call.headers)?;
        let operator = context.identity.authorize_operator(&call.headers, Role::Service)?;
        Ok(PaymentStep { call, reservation, verb, operator, key })
    }

    async fn submit<P: Ports>(self, context: &Context<P>, command: Command) -> Result<Response, Problem> {
        let shard = context.check_shard(self.reservation.shard())?;
        let route = format!("POST /v1/reservations/{}/{}", self.reservation, self.verb);
        let scope = self.key.map(|key| key.scope(self.operator.principal(), route));
        let output = context.submit(shard, command, scope, self.call.deadline).await?;
        let reservation = responses::expect_reservation(output.answer)?;
        let audience = Audience::for_buyer(self.operator.buyer.as_ref());
        let response = responses::reservation(StatusCode::OK, &reservation, audience, &context.signer());
        Ok(responses::replayed(response, output.replayed))
    }
}
