//! Steps that the reservation, purchase and batch routes share: admission, submission and the response. An
//! "attempt" is one request to reserve or purchase units; the word does not mean a retry.

use std::hash::Hash;
use std::net::IpAddr;
use std::num::NonZeroU64;
use std::time::Instant;

use api_model::schemas;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use engine::command::{Purchase, Reserve};
use engine::saga::PaymentParams;
use engine::view::ReservationStatus;
use engine::{
    BuyerId, Command, KeyedAttempt, OmittedIfDefault, OrderId, PaymentMode, ProductId, ReservationId,
    ScopedIdempotencyKey, ShardId,
};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Either, ready};
use telemetry::traces::Span;
use utoipa::openapi::Object;
use utoipa::openapi::path::Parameter;

use super::hold_body::ReservationFields;
use super::json::reservation_response;
use super::{batch, carts, holds, purchases};
use crate::handler::context::{CommandOutput, HandlerContext};
use crate::handler::openapi::{ApiOperation, AuthRequirement, REPLAYED_HEADER_DOC, parameters, post};
use crate::handler::responses;
use crate::handler::stock_line::Turn;
use crate::handler::stream_ticket::push_reservation_path;
use crate::http::header::Headers;
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::{BuyerAuth, Credential, ResponseAudience};
use crate::http::limits::{Guesser, RemainingQuota};
use crate::http::problem::{ErrorCode, Problem};

pub(super) const SUCCESS_HEADER_DOCS: &[(&str, &str)] =
    &[("Location", "The path of the reservation."), REPLAYED_HEADER_DOC];
pub(super) const ATTEMPT_ERROR_CODES: &[ErrorCode] = &[
    ErrorCode::ChallengeRequired,
    ErrorCode::NotAdmitted,
    ErrorCode::AccessCodeRefused,
    ErrorCode::SaleNotStarted,
    ErrorCode::SalePaused,
    ErrorCode::SaleEnded,
    ErrorCode::LimitReached,
    ErrorCode::SoldOut,
    ErrorCode::Conflict,
];

/// Starts the OpenAPI description of a route that reserves or purchases units.
pub(super) fn attempt_operation(path: &'static str, id: &'static str, summary: &'static str) -> ApiOperation {
    post(path, id, summary)
        .requires_auth(AuthRequirement::Buyer)
        .requires_idempotency_key()
        .parameters([challenge_solution_header()])
        .error_codes(ATTEMPT_ERROR_CODES)
}

pub(crate) fn challenge_solution_header() -> Parameter {
    let description = "The solution to the `challenge` from a `challenge_required` error.";
    parameters::optional_header("Challenge-Solution", challenge_solution_schema(), description)
}

/// An attempt that has passed the rate-limit and load checks, which run before its body is read.
pub(crate) struct AdmittedBuyerRequest<'c> {
    pub(crate) shard: ShardId,
    /// How far the buyer or client address has recently exceeded the normal request rate; 0 if it has not. A
    /// higher level can trigger an anti-bot challenge.
    pub(crate) suspicion_level: u32,
    pub(super) quota: Option<RemainingQuota<'c>>,
    /// Kept until the response, so that later attempts wait for this one's result.
    pub(super) turn: Option<Box<Turn<'c>>>,
}

impl<'c> AdmittedBuyerRequest<'c> {
    /// Runs the rate-limit and load checks for an attempt on `shard`. `buyer` is `None` if authentication
    /// failed.
    ///
    /// An unauthenticated request does not count against the rate limit of the buyer that it names. Otherwise
    /// any client could exhaust that limit. The caller returns the authentication error after validating the
    /// body.
    ///
    /// This does not take one of the permits that limit the shard's concurrent requests. [`submit_attempt`]
    /// takes the permit after the body is read, so that slow senders cannot block other buyers.
    #[inline]
    pub(crate) fn admit(
        context: &'c HandlerContext,
        shard: ShardId,
        buyer: Option<&impl Hash>,
        client_ip: Option<IpAddr>,
    ) -> Result<AdmittedBuyerRequest<'c>, Problem> {
        let admission = AdmittedBuyerRequest::admit_without_shedding(context, shard, buyer, client_ip)?;
        let queue_delay = || context.backend.shard_client.queue_delay(shard);
        context.limiter.check_shard_capacity(shard, queue_delay)?;
        Ok(admission)
    }

    /// Like [`AdmittedBuyerRequest::admit`], but skips the shard's load check. Payment requests use this,
    /// because they must succeed even while overload causes new reservations to be rejected.
    #[inline]
    pub(crate) fn admit_without_shedding(
        context: &'c HandlerContext,
        shard: ShardId,
        buyer: Option<&impl Hash>,
        client_ip: Option<IpAddr>,
    ) -> Result<AdmittedBuyerRequest<'c>, Problem> {
        let suspicion_level = context.limiter.track_suspicion(buyer, client_ip);
        let quota = buyer.map_or(Ok(None), |buyer| context.limiter.admit_buyer(buyer))?;
        Ok(AdmittedBuyerRequest { shard, suspicion_level, quota, turn: None })
    }

    /// Converts the result to a response and adds the buyer's `RateLimit` headers.
    pub(crate) fn respond_with_quota_headers(self, result: Result<Response, Problem>) -> Response {
        let mut response = result.into_response();
        if let Some(quota) = self.quota {
            quota.append_headers(response.headers_mut());
        }
        response
    }
}

