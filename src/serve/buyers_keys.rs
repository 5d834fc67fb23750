//! Keys for verifying buyers' JWTs, from the configuration and from a key file that is reloaded when it
//! changes.

use std::time::Duration;

use gateway::Buyers;
use gateway::jwt::{BadKeyFile, Jwt, Keys};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::{self, Config};

/// Interval between reads of the key file. It is polled because not every file system supports change
/// notifications.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Builds the JWT verifier with the keys loaded at startup.
pub(super) fn judge(settings: &config::Jwt) -> Jwt {
    let none = Keys::default();
    let of_file = settings.file.as_ref().map_or(&none, |(_, keys)| keys);
    Jwt::new(settings.terms.clone(), settings.secrets.and(of_file))
}

/// Reloads the key file, if one is configured, until `stop` is cancelled.
pub(super) async fn watch(config: &Config, buyers: &Buyers, stop: CancellationToken) {
    if let (config::Buyers::Jwt(settings), Buyers::Jwt(jwt)) = (&config.auth.buyers, buyers) {
        look(settings, jwt, LOOK_EVERY, stop).await;
    }
}

async fn look(settings: &config::Jwt, jwt: &Jwt, every: Duration, stop: CancellationToken) {
    let Some((mut file, _)) = settings.file.clone() else { return };
    while stop.run_until_cancelled(tokio::time::sleep(every)).await.is_some() {
        // Use a blocking thread, so that a hung file system does not stall the runtime.
        let looked = tokio::task::spawn_blocking(move || {
            let news = file.news();
            (file, news)
        });
        let news;
        (file, news) = looked.await.expect("reading the key file does not panic");
        if let Some(news) = news {
            take(news, &settings.secrets, jwt);
        }
    }
}

fn take(news: Result<Keys, BadKeyFile>, secrets: &Keys, jwt: &Jwt) {
    match news {
        Ok(keys) => {
            jwt.replace(secrets.and(&keys));
            info!("reloaded the `auth.jwt.keys` file");
        }
        Err(why) => warn!(%why, "cannot reload the `auth.jwt.keys` file; keeping the previous keys"),
    }
}

#[cfg(test)]
mod tests {
    use engine::LogTime;
    use gateway::jwt::{KeyFile, Terms};

    use super::*;

    const OTHER: &str =
        r#"{"keys": [{"kty": "oct", "k": "YW5vdGhlci1zZWNyZXQtdGhhdC1pcy1sb25nLWVub3VnaA"}]}"#;
    const KEYS: &str =
        r#"{"keys": [{"kty": "oct", "k": "YS1zZWNyZXQtb2YtbW9yZS10aGFuLTMyLWNoYXJhY3RlcnM"}]}"#;
    /// Signed with the key in `KEYS`; expires in 2286.
    const TOKEN: &str = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJhbGljZSIsImV4cCI6OTk5OTk5OTk5OX0.\
         304MJ2hbA0uKTzqjpD9XG37hKMtDlVzSewxCcuRlPpc";

    #[tokio::test]
    async fn keys_follow_their_file_and_stay_while_it_is_broken() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("jwks.json");
        let write = |text: &str| std::fs::write(&path, text).expect("written");
        write(OTHER);
        let file = Some(KeyFile::open(&path).expect("keys"));
        let settings = config::Jwt { terms: Terms::default(), secrets: Keys::default(), file };
        let jwt = judge(&settings);
        let is_good = || jwt.buyer(TOKEN.as_bytes(), LogTime(1_790_000_000_000)).is_ok();
        assert!(!is_good());
        write(KEYS);
        let stop = CancellationToken::new();
        let looking = look(&settings, &jwt, Duration::from_millis(1), stop.clone());
        let known = async {
            while !is_good() {
                tokio::task::yield_now().await;
            }
            stop.cancel();
        };
        let both = async { tokio::join!(looking, known) };
        tokio::time::timeout(Duration::from_secs(20), both).await.expect("the new key is loaded");
        write("broken");
        let (mut file, _) = settings.file.clone().expect("a file");
        take(file.news().expect("the file has changed"), &settings.secrets, &jwt);
        assert!(is_good());
    }
}
