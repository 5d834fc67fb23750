//! Enforces challenges on the attempts that require one.

use std::sync::Arc;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use tokio::sync::OnceCell;

use super::passes::Passes;
use super::proof::Proofs;
use super::purpose::Purpose;
use super::settings::Challenges;
use super::task::Task;
use crate::header::single;
use crate::metrics::Metrics;
use crate::port::{Sale, Unsettled, Verifier};
use crate::problem::{Code, Member, Problem};

const CHALLENGE_SOLUTION: HeaderName = HeaderName::from_static("challenge-solution");
const TAKES: &str = "a solved challenge";
const ASK: &str =
    "solve `challenge` and resend the request with the solution in the `Challenge-Solution` header";
const ASK_TOKEN: &str = "get a token for the `site_key` in `challenge` and resend the request with it in the \
     `Challenge-Solution` header";
/// Maximum CAPTCHA token length. Turnstile tokens have up to 2,048 characters; hCaptcha tokens can be longer.
const TOKEN_BYTES_MAX: usize = 8_192;

/// Issuer and verifier of challenges.
pub(crate) struct Challenger {
    challenges: Challenges,
    /// Initialized lazily, because the cluster secret is only known once the node has loaded its state.
    proofs: OnceCell<Proofs>,
    passes: Passes,
    metrics: Metrics,
}

impl Challenger {
    pub(crate) fn new(challenges: Challenges, metrics: Metrics) -> Challenger {
        Challenger { challenges, proofs: OnceCell::new(), passes: Passes::default(), metrics }
    }

    /// Checks the attempt's solution, if the attempt requires one.
    ///
    /// `suspicion_level` is the number of bursts, rounded up, by which the caller exceeds the suspicious
    /// rate. The work doubles each time the level doubles.
    pub(crate) async fn expect<S: Sale>(
        &self,
        sale: &S,
        headers: &HeaderMap,
        purpose: Purpose<'_>,
        too_many: u32,
    ) -> Result<(), Problem> {
        // An unknown product needs no challenge: the request fails with `not_found`.
        if (too_many == 0 && !self.challenges.always(purpose.product))
            || sale.product(purpose.product).is_none()
        {
            return Ok(());
        }
        let solution = single(headers, &CHALLENGE_SOLUTION, TAKES)?.map(HeaderValue::as_bytes);
        if let Some(verifier) = &self.challenges.verifier {
            return self.expect_token(verifier, solution, purpose).await;
        }
        let step = too_many.checked_ilog2().unwrap_or(0);
        let proofs = self.proofs.get_or_try_init(async || sale.secret().await.map(Proofs::new).ok_or(()));
        let proofs = proofs.await.map_err(|()| Unsettled::Unavailable)?;
        let detail = match solution.map(|solution| proofs.check(solution, purpose, step)) {
            Some(Ok(())) => {
                self.metrics.challenge("solved");
                return Ok(());
            }
            None => ASK.to_owned(),
            Some(Err(unproven)) => {
                self.metrics.challenge("wrong");
                format!("{unproven}; {ASK}")
            }
        };
        Err(self.required(detail, Task::Proof(Box::new(proofs.challenge(purpose, step)))))
    }

    /// Verifies a CAPTCHA token and caches success. Tokens are single-use at the CAPTCHA service, but the
    /// client may retry the request.
    async fn expect_token(
        &self,
        verifier: &Arc<dyn Verifier>,
        token: Option<&[u8]>,
        purpose: Purpose<'_>,
    ) -> Result<(), Problem> {
        let token = token.and_then(|token| str::from_utf8(token).ok());
        let token = token.filter(|token| (1..=TOKEN_BYTES_MAX).contains(&token.len()));
        let lacking = || self.required(ASK_TOKEN.to_owned(), Task::Token(Arc::clone(verifier)));
        let token = token.ok_or_else(lacking)?;
        let name = purpose.name_with(token.as_bytes());
        if self.passes.has(name) {
            self.metrics.challenge("solved");
            return Ok(());
        }
        match verifier.verify(token, name).await {
            Some(true) => {
                self.metrics.challenge("solved");
                self.passes.note(name);
                Ok(())
            }
            Some(false) => {
                self.metrics.challenge("wrong");
                Err(lacking())
            }
            None => {
                self.metrics.challenge("unjudged");
                Err(Unsettled::Unavailable.into())
            }
        }
    }

    fn required(&self, detail: String, task: Task) -> Problem {
        self.metrics.challenge("given");
        Problem::new(Code::ChallengeRequired, detail).with(Member::Challenge(task))
    }
}
