//! Admits the attempts of a batch, submits them to their shards and collects their outcomes.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Instant;

use engine::{CommandResult, KeyedAttempt, ProductId, Refusal, ShardId, ShardResponse};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

use super::batch_body::{BatchAttempt, BatchAttempts, BatchItem};
use super::batch_json::{AttemptResult, BatchResultsJson};
use super::holds::challenge;
use super::steps::{AdmittedBuyerRequest, AttemptKind, ReservationAttempt, record_outcome, submit_attempt};
use crate::backend_api::SubmitError;
use crate::handler::context::{CommandOutput, HandlerContext};
use crate::handler::responses;
use crate::http::idempotency::IdempotencyKey;
use crate::http::identity::Role;
use crate::http::limits::ShardPermit;
use crate::http::problem::{ErrorCode, Problem};

/// A batch yields to the tokio scheduler after this many anti-bot challenges. Verifying one proof of work
/// takes hundreds of hashes, so verifying a thousand in a row would delay other requests.
const CHALLENGES_PER_YIELD: usize = 32;
/// How many distinct refusals a result is compared with, to reuse their JSON.
const RECENT_REFUSALS_MAX: usize = 4;

/// What the attempts of one request have in common.
pub(super) struct BatchRunner<'c> {
    pub(super) context: &'c HandlerContext,
    pub(super) role: Option<Role>,
    pub(super) client_ip: Option<IpAddr>,
    pub(super) deadline: Instant,
    pub(super) is_minimal: bool,
}

/// An attempt that passed the rate limits, the load checks and validation.
struct ValidAttempt<'a> {
    attempt: ReservationAttempt,
    idempotency_key: IdempotencyKey,
    challenge_solution: Option<Cow<'a, str>>,
    suspicion_level: u32,
}

/// The attempts that go to one shard and have neither an anti-bot challenge nor an access code.
struct ShardAttempts {
    attempts: Vec<KeyedAttempt>,
    /// The position of each attempt in the request.
    indexes: Vec<usize>,
}

impl ShardAttempts {
    /// Room for at most 256 attempts, because a batch may be spread over many shards.
    fn with_capacity(attempts_left: usize) -> Self {
        let capacity = attempts_left.min(256);
        ShardAttempts { attempts: Vec::with_capacity(capacity), indexes: Vec::with_capacity(capacity) }
    }

    #[inline(always)]
    fn push(&mut self, index: usize, attempt: ReservationAttempt, key: IdempotencyKey) {
        self.attempts.push(attempt.with_key(key));
        self.indexes.push(index);
    }
}

/// A product, and its shard unless it has lanes or always requires a challenge.
type KnownProduct = (ProductId, Option<ShardId>);

/// Results, with their positions in the request.
enum Finished {
    Shard(ShardId, Vec<usize>, Vec<Result<CommandResult, SubmitError>>),
    Challenged(usize, Result<CommandOutput, Problem>),
}

/// Collects the outcome of each attempt, and counts it in the metrics.
pub(super) struct Outcomes<'c> {
    context: &'c HandlerContext,
    outcomes: Vec<Option<AttemptResult>>,
}

