//! Creation and verification of proof-of-work challenges.

use std::collections::BTreeMap;

use altcha::{
    Challenge, CreateChallengeOptions, Payload, VerifySolutionOptions, create_challenge, verify_solution,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::scope::ChallengeScope;
use crate::http::time;

/// Challenge lifetime: long enough for a slow phone to solve it and then retry for a while.
const CHALLENGE_TTL_SECS: i64 = 600;
/// The client hashes candidates with this algorithm until a hash starts with `TARGET_HASH_PREFIX`. Solving
/// takes 256 candidates on average; verifying takes one.
const HASH_ALGORITHM: &str = "SHA-256";
const TARGET_HASH_PREFIX: &str = "00";
/// Hash iterations per candidate at difficulty 0, which makes 51,200 hashes per solution on average.
const BASE_HASH_ITERATIONS: u32 = 200;
/// Maximum size of a `Challenge-Solution` header value. A challenge with its solution is about 700 bytes in
/// base64.
const SOLUTION_BYTES_MAX: usize = 2_048;

/// Creates challenges and verifies solutions. The field is the hex-encoded signing secret that all nodes
/// share. The type does not implement `Debug`, so that the secret cannot be logged.
pub(crate) struct ProofOfWork(pub(super) String);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SolutionError {
    #[error("the `Challenge-Solution` header must be a solved challenge as encoded by the ALTCHA libraries")]
    Malformed,
    #[error("the solved challenge has expired")]
    Expired,
    #[error(
        "the solved challenge was issued for another buyer, product or `Idempotency-Key`, or at a lower \
         difficulty"
    )]
    Mismatch,
    #[error("the solution is wrong")]
    Wrong,
}

impl ProofOfWork {
    /// Creates a challenge. Each `difficulty` step doubles the work.
    pub(crate) fn new_challenge(&self, scope: ChallengeScope<'_>, difficulty: u32) -> Challenge {
        let challenge = create_challenge(CreateChallengeOptions {
            algorithm: HASH_ALGORITHM.to_owned(),
            cost: BASE_HASH_ITERATIONS << difficulty,
            data: Some(signed_data(scope)),
            expires_at: Some(now_secs() + CHALLENGE_TTL_SECS),
            hmac_signature_secret: Some(self.0.clone()),
            key_prefix: TARGET_HASH_PREFIX.to_owned(),
            ..CreateChallengeOptions::default()
        });
        challenge.expect("the algorithm is supported and the prefix is hexadecimal")
    }

    /// Verifies a `Challenge-Solution` header value. Also accepts a solution one step below `difficulty`,
    /// because other requests from the same buyer or IP address can raise the difficulty while the client is
    /// solving the challenge.
    pub(crate) fn verify(
        &self,
        solution: &[u8],
        scope: ChallengeScope<'_>,
        difficulty: u32,
    ) -> Result<(), SolutionError> {
        if solution.len() > SOLUTION_BYTES_MAX {
            return Err(SolutionError::Malformed);
        }
        let json = STANDARD.decode(solution).map_err(|_| SolutionError::Malformed)?;
        let Payload { challenge, solution } =
            serde_json::from_slice(&json).map_err(|_| SolutionError::Malformed)?;
        let parameters = &challenge.parameters;
        if parameters.data.as_ref() != Some(&signed_data(scope))
            || parameters.cost < (BASE_HASH_ITERATIONS << difficulty) / 2
        {
            return Err(SolutionError::Mismatch);
        }
        // The client cannot force expensive work with a forged `cost`: `verify_solution` checks the signature
        // first.
        let result = verify_solution(VerifySolutionOptions::new(&challenge, &solution, self.0.as_str()));
        match result {
            Ok(result) if result.verified => Ok(()),
            Ok(result) if result.expired => Err(SolutionError::Expired),
            _ => Err(SolutionError::Wrong),
        }
    }
}

fn signed_data(scope: ChallengeScope<'_>) -> BTreeMap<String, Value> {
    BTreeMap::from([("attempt".to_owned(), Value::from(scope.id().to_string()))])
}

