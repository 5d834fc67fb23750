//! Configuration errors. Each is one line that gives the location, the problem and the expected value.

use std::fmt;
use std::path::PathBuf;

/// Where a setting's value came from. Error messages and `flashsale config check` show it.
#[derive(Clone, Debug)]
pub enum SettingOrigin {
    /// The path of the configuration file and a line number in it.
    FileLine(PathBuf, usize),
    /// The setting is missing from the configuration file at this path.
    AbsentFromFile(PathBuf),
    EnvVar(String),
}

impl fmt::Display for SettingOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SettingOrigin::FileLine(path, line) => write!(f, "{}:{line}", path.display()),
            SettingOrigin::AbsentFromFile(path) => path.display().fmt(f),
            SettingOrigin::EnvVar(name) => f.write_str(name),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{path}: cannot be read: {source}; --config must be the path of the cluster's TOML file")]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error("{origin}: {}", unknown_key_message(key, nearest_key))]
    UnknownKey { origin: SettingOrigin, key: String, nearest_key: String },
    #[error("{origin}: `{key}` is missing; expected {expected}")]
    MissingKey { origin: SettingOrigin, key: String, expected: &'static str },
    #[error("{origin}: `{key}` cannot be {value_description}; expected {expected}")]
    InvalidValue { origin: SettingOrigin, key: String, value_description: String, expected: String },
    /// Any other problem, such as a conflict between settings. The message includes the remedy.
    #[error("{origin}: {message}")]
    Rejected { origin: SettingOrigin, message: String },
    #[error(transparent)]
    Certificates(#[from] crate::tls_files::Error),
    #[error("[auth.jwt]: cannot create the client that fetches the keys: {0}")]
    JwtKeyClient(#[source] crate::outbound_http::Error),
    #[error("--node {node}: no such node; the configuration has {known_node_ids}")]
    NoSuchNode { node: u64, known_node_ids: String },
}

fn unknown_key_message(key: &str, nearest_key: &str) -> String {
    match key == nearest_key {
        true => format!("`{key}` is a section; specify one of its settings"),
        false => format!(
            "`{key}` is not a setting (the nearest is `{nearest_key}`); remove it, or correct its name"
        ),
    }
}
