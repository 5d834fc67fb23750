//! Creation and verification of proof-of-work challenges.

use std::collections::BTreeMap;
use std::fmt;

use altcha::{
    Challenge, CreateChallengeOptions, Payload, VerifySolutionOptions, create_challenge, verify_solution,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::purpose::Purpose;
use crate::time;

/// Challenge lifetime: long enough for a slow phone to solve it and then retry for a while.
const GOOD_FOR_SECS: i64 = 600;
/// Each try computes an iterated hash and succeeds if the result starts with `PREFIX`. Solving takes 256
/// tries on average; verifying takes one.
const ALGORITHM: &str = "SHA-256";
const PREFIX: &str = "00";
/// Hash iterations per try at difficulty 0, which makes 51,200 hashes per solution on average.
const COST: u32 = 200;
/// A challenge with its solution is about 700 bytes in base64.
const SOLUTION_BYTES_MAX: usize = 2_048;

/// Creates challenges and verifies solutions with the cluster secret.
#[derive(Clone)]
pub(crate) struct Proofs(String);

/// Reason for rejecting a solution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unproven {
    #[error("the `Challenge-Solution` header must be a solved challenge as encoded by the ALTCHA libraries")]
    Malformed,
    #[error("the solved challenge has expired")]
    Expired,
    #[error(
        "the solved challenge was issued for another buyer, product or `Idempotency-Key`, or at a lower \
         difficulty"
    )]
    Otherwise,
    #[error("the solution is wrong")]
    Wrong,
}

impl Proofs {
    /// Creates an instance from the hex-encoded secret that all nodes share.
    pub(crate) fn new(secret: String) -> Proofs {
        Proofs(secret)
    }

    /// Creates a challenge. Each `difficulty` step doubles the work.
    pub(crate) fn challenge(&self, purpose: Purpose<'_>, step: u32) -> Challenge {
        let made = create_challenge(CreateChallengeOptions {
            algorithm: ALGORITHM.to_owned(),
            cost: COST << step,
            data: Some(data(purpose)),
            expires_at: Some(now_secs() + GOOD_FOR_SECS),
            hmac_signature_secret: Some(self.0.clone()),
            key_prefix: PREFIX.to_owned(),
            ..CreateChallengeOptions::default()
        });
        made.expect("the algorithm is supported and the prefix is hexadecimal")
    }

    /// Verifies a `Challenge-Solution` header value. Also accepts the previous difficulty, because further
    /// attempts from the same buyer or address can raise it while the client is solving.
    pub(crate) fn check(&self, solution: &[u8], purpose: Purpose<'_>, step: u32) -> Result<(), Unproven> {
        if solution.len() > SOLUTION_BYTES_MAX {
            return Err(Unproven::Malformed);
        }
        let json = STANDARD.decode(solution).map_err(|_| Unproven::Malformed)?;
        let Payload { challenge, solution } =
            serde_json::from_slice(&json).map_err(|_| Unproven::Malformed)?;
        let parameters = &challenge.parameters;
        if parameters.data.as_ref() != Some(&data(purpose)) || parameters.cost < (COST << step) / 2 {
            return Err(Unproven::Otherwise);
        }
        // `verify_solution` checks the signature before doing the work that the challenge specifies.
        let checked = verify_solution(VerifySolutionOptions::new(&challenge, &solution, self.0.as_str()));
        match checked {
            Ok(checked) if checked.verified => Ok(()),
            Ok(checked) if checked.expired => Err(Unproven::Expired),
            _ => Err(Unproven::Wrong),
        }
    }
}

impl fmt::Debug for Proofs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProofOfWork(_)")
    }
}