impl<'c> Outcomes<'c> {
    pub(super) fn new(context: &'c HandlerContext, count: usize) -> Outcomes<'c> {
        Outcomes { context, outcomes: (0..count).map(|_| None).collect() }
    }

    fn set(&mut self, index: usize, output: Result<CommandOutput, Problem>) {
        record_outcome(self.context, &output);
        let granted = output.and_then(|CommandOutput { response, replayed }| {
            Ok(AttemptResult::Granted { reservation: responses::expect_reservation(response)?, replayed })
        });
        self.outcomes[index] =
            Some(granted.unwrap_or_else(|problem| AttemptResult::Failed(Box::new(problem))));
    }

    fn set_uncounted(&mut self, index: usize, problem: Problem) {
        self.outcomes[index] = Some(AttemptResult::Failed(Box::new(problem)));
    }

    fn store(&mut self, finished: Finished) {
        let (shard, indexes, results) = match finished {
            Finished::Challenged(index, output) => return self.set(index, output),
            Finished::Shard(shard, indexes, results) => (shard, indexes, results),
        };
        let mut recent = VecDeque::<(Refusal, usize, ErrorCode)>::new();
        for (index, result) in indexes.into_iter().zip(results) {
            let refusal = match result {
                Ok(CommandResult::Refused(refusal)) => refusal,
                Ok(CommandResult::Done { response: ShardResponse::Grant(grant), replayed }) => {
                    self.context.metrics.record_reservation_granted(replayed);
                    self.outcomes[index] = Some(AttemptResult::Minimal { grant, replayed });
                    continue;
                }
                _ => {
                    self.set(index, self.context.to_output(shard, result));
                    continue;
                }
            };
            if let Some(&(_, first, code)) = recent.iter().find(|(known, ..)| *known == refusal) {
                self.context.metrics.record_reservation_refused(code);
                self.outcomes[index] = Some(AttemptResult::SameAs(first));
            } else {
                let problem = Problem::from(refusal.clone());
                recent.truncate(RECENT_REFUSALS_MAX - 1);
                recent.push_front((refusal, index, problem.code()));
                self.set(index, Err(problem));
            }
        }
    }

    /// Ends the attempts that are still running as unknown.
    pub(super) fn finish(mut self) -> BatchResultsJson {
        for index in 0..self.outcomes.len() {
            if self.outcomes[index].is_none() {
                self.set(index, Err(SubmitError::OutcomeUnknown.into()));
            }
        }
        let results = self.outcomes.into_iter().map(|outcome| outcome.expect("all are set"));
        BatchResultsJson { results: results.collect() }
    }
}

impl BatchRunner<'_> {
    /// Submits the attempts to their shards in request order. Stores each outcome on arrival, so the caller keeps
    /// the finished ones if it drops this future at the deadline.
    pub(super) async fn run(&self, attempts: BatchAttempts<'_>, outcomes: &mut Outcomes<'_>) {
        let (by_shard, challenged) = self.admit_all(attempts, outcomes);
        let mut in_flight: FuturesUnordered<_> =
            by_shard.into_iter().filter_map(|(shard, list)| self.submit_all(shard, list, outcomes)).collect();
        for (count, (index, valid)) in (1..).zip(challenged) {
            in_flight.push(
                self.challenge_and_submit(valid).map(move |it| Finished::Challenged(index, it)).boxed(),
            );
            if count % CHALLENGES_PER_YIELD == 0 {
                while let Some(Some(finished)) = in_flight.next().now_or_never() {
                    outcomes.store(finished);
                }
                tokio::task::yield_now().await;
            }
        }
        while let Some(finished) = in_flight.next().await {
            outcomes.store(finished);
        }
    }