fn now_secs() -> i64 {
    i64::try_from(time::now().0 / 1_000).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use altcha::{SolveChallengeOptions, solve_challenge};
    use axum::http::{HeaderMap, HeaderName, HeaderValue};
    use engine::{BuyerId, ProductId};

    use super::*;
    use crate::http::idempotency::IdempotencyKey;

    const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

    struct Request(BuyerId, ProductId, IdempotencyKey);

    impl Request {
        fn new(buyer: &str, product: &str, key: &'static str) -> Request {
            let headers = HeaderMap::from_iter([(IDEMPOTENCY_KEY, HeaderValue::from_static(key))]);
            let key = IdempotencyKey::from_required_header(&headers)
                .unwrap_or_else(|_| panic!("invalid key {key}"));
            Request(buyer.parse().expect("valid id"), product.parse().expect("valid id"), key)
        }

        fn scope(&self) -> ChallengeScope<'_> {
            ChallengeScope {
                route: "reservations",
                buyer: &self.0,
                product_or_group: &self.1,
                idempotency_key: &self.2,
            }
        }
    }

    fn solve(challenge: Challenge) -> Vec<u8> {
        let solution = solve_challenge(SolveChallengeOptions::new(&challenge)).expect("valid challenge");
        let payload = Payload { challenge, solution: solution.expect("solved before the timeout") };
        STANDARD.encode(serde_json::to_vec(&payload).expect("JSON")).into_bytes()
    }

    #[test]
    fn solution_is_valid_only_for_its_request_and_cluster() {
        let pow = ProofOfWork("secret".to_owned());
        let request = Request::new("b-1", "phone", "k-1");
        let solution = solve(pow.new_challenge(request.scope(), 1));
        let verify = |request: &Request, difficulty| pow.verify(&solution, request.scope(), difficulty);
        assert_eq!(verify(&request, 1), Ok(()));
        assert_eq!(verify(&request, 1), Ok(()), "a solution is reusable");
        assert_eq!(verify(&request, 2), Ok(()), "the previous difficulty is accepted");
        assert_eq!(verify(&request, 3), Err(SolutionError::Mismatch));
        for (buyer, product, key) in
            [("b-2", "phone", "k-1"), ("b-1", "shoe", "k-1"), ("b-1", "phone", "k-2")]
        {
            let other_request = Request::new(buyer, product, key);
            assert_eq!(verify(&other_request, 1), Err(SolutionError::Mismatch), "{buyer} {product} {key}");
        }
        let other_route = ChallengeScope { route: "purchases", ..request.scope() };
        assert_eq!(pow.verify(&solution, other_route, 1), Err(SolutionError::Mismatch));
        let other_cluster = ProofOfWork("another".to_owned());
        assert_eq!(other_cluster.verify(&solution, request.scope(), 1), Err(SolutionError::Wrong));
    }

    #[test]
    fn invalid_solution_is_rejected() {
        let pow = ProofOfWork("secret".to_owned());
        let request = Request::new("b-1", "phone", "k-1");
        let scope = request.scope();
        for malformed in [&b""[..], b"?", b"e30=", &[b'A'; 4_096]] {
            assert_eq!(pow.verify(malformed, scope, 0), Err(SolutionError::Malformed));
        }
        let encode_tampered = |tamper: &dyn Fn(&mut Payload)| {
            let json = STANDARD.decode(solve(pow.new_challenge(scope, 0))).expect("base64");
            let mut payload: Payload = serde_json::from_slice(&json).expect("valid payload");
            tamper(&mut payload);
            STANDARD.encode(serde_json::to_vec(&payload).expect("JSON"))
        };
        for (tamper, expected) in [
            (
                &(|payload: &mut Payload| payload.solution.counter += 1) as &dyn Fn(&mut Payload),
                SolutionError::Wrong,
            ),
            (&|payload| payload.challenge.parameters.key_prefix = String::new(), SolutionError::Wrong),
            (&|payload| payload.challenge.parameters.expires_at = Some(i64::MAX), SolutionError::Wrong),
            (&|payload| payload.challenge.parameters.expires_at = Some(1), SolutionError::Expired),
            (&|payload| payload.challenge.parameters.cost = u32::MAX, SolutionError::Wrong),
            (&|payload| payload.challenge.signature = None, SolutionError::Wrong),
        ] {
            assert_eq!(pow.verify(encode_tampered(tamper).as_bytes(), scope, 0), Err(expected));
        }
    }
}