/// Returns the data that is signed with a challenge.
fn data(purpose: Purpose<'_>) -> BTreeMap<String, Value> {
    BTreeMap::from([("attempt".to_owned(), Value::from(purpose.name().to_string()))])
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
    use crate::idempotency::Key;

    const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

    struct Attempt(BuyerId, ProductId, Key);

    impl Attempt {
        fn of(buyer: &str, product: &str, key: &'static str) -> Attempt {
            let headers = HeaderMap::from_iter([(IDEMPOTENCY_KEY, HeaderValue::from_static(key))]);
            let key = Key::required(&headers).unwrap_or_else(|_| panic!("invalid key {key}"));
            Attempt(buyer.parse().expect("valid id"), product.parse().expect("valid id"), key)
        }

        fn purpose(&self) -> Purpose<'_> {
            Purpose { route: "reservations", buyer: &self.0, product: &self.1, key: &self.2 }
        }
    }

    fn solved(challenge: Challenge) -> Vec<u8> {
        let solution = solve_challenge(SolveChallengeOptions::new(&challenge)).expect("valid challenge");
        let payload = Payload { challenge, solution: solution.expect("solved before the timeout") };
        STANDARD.encode(serde_json::to_vec(&payload).expect("JSON")).into_bytes()
    }

    #[test]
    fn a_solution_is_good_for_what_its_challenge_was_for() {
        let proofs = Proofs::new("secret".to_owned());
        let attempt = Attempt::of("b-1", "phone", "k-1");
        let solution = solved(proofs.challenge(attempt.purpose(), 1));
        let check = |attempt: &Attempt, step| proofs.check(&solution, attempt.purpose(), step);
        assert_eq!(check(&attempt, 1), Ok(()));
        assert_eq!(check(&attempt, 1), Ok(()), "a solution is reusable");
        assert_eq!(check(&attempt, 2), Ok(()), "the previous difficulty is accepted");
        assert_eq!(check(&attempt, 3), Err(Unproven::Otherwise));
        for (buyer, product, key) in
            [("b-2", "phone", "k-1"), ("b-1", "shoe", "k-1"), ("b-1", "phone", "k-2")]
        {
            let other = Attempt::of(buyer, product, key);
            assert_eq!(check(&other, 1), Err(Unproven::Otherwise), "{buyer} {product} {key}");
        }
        let elsewhere = Purpose { route: "purchases", ..attempt.purpose() };
        assert_eq!(proofs.check(&solution, elsewhere, 1), Err(Unproven::Otherwise));
        let others = Proofs::new("another".to_owned());
        assert_eq!(others.check(&solution, attempt.purpose(), 1), Err(Unproven::Wrong));
    }

    #[test]
    fn what_is_no_solution_is_not_taken() {
        let proofs = Proofs::new("secret".to_owned());
        let attempt = Attempt::of("b-1", "phone", "k-1");
        let purpose = attempt.purpose();
        for malformed in [&b""[..], b"?", b"e30=", &[b'A'; 4_096]] {
            assert_eq!(proofs.check(malformed, purpose, 0), Err(Unproven::Malformed));
        }
        let encoded = |change: &dyn Fn(&mut Payload)| {
            let json = STANDARD.decode(solved(proofs.challenge(purpose, 0))).expect("base64");
            let mut payload: Payload = serde_json::from_slice(&json).expect("valid payload");
            change(&mut payload);
            STANDARD.encode(serde_json::to_vec(&payload).expect("JSON"))
        };
        for (change, why) in [
            (
                &(|payload: &mut Payload| payload.solution.counter += 1) as &dyn Fn(&mut Payload),
                Unproven::Wrong,
            ),
            (&|payload| payload.challenge.parameters.key_prefix = String::new(), Unproven::Wrong),
            (&|payload| payload.challenge.parameters.expires_at = Some(i64::MAX), Unproven::Wrong),
            (&|payload| payload.challenge.parameters.expires_at = Some(1), Unproven::Expired),
            (&|payload| payload.challenge.parameters.cost = u32::MAX, Unproven::Wrong),
            (&|payload| payload.challenge.signature = None, Unproven::Wrong),
        ] {
            assert_eq!(proofs.check(encoded(change).as_bytes(), purpose, 0), Err(why));
        }
    }
}
