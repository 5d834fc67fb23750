//! Gives a crowd its public refusals without checking the signatures of its JWTs (`auth.jwt.defer_signatures`).
//!
//! A *public refusal* depends only on products that anyone may see: sold out, not started, paused or ended. This node
//! predicts it from its product cache, and then asks the shard about the buyer whom the token names:
//!
//! | The shard's answer | Signature | Response |
//! |---|---|---|
//! | The predicted refusal | Not checked | That refusal |
//! | Another refusal, or none | Valid | That refusal, or the result of submitting the attempt |
//! | | Invalid | The predicted refusal |
//!
//! A forged token thus always gets the prediction, which does not depend on any buyer. While few units are free, attempts
//! first wait in a [`stock_line`]. ADR 43 has the argument.

use std::net::IpAddr;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::quota::QuotaRoom;
use engine::view::ProductView;
use engine::{BuyerId, Feature, LineRefusal, ProductStatus, Refusal, ShardId, UnixMillis, UnverifiedResult};
use futures_util::FutureExt;

use super::steps::{AdmittedBuyerRequest, ReservationAttempt};
use crate::handler::accounts::is_settled;
use crate::handler::context::HandlerContext;
use crate::handler::stock_line;
use crate::http::header::Headers;
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::jwt::{JwtError, ReadToken};
use crate::http::limits::signature_line;
use crate::http::problem::Problem;
use crate::http::time;

/// An attempt whose token is still to be dealt with.
pub(super) struct TokenAttempt<'a, H> {
    pub(super) token: ReadToken,
    pub(super) headers: &'a H,
    pub(super) attempt: &'a mut ReservationAttempt,
    pub(super) key: &'a IdempotencyKey,
    pub(super) deadline: Instant,
}

/// What this node's product cache says about an attempt.
struct Forecast {
    /// What the attempt would get if its buyer were unknown to the shard.
    refusal: Option<Refusal>,
    /// Of the attempt's products, the one with the fewest free units. It is `None` if this node does not know the group's mode.
    scarcest: Option<Arc<ProductView>>,
}

/// What is known about an attempt before its signature is checked.
#[derive(Default)]
struct Refusals {
    /// The answer to a forged token.
    predicted: Option<Refusal>,
    /// The refusal of the buyer whom the token names.
    decided: Option<Refusal>,
}

