//! Wrapper for values that only the buyer may see.

use std::fmt;

use serde::Deserialize;

/// A value that `Debug` does not print, because anyone who has it can continue the buyer's payment.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Redacted<T>(T);

impl<T> Redacted<T> {
    /// Returns the value, for passing on to the buyer.
    pub fn expose(&self) -> &T {
        &self.0
    }
}

impl<T> fmt::Debug for Redacted<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}
