//! Secret strings that are redacted in output.

use std::fmt;

/// Maximum length of a secret, in bytes.
const LENGTH_MAX: usize = 256;

/// The string is not a valid secret.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("a secret must be 1 to 256 visible ASCII characters")]
pub struct NotASecret;

/// A secret that never appears in `Debug` output or logs.
#[derive(Clone)]
pub struct Secret(String);

impl Secret {
    /// Creates a secret that is valid in an HTTP header.
    ///
    /// # Errors
    /// Returns [`InvalidSecret`] if `text` is empty, too long, or contains anything but visible ASCII
    /// characters.
    pub fn new(text: &str) -> Result<Secret, NotASecret> {
        let good = (1..=LENGTH_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        if good { Ok(Secret(text.to_owned())) } else { Err(NotASecret) }
    }

    /// Returns the plaintext.
    pub(crate) fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_shows_itself_nowhere() {
        let secret = Secret::new("sk_test_1").expect("a secret");
        assert_eq!(secret.expose(), "sk_test_1");
        assert_eq!(format!("{secret:?}"), "(secret)");
    }

    #[test]
    fn what_cannot_stand_in_a_header_is_no_secret() {
        for text in ["", "two words", "line\n", "ä", &"s".repeat(257)] {
            assert_eq!(Secret::new(text).err(), Some(NotASecret), "{text:?}");
        }
    }
}
