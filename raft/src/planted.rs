//! Enables an injected bug from the environment, for tests that run real processes.

use engine::planted::{self, Bug};

const VARIABLE: &str = "FLASHSALE_PLANTED";

/// Enables the bug named by the environment variable, if it is set.
pub(crate) fn by_the_environment() {
    if let Ok(name) = std::env::var(VARIABLE) {
        planted::plant(Bug::named(&name).unwrap_or_else(|| panic!("unknown bug in {VARIABLE}: {name}")));
    }
}
