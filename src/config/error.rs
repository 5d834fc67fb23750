//! Configuration errors. Each is one line that gives the location, the problem and the expected value.

use std::path::PathBuf;

use super::secret;
use super::settings::Origin;

/// Error loading or validating a configuration.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{path}: cannot be read: {source}; --config must be the path of the cluster's TOML file", path = .path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error("{origin}: {message}; the configuration must be valid TOML")]
    Syntax { origin: Origin, message: String },
    #[error("{origin}: {}", unknown_key_message(key, nearest))]
    Unknown { origin: Origin, key: String, nearest: String },
    #[error("{origin}: `{key}` is missing; expected {expected}")]
    Missing { origin: Origin, key: String, expected: String },
    #[error("{origin}: `{key}` cannot be {got}; expected {expected}")]
    Invalid { origin: Origin, key: String, got: String, expected: String },
    #[error("{origin}: `{key}`: {source}; expected {expected}")]
    Secret { origin: Origin, key: String, source: secret::Error, expected: String },
    #[error("{origin}: {list} {name} is defined twice; each [[{list}]] needs a unique `{key}`")]
    DuplicateItem { origin: Origin, list: &'static str, name: String, key: &'static str },
    #[error("{path}: found {count} [[node]] sections; a cluster must have 1, 3, 5 or 7 nodes", path = .path.display())]
    NodeCount { path: PathBuf, count: usize },
    #[error("{origin}: `{key}` is {address}, the same as `{other}`; each listener needs its own address")]
    DuplicateAddress { origin: Origin, key: String, other: String, address: String },
    #[error(
        "{origin}: `auth.buyers` = \"open\" lets anyone buy as any buyer, and node {node} listens on \
         {listen}, which is not loopback; use \"service\", or set cluster.insecure = true"
    )]
    OpenBuyers { origin: Origin, node: u64, listen: String },
    #[error(
        "{origin}: `{key}` is {listen}, which is not loopback, and peer traffic is unencrypted without \
         `tls.directory`; create certificates with `flashsale certs`, or set cluster.insecure = true on a \
         dedicated network"
    )]
    UnencryptedPeers { origin: Origin, key: String, listen: String },
    #[error(
        "{path}: `auth.tokens.admin` is empty, and node {node} listens on {listen}, which is not loopback; \
         add at least one token",
        path = .path.display()
    )]
    NoAdminToken { path: PathBuf, node: u64, listen: String },
    #[error(
        "{path}: `auth.buyers` = \"service\", but `auth.tokens.service` and `auth.tokens.admin` are empty, \
         so no client can buy; add at least one service token",
        path = .path.display()
    )]
    NoServiceToken { path: PathBuf },
    #[error(
        "{origin}: `{key}` has a token of {length} characters, and node {node} listens on {listen}, which \
         is not loopback; use at least {min} characters"
    )]
    ShortToken { origin: Origin, key: String, length: usize, min: usize, node: u64, listen: String },
    #[error(
        "{origin}: `auth.buyers` = \"jwt\", but no verification key is configured; set `auth.jwt.keys` or \
         `auth.jwt.secrets`"
    )]
    NoJwtKey { origin: Origin },
    #[error("{origin}: `auth.jwt.secrets`: {source}; generate a secret with `openssl rand -hex 32`")]
    JwtSecret { origin: Origin, source: gateway::jwt::KeyError },
    #[error("{origin}: `auth.jwt.keys`: {source}")]
    JwtKeys { origin: Origin, source: gateway::jwt::KeyFileError },
    #[error("{origin}: `cors.origins` cannot contain {got}: {source}")]
    Origin { origin: Origin, got: String, source: gateway::InvalidOrigin },
    #[error("{origin}: `{key}` has a token that is also in `{other}`; each token may appear only once")]
    DuplicateToken { origin: Origin, key: String, other: String },
    #[error("{origin}: `cluster.{key}` = {got} is too short; it must be more than {min} ({reason})")]
    TimeoutTooShort { origin: Origin, key: &'static str, got: String, min: String, reason: &'static str },
    #[error("{origin}: `payment.base_url` cannot be {got}: {source}")]
    BaseUrl { origin: Origin, got: String, source: payment::config::BaseUrlError },
    #[error("{path}: [payment]: {source}", path = .path.display())]
    Accounts { path: PathBuf, source: payment::config::AccountsError },
    #[error(
        "{path}: [payment] has no `webhook_secrets`, so the provider's events cannot be authenticated; add \
         at least one",
        path = .path.display()
    )]
    NoWebhookSecret { path: PathBuf },
    #[error("{path}: found {count} [[webhook]] sections; at most {max} are allowed", path = .path.display())]
    TooManyWebhooks { path: PathBuf, count: usize, max: usize },
    #[error(transparent)]
    Certificates(#[from] crate::tls::Error),
    #[error("--node {node}: no such node; the configuration has {known}")]
    NoSuchNode { node: u64, known: String },
}

fn unknown_key_message(key: &str, nearest: &str) -> String {
    match key == nearest {
        true => format!("`{key}` is a section; specify one of its settings"),
        false => format!("`{key}` is not a setting; the nearest is `{nearest}`"),
    }
}