/// A validated request to reserve or purchase units.
#[derive(Clone)]
pub(super) struct ReservationAttempt {
    pub(super) shard: ShardId,
    pub(super) product: ProductId,
    pub(super) buyer: BuyerId,
    pub(super) fields: ReservationFields,
    pub(super) kind: AttemptKind,
    /// See [`AttemptSubmission::read_at_us`](crate::backend_api::AttemptSubmission::read_at_us).
    pub(super) read_at_us: Option<NonZeroU64>,
}

impl ReservationAttempt {
    #[inline(always)]
    pub(super) fn new(
        shard: ShardId,
        product: ProductId,
        buyer: BuyerId,
        fields: ReservationFields,
        kind: AttemptKind,
    ) -> ReservationAttempt {
        ReservationAttempt { shard, product, buyer, fields, kind, read_at_us: None }
    }

    /// Iterates over the product and the quantity of each line.
    pub(super) fn lines(&self) -> impl Iterator<Item = (&ProductId, u32)> {
        let more = self.fields.extras.iter().flat_map(|extras| extras.more_lines.iter().flatten());
        [(&self.product, self.fields.quantity)].into_iter().chain(more.map(|(id, units)| (id, *units)))
    }

    /// Lets the mail about a free order go to its `email`, if the shop sent the request. A buyer must not be able to
    /// send mail to strangers at no cost.
    #[inline]
    pub(super) fn trust_email_from_shop(
        &mut self,
        context: &HandlerContext,
        is_from_shop: impl FnOnce() -> bool,
    ) {
        let client = &*context.backend.shard_client;
        // The cache may not know yet that the product has become free.
        let may_be_free = || {
            matches!(self.kind, AttemptKind::Order)
                || client
                    .cached_product(&self.product)
                    .is_none_or(|it| it.terms.payment_mode == PaymentMode::None)
        };
        if self.fields.metadata.get("email").is_some() && may_be_free() && is_from_shop() {
            self.fields.extras.get_or_insert_default().is_email_trusted.0 = true;
        }
    }

    /// Makes the attempt for another id of the same person, who can have another lane.
    pub(super) fn set_buyer(&mut self, context: &HandlerContext, buyer: BuyerId) {
        self.shard = context.shard_for_reservation(&self.product, Some(&buyer));
        self.buyer = buyer;
    }

    /// Returns the key as its shard knows it.
    pub(super) fn scoped_key(&self, key: &IdempotencyKey) -> (ShardId, ScopedIdempotencyKey) {
        (self.shard, self.clone().with_key(key.clone()).scoped_key())
    }

    /// Returns the attempt as the backend takes it. One with an `access_code` must go through [`submit_attempt`].
    #[inline(always)]
    pub(super) fn with_key(self, key: IdempotencyKey) -> KeyedAttempt {
        let ReservationAttempt { product, buyer, fields, kind, .. } = self;
        let reserve = Reserve {
            reservation: ReservationId::default(),
            order: OrderId::default(),
            product,
            buyer,
            quantity: fields.quantity,
            metadata: OmittedIfDefault(fields.metadata),
            reference: fields.reference,
            extras: OmittedIfDefault(fields.extras),
            order_immediately: matches!(kind, AttemptKind::Order),
        };
        let command = match kind {
            AttemptKind::Hold | AttemptKind::Order => Command::Reserve(reserve),
            AttemptKind::Payment(params) => {
                Command::Purchase(Box::new(Purchase { reserve, params: *params }))
            }
        };
        KeyedAttempt { command, key: key.into_attempt_key() }
    }
}

/// The intended result of an attempt.
#[derive(Clone)]
pub(super) enum AttemptKind {
    /// A reservation that holds the units until the buyer pays.
    Hold,
    /// An immediate order without a payment.
    Order,
    /// An order, once a payment with these parameters is authorized.
    Payment(Box<PaymentParams>),
}

