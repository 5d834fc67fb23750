//! Enforces anti-bot challenges on requests to reserve units and on requests to join a queue, waitlist or
//! draw.

use std::sync::Arc;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use engine::ProductId;
use tokio::sync::OnceCell;

use super::proof_of_work::ProofOfWork;
use super::scope::ChallengeScope;
use super::verified_tokens::VerifiedTokens;
use crate::backend_api::{CaptchaVerifier, ShardClient, SubmitError};
use crate::http::header::single_header_value;
use crate::http::limits::Rate;
use crate::http::metrics::Metrics;
use crate::http::problem::{BotChallenge, ErrorCode, Problem, ProblemExtension};

const CHALLENGE_SOLUTION_HEADER: HeaderName = HeaderName::from_static("challenge-solution");
const SOLUTION_FORMAT: &str = "a solved challenge";
const PROOF_OF_WORK_HINT: &str =
    "solve `challenge` and resend the request with the solution in the `Challenge-Solution` header";
const CAPTCHA_HINT: &str = "get a token for the `site_key` in `challenge` and resend the request with it in the \
     `Challenge-Solution` header";
/// Maximum CAPTCHA token length. Turnstile tokens have up to 2,048 characters; hCaptcha tokens can be longer.
const CAPTCHA_TOKEN_BYTES_MAX: usize = 8_192;

/// The part of a request that can carry a challenge's solution. It is read only if the request requires a
/// challenge.
pub(crate) trait SolutionSource: Sync {
    fn solution(&self) -> Result<Option<&[u8]>, Problem>;
}

impl SolutionSource for HeaderMap {
    fn solution(&self) -> Result<Option<&[u8]>, Problem> {
        Ok(single_header_value(self, &CHALLENGE_SOLUTION_HEADER, SOLUTION_FORMAT)?.map(HeaderValue::as_bytes))
    }
}

/// The `challenge_solution` field of one reservation request in a batch.
impl SolutionSource for Option<&str> {
    fn solution(&self) -> Result<Option<&[u8]>, Problem> {
        Ok(self.map(str::as_bytes))
    }
}

pub(crate) struct ChallengeEnforcer {
    config: BotChallengeConfig,
    /// Initialized lazily, because it needs a secret that this node knows only after loading its state.
    proof_of_work: OnceCell<ProofOfWork>,
    verified_tokens: VerifiedTokens,
    metrics: Metrics,
}

impl ChallengeEnforcer {
    pub(crate) fn new(config: BotChallengeConfig, metrics: Metrics) -> ChallengeEnforcer {
        ChallengeEnforcer {
            config,
            proof_of_work: OnceCell::new(),
            verified_tokens: VerifiedTokens::default(),
            metrics,
        }
    }

    /// Checks the request's solution, if the request requires one.
    ///
    /// `suspicion_level` is 0 while the caller stays within [`BotChallengeConfig::suspicious_rate`], and rises
    /// as the caller exceeds that rate. The proof of work doubles in cost each time the level doubles.
    pub(crate) fn enforce(
        &self,
        shard_client: &dyn ShardClient,
        solution_source: &impl SolutionSource,
        scope: ChallengeScope<'_>,
        suspicion_level: u32,
        has_access_code: bool,
    ) -> impl Future<Output = Result<(), Problem>> {
        // A request that will fail with `not_found` needs no challenge. A hidden product must look like an unknown
        // one, with a code and without.
        self.enforce_if(shard_client, solution_source, scope, suspicion_level, move |shard_client, id| {
            has_access_code || shard_client.cached_product(id).is_some_and(|it| it.details.is_public())
        })
    }

    /// Like [`ChallengeEnforcer::enforce`], but whether or not the scope names a product that the caller can see.
    pub(crate) fn enforce_always(
        &self,
        shard_client: &dyn ShardClient,
        solution_source: &impl SolutionSource,
        scope: ChallengeScope<'_>,
        suspicion_level: u32,
    ) -> impl Future<Output = Result<(), Problem>> {
        self.enforce_if(shard_client, solution_source, scope, suspicion_level, |_, _| true)
    }

    pub(crate) fn is_required(&self, product: &ProductId, suspicion_level: u32) -> bool {
        suspicion_level > 0 || self.config.is_always_required(product)
    }

    pub(crate) fn has_solution(headers: &HeaderMap) -> bool {
        headers.contains_key(CHALLENGE_SOLUTION_HEADER)
    }

