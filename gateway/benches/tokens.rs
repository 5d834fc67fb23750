//! Measures the cost of verifying a buyer's JWT, uncached and cached.
//!
//! Prints the CPU time per token in microseconds for each algorithm. For comparison, refusing a reservation
//! request costs about 15 µs in total. Run with `cargo bench -p gateway --bench tokens`.

#![allow(clippy::print_stdout, clippy::unwrap_used, dead_code)]

#[path = "../src/identity/jwt/tests/identity_provider.rs"]
mod identity_provider;

use std::time::Duration;

use engine::UnixMillis;
use gateway::jwt::{ClaimsPolicy, JwtVerifier, KeySet};
use rustix::time::{ClockId, clock_gettime};
use serde_json::json;

const TOKEN_COUNT: u32 = 500;
/// An arbitrary time in 2026.
const NOW: UnixMillis = UnixMillis(1_790_000_000_000);

fn main() {
    let mut keys = KeySet::default();
    keys.add_hs256_secret(identity_provider::HS256_SECRET).unwrap();
    let keys = keys.merge(&KeySet::parse(identity_provider::JWKS.as_bytes()).unwrap());
    for algorithm in ["HS256", "RS256", "ES256", "EdDSA"] {
        let claims = |number| json!({ "sub": format!("buyer-{number}"), "exp": 9_999_999_999_u64 });
        let tokens: Vec<String> = (0..TOKEN_COUNT)
            .map(|number| identity_provider::issue_token(algorithm, &claims(number)))
            .collect();
        let verifier = JwtVerifier::new(ClaimsPolicy::default(), keys.clone());
        let verify_all =
            || tokens.iter().for_each(|token| drop(verifier.verify(token.as_bytes(), NOW).unwrap()));
        let (uncached, cached) = (cpu_micros_per_token(verify_all), cpu_micros_per_token(verify_all));
        println!("{algorithm}: {uncached:.1} us uncached, {cached:.2} us cached");
    }
}

fn cpu_micros_per_token(work: impl Fn()) -> f64 {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let started_at = now();
    work();
    (now() - started_at).as_secs_f64() * 1e6 / f64::from(TOKEN_COUNT)
}
