//! Generates TOML scripts that tell the simulated payment provider which faults to inject.

use std::fmt::Write as _;

use crate::rng::SimRng;

/// Kinds of faults inside the provider, as opposed to faults of the network link to it.
const FAULT_TEMPLATES: [&str; 20] = [
    "kind = \"reset_before\"",
    "kind = \"reset_after\"",
    "kind = \"delay_before\"\nmilliseconds = 3000",
    "kind = \"delay_after\"\nmilliseconds = 3000",
    "kind = \"stall_before\"\nmilliseconds = 8000",
    "kind = \"stall_after\"\nmilliseconds = 8000",
    "kind = \"conflict\"",
    "kind = \"rate_limit\"\nreason = \"endpoint-rate\"",
    "kind = \"lock_timeout\"",
    "kind = \"error_before\"",
    "kind = \"error_after\"\nshould_retry = \"absent\"",
    "kind = \"error_after\"\nshould_retry = \"true\"",
    "kind = \"error_late\"\nseconds = 4",
    "kind = \"error_late\"\nstep = \"refund\"\nseconds = 4",
    "kind = \"refuse\"\nstep = \"create\"\nparam = \"currency\"",
    "kind = \"refuse\"\nstep = \"confirm\"\ncode = \"payment_method_unactivated\"",
    "kind = \"decline\"",
    "kind = \"authenticate\"",
    "kind = \"refund_pends\"\nseconds = 3",
    "kind = \"refund_pends_then_fails\"\nseconds = 2",
];

/// Maximum number of times that a fault fires. Bounded so that every payment can finish eventually.
const FAULT_FIRINGS_MAX: u64 = 12;

/// Returns a script with up to five random faults.
pub(super) fn random_fault_script(rng: &SimRng) -> String {
    let mut script = format!("seed = {}\n", rng.below(1 << 32));
    for _ in 0..rng.below(6) {
        let (kind, percent, times) =
            (*rng.choose(&FAULT_TEMPLATES), rng.in_range(3..=30), rng.in_range(1..=FAULT_FIRINGS_MAX));
        write!(script, "\n[[fault]]\n{kind}\nprobability = 0.{percent:02}\ntimes = {times}\n")
            .expect("writing to a String cannot fail");
    }
    script
}
