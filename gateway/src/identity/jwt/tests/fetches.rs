//! Keys that are fetched from an identity provider: when fetches happen, and which error a missing key
//! causes.

use std::cell::Cell;
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::provider::{JWKS, alice, sign, signed, token};
use super::{ClaimsPolicy, JwtError, JwtVerifier, KeySet, NOW, keys};

const INTERVAL: Duration = Duration::from_secs(300);

/// A verifier and the identity provider that it fetches from.
struct Setup {
    verifier: JwtVerifier,
    fetches: Cell<u32>,
    is_up: Cell<bool>,
    latency: Cell<Duration>,
}

impl Setup {
    async fn run(test: impl AsyncFnOnce(&Setup)) {
        let setup = Setup {
            verifier: JwtVerifier::with_fetched_keys(ClaimsPolicy::default(), KeySet::default()),
            fetches: Cell::new(0),
            is_up: Cell::new(true),
            latency: Cell::new(Duration::from_millis(10)),
        };
        let fetch = async || {
            setup.fetches.set(setup.fetches.get() + 1);
            sleep(setup.latency.get()).await;
            if setup.is_up.get() {
                setup.verifier.replace_keys(keys(JWKS));
            }
            setup.is_up.get()
        };
        tokio::select! {
            biased;
            () = test(&setup) => {}
            () = setup.verifier.run_fetches(INTERVAL, fetch) => unreachable!("fetches never end"),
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
    signed(&json!({ "alg": "ES256", "kid": "other" }), &alice(), |message| sign("ES256", message))
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_one_fetch_in_five_seconds() {
    Setup::run(async |setup| {
        assert_eq!(setup.verify(&token("ES256", &alice())).await, Ok(()), "waits for the first fetch");
        let started_at = Instant::now();
        while started_at.elapsed() < Duration::from_secs(60) {
            assert_eq!(setup.verify(&unknown_key_token()).await, Err(JwtError::UnknownKey));
            sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(setup.fetches.get(), 1 + 12);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn tokens_without_an_unknown_public_key_trigger_no_fetch() {
    Setup::run(async |setup| {
        assert_eq!(setup.verify(&token("ES256", &alice())).await, Ok(()));
        let unsupported = signed(&json!({ "alg": "RS512", "kid": "other" }), &alice(), |_| Vec::new());
        for token in [token("RS256", &alice()), token("HS256", &alice()), unsupported, "a.b.c".to_owned()] {
            assert!(setup.verifier.fetch_missing_key(token.as_bytes()).is_none(), "{token}");
        }
        sleep(INTERVAL * 3 + Duration::from_secs(1)).await;
        assert_eq!(setup.fetches.get(), 1 + 3);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn hanging_provider_delays_only_unknown_keys() {
    Setup::run(async |setup| {
        let known = token("ES256", &alice());
        assert_eq!(setup.verify(&known).await, Ok(()));
        setup.latency.set(Duration::from_secs(3_600));
        let started_at = Instant::now();
        assert_eq!(setup.verify(&unknown_key_token()).await, Err(JwtError::KeysUnavailable));
        assert_eq!(setup.verify(&known).await, Ok(()));
        assert_eq!(started_at.elapsed(), Duration::from_secs(3));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn failed_fetch_is_retried() {
    Setup::run(async |setup| {
        let token = token("ES256", &alice());
        setup.is_up.set(false);
        assert_eq!(setup.verify(&token).await, Err(JwtError::KeysUnavailable));
        assert_eq!(setup.verify("not a JWT").await, Err(JwtError::Malformed));
        setup.is_up.set(true);
        sleep(Duration::from_secs(6)).await;
        assert_eq!((setup.fetches.get(), setup.verify(&token).await), (2, Ok(())));
    })
    .await;
}
