//! Tests when the JWT verifier fetches signing keys from an identity provider, and which error it returns if
//! a token's key is missing.

use std::cell::Cell;
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::identity_provider::{JWKS, alice_claims, issue_token, sign, token_with_header};
use super::{NOW, parse_key_set};
use crate::http::identity::jwt::claims::ClaimsPolicy;
use crate::http::identity::jwt::error::JwtError;
use crate::http::identity::jwt::key_set::KeySet;
use crate::http::identity::jwt::verifier::JwtVerifier;

const KEY_FETCH_INTERVAL: Duration = Duration::from_secs(300);

/// A verifier and the identity provider that it fetches from.
struct KeyFetchFixture {
    verifier: JwtVerifier,
    fetch_count: Cell<u32>,
    is_provider_up: Cell<bool>,
    provider_latency: Cell<Duration>,
}

impl KeyFetchFixture {
    async fn run(test: impl AsyncFnOnce(&KeyFetchFixture)) {
        let fixture = KeyFetchFixture {
            verifier: JwtVerifier::with_fetched_keys(ClaimsPolicy::default(), KeySet::default()),
            fetch_count: Cell::new(0),
            is_provider_up: Cell::new(true),
            provider_latency: Cell::new(Duration::from_millis(10)),
        };
        let fetch = async || {
            fixture.fetch_count.set(fixture.fetch_count.get() + 1);
            sleep(fixture.provider_latency.get()).await;
            if fixture.is_provider_up.get() {
                fixture.verifier.replace_keys(parse_key_set(JWKS));
            }
            fixture.is_provider_up.get()
        };
        tokio::select! {
            biased;
            () = test(&fixture) => {}
            () = fixture.verifier.run_key_fetch_loop(KEY_FETCH_INTERVAL, fetch) => unreachable!("fetches never end"),
        }
    }

    /// Verifies `token` as the server does.
    async fn verify(&self, token: &str) -> Result<(), JwtError> {
        if let Some(fetch) = self.verifier.fetch_missing_key(token.as_bytes()) {
            fetch.await;
        }
        self.verifier.verify(token.as_bytes(), NOW).map(drop)
    }
}

fn unknown_key_token() -> String {
    token_with_header(&json!({ "alg": "ES256", "kid": "other" }), &alice_claims(), |message| {
        sign("ES256", message)
    })
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_at_most_one_fetch_per_five_seconds() {
    KeyFetchFixture::run(async |fixture| {
        assert_eq!(
            fixture.verify(&issue_token("ES256", &alice_claims())).await,
            Ok(()),
            "waits for the first fetch"
        );
        let started_at = Instant::now();
        while started_at.elapsed() < Duration::from_secs(60) {
            assert_eq!(fixture.verify(&unknown_key_token()).await, Err(JwtError::UnknownKey));
            sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(fixture.fetch_count.get(), 1 + 12);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn known_key_symmetric_and_invalid_tokens_trigger_no_fetch() {
    KeyFetchFixture::run(async |fixture| {
        assert_eq!(fixture.verify(&issue_token("ES256", &alice_claims())).await, Ok(()));
        let unsupported_algorithm_token =
            token_with_header(&json!({ "alg": "RS512", "kid": "other" }), &alice_claims(), |_| Vec::new());
        for token in [
            issue_token("RS256", &alice_claims()),
            issue_token("HS256", &alice_claims()),
            unsupported_algorithm_token,
            "a.b.c".to_owned(),
        ] {
            assert!(fixture.verifier.fetch_missing_key(token.as_bytes()).is_none(), "{token}");
        }
        sleep(KEY_FETCH_INTERVAL * 3 + Duration::from_secs(1)).await;
        assert_eq!(fixture.fetch_count.get(), 1 + 3);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn hanging_provider_delays_only_tokens_with_unknown_keys() {
    KeyFetchFixture::run(async |fixture| {
        let known_key_token = issue_token("ES256", &alice_claims());
        assert_eq!(fixture.verify(&known_key_token).await, Ok(()));
        fixture.provider_latency.set(Duration::from_secs(3_600));
        let started_at = Instant::now();
        assert_eq!(fixture.verify(&unknown_key_token()).await, Err(JwtError::KeysUnavailable));
        assert_eq!(fixture.verify(&known_key_token).await, Ok(()));
        assert_eq!(started_at.elapsed(), Duration::from_secs(3));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn failed_fetch_is_retried() {
    KeyFetchFixture::run(async |fixture| {
        let token = issue_token("ES256", &alice_claims());
        fixture.is_provider_up.set(false);
        assert_eq!(fixture.verify(&token).await, Err(JwtError::KeysUnavailable));
        assert_eq!(fixture.verify("not a JWT").await, Err(JwtError::Malformed));
        fixture.is_provider_up.set(true);
        sleep(Duration::from_secs(6)).await;
        assert_eq!((fixture.fetch_count.get(), fixture.verify(&token).await), (2, Ok(())));
    })
    .await;
}