impl<'c> AdmittedBuyerRequest<'c> {
    /// Like [`AdmittedBuyerRequest::admit`]. If there is a `token`, the handler must call
    /// [`AdmittedBuyerRequest::refuse_or_verify`] before it trusts `buyer`.
    #[inline(always)]
    pub(super) fn admit_attempt(
        context: &'c HandlerContext,
        shard: ShardId,
        buyer: Option<&BuyerId>,
        token: Option<ReadToken>,
        client_ip: Option<IpAddr>,
    ) -> Result<AdmittedBuyerRequest<'c>, Problem> {
        if let Some((token, buyer)) = token.zip(buyer) {
            // A forger must not use up the limits of the buyer whom the token names.
            if !token.is_verified {
                return AdmittedBuyerRequest::admit(context, shard, Some(&token.digest), client_ip);
            }
            context.limiter.charge_buyer(token.digest, buyer, Duration::ZERO);
        }
        AdmittedBuyerRequest::admit(context, shard, buyer, client_ip)
    }

    /// Returns the attempt's error, or `Ok` if its buyer is verified and it must be submitted.
    pub(super) async fn refuse_or_verify(
        &mut self,
        context: &'c HandlerContext,
        request: TokenAttempt<'_, impl Headers + Sync>,
    ) -> Result<(), Problem> {
        request.attempt.read_at_us = NonZeroU64::new(platform::micros_since_boot());
        let Refusals { predicted, decided } = self.refuse_or_wait(context, &request).await?;
        let TokenAttempt { token, headers, attempt, .. } = request;
        if !token.is_verified {
            if !context.authenticator.is_signature_valid(headers, token)? {
                return Err(predicted.map_or_else(|| JwtError::InvalidSignature.into(), Problem::from));
            }
            self.admit_verified_buyer(context, token, attempt)?;
        }

        // The shard has fenced the key of a refused attempt, so submitting it would fail.
        decided.map_or(Ok(()), |refusal| Err(refusal.into()))
    }

    /// Fails with the attempt's public refusal, or returns once its signature is worth checking. A verified token takes
    /// the same steps, so that it gains nothing over the crowd.
    async fn refuse_or_wait(
        &mut self,
        context: &'c HandlerContext,
        request: &TokenAttempt<'_, impl Headers + Sync>,
    ) -> Result<Refusals, Problem> {
        let token = request.token;
        let attempt = &*request.attempt;
        let read_at_us = attempt.read_at_us.map_or(0, NonZeroU64::get);
        let suspicion_level = self.suspicion_level;
        let predict = || forecast(context, attempt, suspicion_level, token.read_at);
        let mut refusals = Refusals::default();

        loop {
            let mut forecast = predict();
            let mut is_undecided = false;
            if let Some(Forecast { refusal: Some(predicted), scarcest }) = forecast {
                let result = ask_for_token(context, request).await?;
                if matches!(&result, UnverifiedResult::Refused(decided) if *decided == predicted) {
                    context.metrics.signatures_skipped.inc_by((!token.is_verified).into());
                    return Err(predicted.into());
                }

                // A replica on another node does not decide an attempt behind a queue, whose product must stay secret.
                is_undecided = result == UnverifiedResult::Undecided;
                refusals.predicted = (!is_undecided || scarcest.is_some()).then_some(predicted);

                // An attempt that has its own result does not wait, just as one with the crowd's does not.
                forecast = match result {
                    UnverifiedResult::Refused(decided) => {
                        refusals.decided = Some(decided);
                        None
                    }
                    UnverifiedResult::NotRefused => predict().filter(|it| it.refusal.is_none()),
                    UnverifiedResult::Undecided => predict(),
                };
            }

            if let Some(product) = forecast.as_ref().and_then(|it| it.scarcest.as_ref()) {
                let turn = context.wait_for_turn(attempt.shard, product, read_at_us, request.deadline);
                self.turn = Some(Box::new(turn.await?));
            }

            // The units can be gone after either wait. Asking again is of no use if the shard could not decide just now.
            let has_waited = self.turn.as_ref().is_some_and(|turn| turn.has_waited);
            let can_ask_again = || {
                let waited = Duration::from_micros(platform::micros_since_boot().saturating_sub(read_at_us));
                forecast.is_some()
                    && (!is_undecided || (has_waited && waited < stock_line::WAIT_MAX))
                    && predict().is_some_and(|it| it.refusal.is_some())
            };
            if !(has_waited && can_ask_again()) {
                if !signature_line::is_active() {
                    return Ok(refusals);
                }
                signature_line::wait().await;
                if !can_ask_again() {
                    return Ok(refusals);
                }
            }
            self.turn = None;
        }
    }

    /// Moves the limits of a token that has just been verified to its buyer.
    fn admit_verified_buyer(
        &mut self,
        context: &'c HandlerContext,
        token: ReadToken,
        attempt: &ReservationAttempt,
    ) -> Result<(), Problem> {
        let limiter = &context.limiter;
        // The difference of two whole milliseconds can be one too many, which would charge part of a further attempt.
        let waited = Duration::from_millis(time::now().since(token.read_at).0.saturating_sub(1));
        limiter.charge_buyer(token.digest, &attempt.buyer, waited);
        self.suspicion_level = self.suspicion_level.max(limiter.suspicion_level(&attempt.buyer));
        // The token's quota must not show in the response if the buyer's is used up.
        self.quota = None;
        self.quota = limiter.readmit_buyer(&attempt.buyer)?;

        // A challenge can take long, and others must not wait for it.
        self.turn.take_if(|_| context.challenge_enforcer.is_required(&attempt.product, self.suspicion_level));
        Ok(())
    }

    /// Gives a verified attempt the buyer id that its account has in the sale.
    pub(super) async fn link_account(
        &self,
        context: &HandlerContext,
        headers: &(impl Headers + Sync),
        attempt: &mut ReservationAttempt,
        key: &IdempotencyKey,
        deadline: Instant,
    ) -> Result<(), Problem> {
        let Some(sale) = context.account_to_take_part(headers, &attempt.product)? else { return Ok(()) };
        let known = context.read_link_nearby(&sale, deadline).await;

        // A crowd that gets nothing must not write a link for each of its buyers.
        if let Some(link) = known.as_ref().filter(|link| !is_settled(link)) {
            attempt.set_buyer(context, sale.buyer_in(link));
            let forecast = forecast(context, attempt, self.suspicion_level, time::now());
            if forecast.is_some_and(|it| it.refusal.is_some())
                && let UnverifiedResult::Refused(refusal) =
                    ask_shard(context, attempt.clone(), key, deadline)?.await
            {
                return Err(refusal.into());
            }
        }
        attempt.set_buyer(context, context.link_account(sale, known, deadline).await?);
        Ok(())
    }
}

