//! Secret strings that are redacted in output.

use std::fmt;

/// Maximum length of a secret, in bytes.
const SECRET_BYTES_MAX: usize = 256;

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("a secret must be 1 to 256 visible ASCII characters")]
pub struct InvalidSecret;

/// A secret that never appears in `Debug` output or logs.
#[derive(Clone)]
pub struct Secret(String);

impl Secret {
    /// Creates a secret that is valid in an HTTP header.
    ///
    /// # Errors
    /// Returns [`InvalidSecret`] if `text` is empty, too long, or contains anything but visible ASCII
    /// characters.
    pub fn new(text: &str) -> Result<Secret, InvalidSecret> {
        let is_valid =
            (1..=SECRET_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        if is_valid { Ok(Secret(text.to_owned())) } else { Err(InvalidSecret) }
    }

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
    fn debug_output_is_redacted() {
        let secret = Secret::new("sk_test_1").expect("a secret");
        assert_eq!(secret.expose(), "sk_test_1");
        assert_eq!(format!("{secret:?}"), "(secret)");
    }

    #[test]
    fn invalid_header_values_are_rejected() {
        for text in ["", "two words", "line\n", "ä", &"s".repeat(257)] {
            assert_eq!(Secret::new(text).err(), Some(InvalidSecret), "{text:?}");
        }
    }
}
