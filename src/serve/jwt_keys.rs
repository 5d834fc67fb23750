//! Keeps the keys for verifying buyers' JWTs up to date, from a file or from the identity provider.

use std::time::Duration;

use config::jwt_fetcher::JwtKeyFetcher;
use config::outbound_http;
use config::{BuyerAuthConfig, Config, JwtConfig, JwtKeySource};
use gateway::BuyerAuth;
use gateway::jwt::{JwtVerifier, KeyFile, KeyFileError, KeySet};
use node::cluster::health::Health;
use node::cluster::health::upkeep::Service;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// Interval between reads of the key file. It is polled because not every file system supports change
/// notifications.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Builds the JWT verifier with the keys loaded at startup.
pub(super) fn build_verifier(settings: &JwtConfig) -> JwtVerifier {
    let policy = settings.claims_policy.clone();
    let secrets = settings.hmac_secrets.clone();
    match &settings.key_source {
        None => JwtVerifier::new(policy, secrets),
        Some(JwtKeySource::File(_, keys)) => JwtVerifier::new(policy, secrets.merge(keys)),
        Some(JwtKeySource::IdentityProvider { .. }) => JwtVerifier::with_fetched_keys(policy, secrets),
    }
}

/// Updates the verifier's keys while the node runs.
pub(super) struct JwtKeyWatcher {
    source: Option<WatchedSource>,
    /// The configured HS256 secrets. They are merged into every key set that is loaded.
    secrets: KeySet,
    fetches_succeeded: Counter,
    fetches_failed: Counter,
    fetches_by_outcome: Family<[(&'static str, &'static str); 1], Counter>,
}

enum WatchedSource {
    File(KeyFile),
    /// A fetcher and its refresh interval.
    IdentityProvider(JwtKeyFetcher, Duration),
}

impl JwtKeyWatcher {
    /// Does not contact the identity provider, so that a node can start during an outage.
    pub(super) fn new(config: &Config) -> Result<JwtKeyWatcher, outbound_http::Error> {
        let mut source = None;
        let mut secrets = KeySet::default();
        if let BuyerAuthConfig::Jwt(settings) = &config.auth.buyers {
            secrets = settings.hmac_secrets.clone();
            source = match &settings.key_source {
                None => None,
                Some(JwtKeySource::File(file, _)) => Some(WatchedSource::File(file.clone())),
                Some(JwtKeySource::IdentityProvider { location, refresh_interval, ca }) => {
                    let fetcher = JwtKeyFetcher::new(
                        location,
                        &settings.claims_policy.issuers,
                        ca,
                        config.outbound_http.proxy.as_ref(),
                    )?;
                    Some(WatchedSource::IdentityProvider(fetcher, *refresh_interval))
                }
            };
        }

        let fetches_by_outcome = Family::<_, Counter>::default();
        let [fetches_succeeded, fetches_failed] = ["succeeded", "failed"]
            .map(|outcome| fetches_by_outcome.get_or_create_owned(&[("outcome", outcome)]));
        Ok(JwtKeyWatcher { source, secrets, fetches_succeeded, fetches_failed, fetches_by_outcome })
    }

    pub(super) fn register_metrics(&self, registry: &mut Registry) {
        let help = "Fetches of the identity provider's keys, by outcome";
        registry.register("flashsale_jwt_key_fetches", help, self.fetches_by_outcome.clone());
    }

    /// Runs until `stop` is cancelled.
    pub(super) async fn run(mut self, buyer_auth: &BuyerAuth, health: &Health, stop: CancellationToken) {
        let (Some(source), BuyerAuth::Jwt(verifier)) = (self.source.take(), buyer_auth) else { return };
        match source {
            WatchedSource::File(file) => {
                poll_key_file(file, &self.secrets, verifier, POLL_INTERVAL, stop).await
            }
            WatchedSource::IdentityProvider(mut fetcher, interval) => {
                let fetch_loop = verifier
                    .run_key_fetch_loop(interval, async || self.fetch(&mut fetcher, verifier, health).await);
                stop.run_until_cancelled(Box::pin(fetch_loop)).await;
            }
        }
    }