    async fn enforce_if(
        &self,
        shard_client: &dyn ShardClient,
        solution_source: &impl SolutionSource,
        scope: ChallengeScope<'_>,
        suspicion_level: u32,
        applies_to: impl FnOnce(&dyn ShardClient, &ProductId) -> bool,
    ) -> Result<(), Problem> {
        if !self.is_required(scope.product_or_group, suspicion_level)
            || !applies_to(shard_client, scope.product_or_group)
        {
            return Ok(());
        }

        let solution = solution_source.solution()?;
        if let Some(verifier) = &self.config.captcha_verifier {
            return self.enforce_captcha(verifier, solution, scope).await;
        }

        let difficulty = suspicion_level.checked_ilog2().unwrap_or(0);
        let proof_of_work = self
            .proof_of_work
            .get_or_try_init(async || shard_client.challenge_secret().await.map(ProofOfWork).ok_or(()));
        let proof_of_work = proof_of_work.await.map_err(|()| SubmitError::Unavailable)?;
        let detail = match solution.map(|solution| proof_of_work.verify(solution, scope, difficulty)) {
            Some(Ok(())) => {
                self.metrics.record_challenge("solved");
                return Ok(());
            }
            None => PROOF_OF_WORK_HINT.to_owned(),
            Some(Err(error)) => {
                self.metrics.record_challenge("wrong");
                format!("{error}; {PROOF_OF_WORK_HINT}")
            }
        };

        let challenge = Box::new(proof_of_work.new_challenge(scope, difficulty));
        Err(self.challenge_required(detail, BotChallenge::ProofOfWork(challenge)))
    }

    /// Verifies a CAPTCHA token and caches a success. Without the cache, a client's retry would fail, because
    /// the CAPTCHA service accepts each token only once.
    async fn enforce_captcha(
        &self,
        verifier: &Arc<dyn CaptchaVerifier>,
        token: Option<&[u8]>,
        scope: ChallengeScope<'_>,
    ) -> Result<(), Problem> {
        let token = token.and_then(|token| str::from_utf8(token).ok());
        let token = token.filter(|token| (1..=CAPTCHA_TOKEN_BYTES_MAX).contains(&token.len()));
        let token_required_problem =
            || self.challenge_required(CAPTCHA_HINT.to_owned(), BotChallenge::Captcha(Arc::clone(verifier)));
        let token = token.ok_or_else(token_required_problem)?;

        let verification_id = scope.id_with_captcha_token(token.as_bytes());
        if self.verified_tokens.contains(verification_id) {
            self.metrics.record_challenge("solved");
            return Ok(());
        }

        match verifier.verify(token, verification_id).await {
            Some(true) => {
                self.metrics.record_challenge("solved");
                self.verified_tokens.insert(verification_id);
                Ok(())
            }
            Some(false) => {
                self.metrics.record_challenge("wrong");
                let detail = "the CAPTCHA service rejected the token, or it was issued for another action or host; get a new one";
                Err(self.challenge_required(detail.to_owned(), BotChallenge::Captcha(Arc::clone(verifier))))
            }
            None => {
                self.metrics.record_challenge("unjudged");
                let detail =
                    "this node cannot verify CAPTCHA tokens at the moment; the request had no effect";
                Err(Problem::from(SubmitError::Unavailable).with_detail(detail))
            }
        }
    }

    fn challenge_required(&self, detail: String, challenge: BotChallenge) -> Problem {
        self.metrics.record_challenge("given");
        Problem::new(ErrorCode::ChallengeRequired, detail)
            .with_extension(ProblemExtension::Challenge(challenge))
    }
}

/// Conditions under which a request to reserve units or to join an access list requires a solved challenge.
#[derive(Clone, Debug, Default)]
pub struct BotChallengeConfig {
    /// Rate of reservation requests above which a buyer or client address is challenged.
    pub suspicious_rate: Option<Rate>,
    /// Ids of the products that always require a challenge. An entry can also name a product group. It then
    /// covers the group's products and the group's queue.
    pub always_required_products: Vec<String>,
    /// External CAPTCHA service to use instead of the proof of work.
    pub captcha_verifier: Option<Arc<dyn CaptchaVerifier>>,
}

impl BotChallengeConfig {
    /// Returns whether every request to reserve `product` requires a challenge.
    fn is_always_required(&self, product: &ProductId) -> bool {
        self.always_required_products.iter().any(|name| **name == **product || name == product.group())
    }
}