/// Submits an attempt to its shard and waits for the result until `deadline`.
#[inline(always)]
pub(super) fn submit_attempt(
    context: &HandlerContext,
    mut attempt: ReservationAttempt,
    key: IdempotencyKey,
    client_ip: Option<IpAddr>,
    deadline: Instant,
) -> impl Future<Output = Result<CommandOutput, Problem>> {
    let Some(code) = attempt.fields.access_code.take() else {
        return submit_to_shard(context, attempt, key, deadline);
    };
    // Boxed so that it does not enlarge the future of an attempt without a code.
    Either::Right(Box::pin(async move {
        attempt.fields.extras.get_or_insert_default().code =
            Some(context.code_hasher(&attempt.product)?(&code));
        let submission = || async { submit_to_shard(context, attempt.clone(), key.clone(), deadline).await };
        match context.guess_code(Guesser { buyer: Some(&attempt.buyer), client_ip }, submission()).await {
            Err(limit) if limit.code() == ErrorCode::RateLimited => {
                context.replay_despite(limit, attempt.scoped_key(&key), deadline, submission()).await
            }
            result => result,
        }
    }))
}

#[inline(always)]
fn submit_to_shard(
    context: &HandlerContext,
    attempt: ReservationAttempt,
    key: IdempotencyKey,
    deadline: Instant,
) -> Either<impl Future<Output = Result<CommandOutput, Problem>>, BoxFuture<'_, Result<CommandOutput, Problem>>>
{
    let shard = attempt.shard;
    match context.limiter.acquire_shard_permit(shard, || context.backend.shard_client.queue_delay(shard)) {
        Ok(permit) => {
            // Started here, so that the future does not store the attempt.
            let read_at_us = attempt.read_at_us.map(NonZeroU64::get);
            let result = context.start_attempt(shard, attempt.with_key(key), read_at_us, deadline);
            Either::Left(context.await_command_output(shard, deadline, result, Some(permit)))
        }
        Err(problem) => Either::Right(ready(Err(problem)).boxed()),
    }
}

pub(super) fn record_outcome(context: &HandlerContext, result: &Result<CommandOutput, Problem>) {
    match result {
        Ok(CommandOutput { replayed, .. }) => context.metrics.record_reservation_granted(*replayed),
        Err(problem) => context.metrics.record_reservation_refused(problem.code()),
    }
}

/// Records the attempt's outcome in the metrics and builds the response: 202 if a payment is in progress,
/// otherwise 201.
pub(super) fn record_and_respond(
    context: &HandlerContext,
    headers: &impl Headers,
    credential: impl FnOnce() -> Credential,
    result: Result<CommandOutput, Problem>,
) -> Result<Response, Problem> {
    record_outcome(context, &result);
    let output = result?;
    let reservation = responses::expect_reservation(output.response)?;
    add_reservation_id_to_span(&reservation.id);
    if matches!(context.authenticator.buyer_auth(), BuyerAuth::Jwt(_)) {
        context.link_in_background(headers, &reservation.product);
    }

    let status = match reservation.status {
        ReservationStatus::Paying => StatusCode::ACCEPTED,
        _ => StatusCode::CREATED,
    };
    // The response contains a signed URL for streaming the reservation's updates. Sign it as of the
    // reservation's creation time, so that an idempotent replay returns an identical response.
    let stream_url_signer = context.stream_url_signer(credential()).at(reservation.created_at);
    let response = reservation_response(status, &reservation, ResponseAudience::Buyer, &stream_url_signer);
    let mut path = String::with_capacity(64);
    push_reservation_path(&mut path, reservation.id);
    let response = responses::with_location(response, &path);
    Ok(responses::with_replayed_header(response, output.replayed))
}

/// Adds the reservation id to the request's span. The payment has a separate trace, and this id links the two
/// traces.
pub(super) fn add_reservation_id_to_span(reservation: &ReservationId) {
    if let Some(span) = Span::current() {
        span.set_attribute("reservation_id", reservation.to_string());
    }
}

/// The paths that accept requests to reserve or purchase units.
pub(crate) const RESERVE_AND_PURCHASE_PATHS: [&str; 4] = [
    carts::CART_PATH,
    holds::CREATE_RESERVATION_PATH,
    purchases::CREATE_PURCHASE_PATH,
    batch::BATCH_RESERVATION_PATH,
];

/// The encoded solution of an anti-bot challenge.
fn challenge_solution_schema() -> Object {
    schemas::string().build()
}