async fn ask_for_token(
    context: &HandlerContext,
    request: &TokenAttempt<'_, impl Headers + Sync>,
) -> Result<UnverifiedResult, Problem> {
    let TokenAttempt { headers, ref attempt, key, deadline, .. } = *request;
    let has_other_ids = context.authenticator.jwts_use_email();
    let mut buyer = None;
    if let Some(sale) = has_other_ids.then(|| context.account(headers, &attempt.product)).flatten() {
        let Some(link) = Box::pin(context.read_link_nearby(&sale, deadline)).await else {
            return Ok(UnverifiedResult::Undecided);
        };
        buyer = Some(sale.buyer_in(&link));
    }

    // A winner's retry is replayed only under the id that has won.
    let result = {
        let mut attempt = ReservationAttempt::clone(attempt);
        if let Some(buyer) = buyer {
            attempt.set_buyer(context, buyer);
        }
        ask_shard(context, attempt, key, deadline)?
    };
    Ok(result.await)
}

/// Not an `async fn`, whose future would store the attempt.
fn ask_shard<'c>(
    context: &'c HandlerContext,
    attempt: ReservationAttempt,
    key: &IdempotencyKey,
    deadline: Instant,
) -> Result<impl Future<Output = UnverifiedResult> + use<'c>, Problem> {
    let shard = attempt.shard;
    let permit =
        context.limiter.acquire_shard_permit(shard, || context.backend.shard_client.queue_delay(shard))?;
    let result = context.refuse_unverified(shard, attempt.with_key(key.clone()), deadline);
    Ok(result.inspect(move |_| drop(permit)))
}

/// Returns `None` if the attempt must be verified first. The refusal is that of the first line that has one.
fn forecast(
    context: &HandlerContext,
    attempt: &ReservationAttempt,
    suspicion_level: u32,
    now: UnixMillis,
) -> Option<Forecast> {
    let client = &*context.backend.shard_client;
    let is_open_to_all = client.is_open_to_all(attempt.shard, &attempt.product);
    if attempt.fields.access_code.is_some()
        || !is_open_to_all.unwrap_or_else(|| context.has(Feature::RemoteRefusals, attempt.shard))
    {
        return None;
    }

    let is_cart = attempt.fields.extras.as_ref().is_some_and(|extras| extras.more_lines.is_some());
    let mut forecast = Forecast { refusal: None, scarcest: None };
    for (index, (id, _)) in (0..=u8::MAX).zip(attempt.lines()) {
        let product = client.cached_product(id)?;
        if !product.details.is_public()
            || product.terms.lane_count > 1
            || context.challenge_enforcer.is_required(id, suspicion_level)
        {
            return None;
        }

        let name_line = |refusal| match is_cart {
            true => Refusal::Line(Box::new(LineRefusal { index, product: id.clone(), refusal })),
            false => refusal,
        };
        forecast.refusal = forecast.refusal.or_else(|| public_refusal(&product, now).map(name_line));

        let is_scarcer =
            |other: &Arc<ProductView>| stock_line::free_units(&product) < stock_line::free_units(other);
        if is_open_to_all.is_some() && forecast.scarcest.as_ref().is_none_or(is_scarcer) {
            forecast.scarcest = Some(product);
        }
    }
    Some(forecast)
}

/// Follows the order of the engine's checks. A wrong result costs a signature check, but reaches no genuine buyer.
fn public_refusal(product: &ProductView, now: UnixMillis) -> Option<Refusal> {
    let opens_at = product.terms.opens_at;
    Some(match product.status {
        ProductStatus::Open | ProductStatus::Draft => return None,
        ProductStatus::SoldOut => {
            let QuotaRoom { available, unsold } = product.room();
            Refusal::SoldOut { available, may_become_available: unsold > available }
        }
        ProductStatus::Scheduled => Refusal::SaleNotStarted { opens_at },
        _ if now < opens_at => Refusal::SaleNotStarted { opens_at },
        ProductStatus::Paused | ProductStatus::Frozen => Refusal::SalePaused,
        ProductStatus::Closed | ProductStatus::Archived => Refusal::SaleEnded,
    })
}