    /// Fetches and installs the keys, and returns whether that succeeded.
    async fn fetch(&self, fetcher: &mut JwtKeyFetcher, verifier: &JwtVerifier, health: &Health) -> bool {
        let result = fetcher.fetch().await.map_err(|error| error.to_string());
        health.set_service_error(Service::IdentityProvider, result.as_ref().err().map(String::as_str));

        match result {
            Ok(None) => {}
            Ok(Some(keys)) => {
                verifier.replace_keys(self.secrets.merge(&keys));
                info!("loaded the identity provider's keys");
            }
            Err(error) => {
                warn!(%error, "cannot fetch the identity provider's keys; keeping any previous keys");
                self.fetches_failed.inc();
                return false;
            }
        }
        self.fetches_succeeded.inc();
        true
    }
}

async fn poll_key_file(
    mut file: KeyFile,
    secrets: &KeySet,
    verifier: &JwtVerifier,
    interval: Duration,
    stop: CancellationToken,
) {
    while stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
        // Use a blocking thread, so that a hung file system does not stall the runtime.
        let reload_task = tokio::task::spawn_blocking(move || {
            let update = file.reload();
            (file, update)
        });
        let update;
        (file, update) = reload_task.await.expect("reading the key file does not panic");
        if let Some(update) = update {
            apply_update(update, secrets, verifier);
        }
    }
}

fn apply_update(update: Result<KeySet, KeyFileError>, secrets: &KeySet, verifier: &JwtVerifier) {
    match update {
        Ok(keys) => {
            verifier.replace_keys(secrets.merge(&keys));
            info!("reloaded the `auth.jwt.keys` file");
        }
        Err(error) => warn!(%error, "cannot reload the `auth.jwt.keys` file; keeping the previous keys"),
    }
}

#[cfg(test)]
mod tests {
    use engine::UnixMillis;
    use gateway::jwt::ClaimsPolicy;

    use super::*;

    const UNRELATED_JWKS: &str =
        r#"{"keys": [{"kty": "oct", "k": "YW5vdGhlci1zZWNyZXQtdGhhdC1pcy1sb25nLWVub3VnaA"}]}"#;
    const MATCHING_JWKS: &str =
        r#"{"keys": [{"kty": "oct", "k": "YS1zZWNyZXQtb2YtbW9yZS10aGFuLTMyLWNoYXJhY3RlcnM"}]}"#;
    /// Signed with the key in `MATCHING_JWKS`; expires in 2286.
    const TOKEN: &str = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJhbGljZSIsImV4cCI6OTk5OTk5OTk5OX0.\
         304MJ2hbA0uKTzqjpD9XG37hKMtDlVzSewxCcuRlPpc";

    #[tokio::test]
    async fn changed_key_file_is_loaded_unless_invalid() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("jwks.json");
        let write = |text: &str| std::fs::write(&path, text).expect("written");
        write(UNRELATED_JWKS);
        let (mut file, keys) = KeyFile::open(&path).expect("keys");
        let key_source = Some(JwtKeySource::File(file.clone(), keys));
        let settings = JwtConfig {
            claims_policy: ClaimsPolicy::default(),
            hmac_secrets: KeySet::default(),
            key_source,
            openid: None,
        };
        let verifier = build_verifier(&settings);
        let is_valid = || verifier.verify(TOKEN.as_bytes(), UnixMillis(1_790_000_000_000)).is_ok();
        assert!(!is_valid());
        write(MATCHING_JWKS);
        let stop = CancellationToken::new();
        let polling = poll_key_file(
            file.clone(),
            &settings.hmac_secrets,
            &verifier,
            Duration::from_millis(1),
            stop.clone(),
        );
        let reloaded = async {
            while !is_valid() {
                tokio::task::yield_now().await;
            }
            stop.cancel();
        };
        let poll_until_reloaded = async { tokio::join!(polling, reloaded) };
        tokio::time::timeout(Duration::from_secs(20), poll_until_reloaded)
            .await
            .expect("the new key is loaded");
        write("broken");
        apply_update(file.reload().expect("the file has changed"), &settings.hmac_secrets, &verifier);
        assert!(is_valid());
    }
}
