//! The `[auth.jwt]` section.

use std::time::Duration;

use gateway::jwt::{ClaimsPolicy, KeyFile, KeySet};

use super::Error;
use super::settings::Settings;

/// Settings for verifying buyer JWTs.
#[derive(Clone, Debug)]
pub(crate) struct JwtConfig {
    pub(crate) policy: ClaimsPolicy,
    /// HS256 secrets shared with the issuer.
    pub(crate) secrets: KeySet,
    /// The key file and the keys that it held at startup.
    pub(crate) file: Option<(KeyFile, KeySet)>,
}

const SECRETS: &str = "auth.jwt.secrets";
const KEYS: &str = "auth.jwt.keys";

/// Reads the section and loads its key file.
pub(super) fn config(settings: &Settings) -> Result<JwtConfig, Error> {
    let mut secrets = KeySet::default();
    for secret in settings.secrets(SECRETS)? {
        secrets
            .add_secret(secret.expose())
            .map_err(|source| Error::JwtSecret { origin: settings.origin(SECRETS), source })?;
    }
    let file = settings.get(KEYS).is_some().then(|| settings.text(KEYS)).transpose()?;
    let file = file.map(|path| KeyFile::open(&settings.base_dir().join(path))).transpose();
    let file = file.map_err(|source| Error::JwtKeys { origin: settings.origin(KEYS), source })?;
    if secrets.is_empty() && file.is_none() {
        return Err(Error::NoJwtKey { origin: settings.origin("auth.buyers") });
    }
    Ok(JwtConfig {
        policy: ClaimsPolicy {
            issuers: settings.texts("auth.jwt.issuers")?,
            audiences: settings.texts("auth.jwt.audiences")?,
            leeway: settings.duration("auth.jwt.leeway", Duration::ZERO..=Duration::from_secs(300))?,
        },
        secrets,
        file,
    })
}
