//! Fault script errors.

use std::io;
use std::path::PathBuf;

/// An error in loading a fault script.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    /// The file could not be read.
    #[error("cannot read the fault script {path}: {source}", path = .path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The script is not valid TOML, or has an unknown or missing key.
    #[error("cannot parse the fault script: {0}")]
    Syntax(String),
    /// A rule is invalid.
    #[error("fault script rule {number}: {reason}")]
    Rule {
        /// Position of the `[[fault]]` table, starting at 1.
        number: usize,
        /// The problem and the accepted values.
        reason: String,
    },
    /// The script has too many rules.
    #[error("the fault script has {count} rules; the maximum is {max}")]
    TooManyRules {
        /// Number of rules in the script.
        count: usize,
        /// Maximum number of rules.
        max: usize,
    },
}
