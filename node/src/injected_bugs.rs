//! Enables an injected bug from the environment, for tests that run real processes.

use engine::injected_bugs::{self, Bug};

const ENV_VAR: &str = "FLASHSALE_INJECTED_BUG";

/// Enables the bug named by the environment variable, if it is set.
pub(crate) fn inject_from_env() {
    if let Ok(name) = std::env::var(ENV_VAR) {
        injected_bugs::inject(
            Bug::from_name(&name).unwrap_or_else(|| panic!("unknown bug in {ENV_VAR}: {name}")),
        );
    }
}