    /// Returns the admitted attempts of each shard, and those with a challenge or an access code.
    fn admit_all<'a>(
        &self,
        attempts: BatchAttempts<'a>,
        outcomes: &mut Outcomes<'_>,
    ) -> (BTreeMap<ShardId, ShardAttempts>, Vec<(usize, ValidAttempt<'a>)>) {
        let count = attempts.len();
        let mut by_shard = BTreeMap::new();
        let mut challenged = Vec::new();
        let mut last_product = None;

        for (index, item) in attempts.into_iter().enumerate() {
            // The HTTP request has already paid for the first attempt. The limiter counts its refusals itself.
            if index > 0
                && let Err(problem) = self.context.limiter.take_rate_tokens(self.client_ip, self.role)
            {
                outcomes.set_uncounted(index, problem);
                continue;
            }

            let new_list = || ShardAttempts::with_capacity(count - index);
            // The same steps as below, without the moves of everything that a plain attempt lacks.
            if let BatchItem::Plain(plain) = &item
                && let Some((product, Some(shard))) = self.find_product(plain.product, &mut last_product)
                && let Some((buyer, idempotency_key, fields)) = plain.validate()
            {
                let admitted =
                    AdmittedBuyerRequest::admit(self.context, *shard, Some(&buyer), self.client_ip);
                let attempt =
                    ReservationAttempt::new(*shard, product.clone(), buyer, fields, AttemptKind::Hold);
                match admitted.map(|admitted| admitted.suspicion_level) {
                    Ok(0) => {
                        by_shard.entry(*shard).or_insert_with(new_list).push(index, attempt, idempotency_key)
                    }
                    Ok(suspicion_level) => challenged.push((
                        index,
                        ValidAttempt { attempt, idempotency_key, challenge_solution: None, suspicion_level },
                    )),
                    Err(problem) => outcomes.set(index, Err(problem)),
                }
                continue;
            }

            match item.into_attempt().and_then(|attempt| self.admit(attempt)) {
                Err(problem) => outcomes.set(index, Err(problem)),
                Ok(valid) if self.runs_alone(&valid) => challenged.push((index, valid)),
                Ok(ValidAttempt { attempt, idempotency_key, .. }) => {
                    by_shard.entry(attempt.shard).or_insert_with(new_list).push(
                        index,
                        attempt,
                        idempotency_key,
                    );
                }
            }
        }
        (by_shard, challenged)
    }

    /// Parses a product's id, unless it is the `last` one.
    fn find_product<'p>(&self, id: &str, last: &'p mut Option<KnownProduct>) -> Option<&'p KnownProduct> {
        if last.as_ref().is_none_or(|(product, _)| **product != *id) {
            let product = id.parse().ok()?;
            let is_direct = self.context.backend.shard_client.lane_count(&product) < 2
                && !self.context.challenge_enforcer.is_required(&product, 0);
            let shard = is_direct.then(|| self.context.shard_of(&product));
            *last = Some((product, shard));
        }
        last.as_ref()
    }

    fn runs_alone(&self, valid: &ValidAttempt<'_>) -> bool {
        valid.attempt.fields.access_code.is_some()
            || self.context.challenge_enforcer.is_required(&valid.attempt.product, valid.suspicion_level)
    }

    /// Applies the rate limits and load checks to an attempt, and validates it. If several checks fail,
    /// returns the same error as the non-batch endpoint.
    fn admit<'a>(&self, attempt: BatchAttempt<'a>) -> Result<ValidAttempt<'a>, Problem> {
        let BatchAttempt { product, buyer, idempotency_key, fields, challenge_solution } = attempt;
        let shard = self.context.shard_for_reservation(&product, buyer.as_ref().ok());
        let admission =
            AdmittedBuyerRequest::admit(self.context, shard, buyer.as_ref().ok(), self.client_ip)?;
        let fields = fields.map_err(|problem| *problem)?;
        let idempotency_key = idempotency_key.map_err(|problem| *problem)?;
        let buyer = buyer.map_err(|problem| *problem)?;
        let mut attempt = ReservationAttempt::new(shard, product, buyer, fields, AttemptKind::Hold);
        attempt.trust_email_from_shop(self.context, || {
            self.role.is_some_and(|role| role.includes(Role::Service))
        });
        Ok(ValidAttempt {
            attempt,
            idempotency_key,
            challenge_solution,
            suspicion_level: admission.suspicion_level,
        })
    }

    async fn challenge_and_submit(&self, valid_attempt: ValidAttempt<'_>) -> Result<CommandOutput, Problem> {
        let ValidAttempt { attempt, idempotency_key: key, challenge_solution, suspicion_level } =
            valid_attempt;
        challenge(self.context, &attempt, &key, &challenge_solution.as_deref(), suspicion_level).await?;
        submit_attempt(self.context, attempt, key, self.client_ip, self.deadline).await
    }

    /// Submits as many of the attempts as the shard's concurrency limit allows, and sheds the others.
    fn submit_all(
        &self,
        shard: ShardId,
        list: ShardAttempts,
        outcomes: &mut Outcomes<'_>,
    ) -> Option<BoxFuture<'_, Finished>> {
        let ShardAttempts { mut attempts, mut indexes } = list;
        let queue_delay = || self.context.backend.shard_client.queue_delay(shard);
        let permit = self.context.limiter.acquire_shard_permits(shard, attempts.len(), queue_delay);
        attempts.truncate(permit.as_ref().map_or(0, ShardPermit::count));
        for index in indexes.drain(attempts.len()..) {
            outcomes.set(index, Err(self.context.limiter.shed(shard)));
        }
        let permit = permit?;
        Some(Box::pin(async move {
            let results = self.context.submit_attempts(shard, attempts, self.is_minimal, self.deadline).await;
            drop(permit);
            Finished::Shard(shard, indexes, results)
        }))
    }
}
