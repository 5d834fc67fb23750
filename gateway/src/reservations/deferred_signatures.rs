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
//! A forged token thus always gets the prediction, which does not depend on any buyer. ADR 5 has the argument.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use engine::command::Reserve;
use engine::quota::QuotaRoom;
use engine::view::ProductView;
use engine::{BuyerId, LineRefusal, ProductStatus, Refusal, ShardId, UnixMillis};

use super::steps::{AdmittedBuyerRequest, ReservationAttempt};
use crate::handler::accounts::is_settled;
use crate::handler::context::HandlerContext;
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
    pub(super) attempt: &'a ReservationAttempt,
    pub(super) key: &'a IdempotencyKey,
    pub(super) deadline: Instant,
}

/// What an attempt would get if its buyer were unknown to the shard, and what it got for the buyer that it names.
struct Refusals {
    predicted: Refusal,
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
        let TokenAttempt { token, headers, attempt, .. } = request;
        let refusals = if token.is_verified { None } else { self.ask_for_token(context, &request).await? };
        let refusals = match refusals {
            Some(Refusals { predicted, decided: Some(decided) }) if decided == predicted => {
                context.metrics.signatures_skipped.inc();
                return Err(decided.into());
            }
            other => other,
        };

        // A verified token waits too, so that it gains nothing over the crowd.
        if signature_line::is_active() {
            signature_line::wait().await;
        }
        if token.is_verified {
            return Ok(());
        }
        if !context.authenticator.is_signature_valid(headers, token)? {
            return Err(refusals.map_or_else(|| JwtError::InvalidSignature.into(), |it| it.predicted.into()));
        }

        let limiter = &context.limiter;
        // The difference of two whole milliseconds can be one too many, which would charge part of a further attempt.
        let waited = Duration::from_millis(time::now().since(token.read_at).0.saturating_sub(1));
        limiter.charge_buyer(token.digest, &attempt.buyer, waited);
        self.suspicion_level = self.suspicion_level.max(limiter.suspicion_level(&attempt.buyer));
        // The token's quota must not show in the response if the buyer's is used up.
        self.quota = None;
        self.quota = limiter.readmit_buyer(&attempt.buyer)?;

        // The shard has fenced the key of a refused attempt, so submitting it would fail.
        refusals.and_then(|it| it.decided).map_or(Ok(()), |refusal| Err(refusal.into()))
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
            attempt.set_buyer(context, link.account.buyer().clone());
            let refusals = self.ask_shard(context, attempt, key, time::now(), deadline).await?;
            if let Some(refusal) = refusals.and_then(|it| it.decided) {
                return Err(refusal.into());
            }
        }
        attempt.set_buyer(context, context.link_account(sale, known, deadline).await?);
        Ok(())
    }

    async fn ask_for_token(
        &self,
        context: &HandlerContext,
        request: &TokenAttempt<'_, impl Headers + Sync>,
    ) -> Result<Option<Refusals>, Problem> {
        let TokenAttempt { token, headers, attempt, key, deadline } = *request;
        let has_other_ids = context.authenticator.jwts_use_email()
            && context.backend.shard_client.can_refuse_unverified(attempt.shard, &attempt.product);
        let Some(sale) = has_other_ids.then(|| context.account(headers, &attempt.product)).flatten() else {
            return self.ask_shard(context, attempt, key, token.read_at, deadline).await;
        };

        // A winner's retry is replayed only under the id that has won.
        let Some(link) = Box::pin(context.read_link_nearby(&sale, deadline)).await else { return Ok(None) };
        let mut attempt = Box::new(attempt.clone());
        attempt.set_buyer(context, link.account.buyer().clone());
        self.ask_shard(context, &attempt, key, token.read_at, deadline).await
    }

    /// Returns `None` without asking if no public refusal is predicted.
    async fn ask_shard(
        &self,
        context: &HandlerContext,
        attempt: &ReservationAttempt,
        key: &IdempotencyKey,
        now: UnixMillis,
        deadline: Instant,
    ) -> Result<Option<Refusals>, Problem> {
        let client = &*context.backend.shard_client;
        let shard = attempt.shard;
        let copy = attempt.copy_without_code().filter(|it| client.can_refuse_unverified(shard, &it.product));
        let Some(attempt) = copy.map(|it| it.with_key(key.clone())) else { return Ok(None) };

        let reserve = attempt.command.reservation_attempt().expect("the command is an attempt").reserve;
        let Some(predicted) = self.predict_refusal(context, reserve, now) else {
            return Ok(None);
        };

        let _permit = context.limiter.acquire_shard_permit(shard, || client.queue_delay(shard))?;
        let decided = context.refuse_unverified(shard, attempt, deadline).await;
        Ok(Some(Refusals { predicted, decided }))
    }

    /// Returns the public refusal of the first line that has one. Every line's product must be open to anyone.
    fn predict_refusal(
        &self,
        context: &HandlerContext,
        reserve: &Reserve,
        now: UnixMillis,
    ) -> Option<Refusal> {
        let mut first = None;
        for (index, (id, _)) in (0..=u8::MAX).zip(reserve.lines()) {
            let product = context.backend.shard_client.cached_product(id)?;
            if !product.details.is_public()
                || product.terms.lane_count > 1
                || context.challenge_enforcer.is_required(id, self.suspicion_level)
            {
                return None;
            }

            let name_line = |refusal| match reserve.is_cart() {
                true => Refusal::Line(Box::new(LineRefusal { index, product: id.clone(), refusal })),
                false => refusal,
            };
            first = first.or_else(|| public_refusal(&product, now).map(name_line));
        }
        first
    }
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
