//! Secret values and their sources.

use std::ffi::OsStr;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::Deserialize;

/// Maximum length of a secret that is sent in an HTTP header.
const HEADER_SECRET_BYTES_MAX: usize = 256;
/// Maximum size of a free-text secret, such as a password or a connection string.
const TEXT_SECRET_BYTES_MAX: usize = 4_096;

/// A secret string, redacted in `Debug` output. Deserializing does not resolve or validate it, so deserialize
/// only values that [`Secret::resolve`] has returned.
#[derive(Clone, PartialEq, Eq, Deserialize)]
pub struct Secret(String);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read the file {path}: {source}")]
    UnreadableFile { path: PathBuf, source: std::io::Error },
    #[error("the environment variable {name} is not set")]
    UnsetEnvVar { name: String },
    #[error("the secret is empty")]
    Empty,
    #[error("the secret must be 1 to 256 visible ASCII characters")]
    InvalidHeaderValue,
    #[error("the secret must be one line of at most 4096 bytes")]
    InvalidFreeText,
    #[error("invalid signing key; generate one with `echo whsec_$(openssl rand -base64 32)`")]
    InvalidSigningKey,
}

impl Secret {
    /// Resolves `text`, which is a literal secret, `file:PATH` (relative to `base_dir`) or `env:NAME`.
    pub(super) fn resolve(text: &str, base_dir: &Path) -> Result<Secret, Error> {
        Secret::new(&Secret::read(text, base_dir)?)
    }

    /// Like [`Secret::resolve`], but accepts any line of text. Use it for secrets not sent in HTTP headers.
    pub(super) fn resolve_free_text(text: &str, base_dir: &Path) -> Result<Secret, Error> {
        match Secret::read(text, base_dir)?.trim_start_matches('\u{feff}').trim() {
            "" => Err(Error::Empty),
            line if line.len() > TEXT_SECRET_BYTES_MAX || line.contains(char::is_control) => {
                Err(Error::InvalidFreeText)
            }
            line => Ok(Secret(line.to_owned())),
        }
    }

    fn read(text: &str, base_dir: &Path) -> Result<String, Error> {
        Ok(if !is_reference(text) {
            text.to_owned()
        } else if let Some(path) = text.strip_prefix("file:") {
            let path = base_dir.join(path);
            catalog::text::read(&path).map_err(|source| Error::UnreadableFile { path, source })?
        } else {
            let name = text.trim_start_matches("env:");
            env_var(name).ok_or_else(|| Error::UnsetEnvVar { name: name.to_owned() })?
        })
    }

    /// Creates a secret, which must be valid in an HTTP header. Drops a byte order mark and surrounding
    /// whitespace.
    pub fn new(text: &str) -> Result<Secret, Error> {
        let text = text.trim_start_matches('\u{feff}').trim();
        match text {
            "" => Err(Error::Empty),
            _ if text.len() <= HEADER_SECRET_BYTES_MAX
                && text.bytes().all(|byte| byte.is_ascii_graphic()) =>
            {
                Ok(Secret(text.to_owned()))
            }
            _ => Err(Error::InvalidHeaderValue),
        }
    }

    /// Returns the secret value. Use it only to compare or send the secret.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Masks a literal secret for display. `file:` and `env:` references are not secret and are returned
    /// unchanged.
    pub(super) fn mask(text: &str) -> &str {
        if is_reference(text) { text } else { "(secret)" }
    }
}

/// Returns whether `text` is a `file:` or `env:` reference. A URL with credentials after the prefix does not
/// count: it is a secret pasted there by mistake.
fn is_reference(text: &str) -> bool {
    (text.starts_with("file:") || text.starts_with("env:")) && !(text.contains("://") && text.contains('@'))
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

/// Reads an environment variable without its line ending.
pub fn env_var(name: &str) -> Option<String> {
    std::env::var_os(name).as_deref().map(decode_env_value)
}

/// A value that was set with `$(cat FILE)` keeps the carriage return of a Windows file.
pub(super) fn decode_env_value(value: &OsStr) -> String {
    value.to_string_lossy().trim_end_matches(['\r', '\n']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_literal_and_file_secrets() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("token"), "s3cret\n").expect("written");
        let resolve = |text| Secret::resolve(text, dir.path());
        assert_eq!(resolve("plain").expect("a secret").expose(), "plain");
        assert_eq!(resolve("file:token").expect("a secret").expose(), "s3cret");
        assert!(matches!(resolve("file:none"), Err(Error::UnreadableFile { .. })));
        assert!(matches!(resolve("env:FLASHSALE_NO_SUCH_VARIABLE"), Err(Error::UnsetEnvVar { .. })));
        assert!(matches!(resolve(""), Err(Error::Empty)));
        assert!(matches!(resolve("two words"), Err(Error::InvalidHeaderValue)));
    }

    #[test]
    fn secret_is_redacted() {
        let secret = Secret::new("s3cret").expect("a secret");
        assert_eq!(format!("{secret:?}"), "(secret)");
        assert_eq!(Secret::mask("s3cret"), "(secret)");
        assert_eq!(Secret::mask("env:TOKEN"), "env:TOKEN");
    }
}
