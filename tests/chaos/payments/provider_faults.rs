//! Generates the fault script that tells the payment provider simulator which faults to inject.
//!
//! In a script, a "step" is a kind of provider API call. Each fault in `REQUEST_FAULTS` is guaranteed to fire
//! once for each of `WRITE_STEPS`, on a request chosen by the seed. It also fires at random.

use std::collections::BTreeMap;

use cluster::{PaymentProviderSimulator, TestRng, is_full_test_run};

/// Provider calls that change state. The number of read calls varies between runs, so `READ_STEPS` get only
/// random faults.
const WRITE_STEPS: [&str; 5] = ["create", "confirm", "capture", "cancel", "refund"];
const READ_STEPS: [&str; 3] = ["retrieve", "list_refunds", "retrieve_refund"];

/// Request faults as (kind, options, probability).
const REQUEST_FAULTS: [(&str, &str, f64); 11] = [
    ("reset_before", "", 0.02),
    ("reset_after", "", 0.03),
    ("conflict", "", 0.02),
    ("lock_timeout", "", 0.02),
    ("rate_limit", "", 0.01),
    ("error_before", "", 0.02),
    ("error_after", "", 0.03),
    ("delay_before", "milliseconds = 700", 0.02),
    ("delay_after", "milliseconds = 700", 0.02),
    ("stall_before", "milliseconds = 1500", 0.01),
    ("stall_after", "milliseconds = 1500", 0.01),
];
/// The call that a short test run stalls, as (step, milliseconds). The stall exceeds a node's timeout for
/// that call.
const SHORT_RUN_STALL: (&str, u64) = ("create", 21_000);
const LONG_RUN_STALLS: [(&str, u64); 5] =
    [("create", 21_000), ("confirm", 61_000), ("capture", 81_000), ("cancel", 81_000), ("refund", 81_000)];

/// Faults that change the result of a call, as (kind, options, probability).
const OUTCOME_FAULTS: [(&str, &str, f64); 5] = [
    ("decline", "", 0.03),
    ("authenticate", "", 0.03),
    ("refund_pends", "seconds = 3", 0.05),
    ("refund_pends_then_fails", "seconds = 3", 0.05),
    ("refund_pends", "seconds = 432000", 0.03),
];

/// Webhook faults. Many events are dropped permanently, so the nodes must discover those changes by polling.
const WEBHOOK_FAULTS: [(&str, &str, f64); 5] = [
    ("webhook_drop", "event = \"refund.*\"", 0.5),
    ("webhook_drop", "event = \"payment_intent.*\"", 0.2),
    ("webhook_drop", "event = \"charge.*\"", 0.2),
    ("webhook_duplicate", "copies = 3", 0.2),
    ("webhook_delay", "seconds = 4", 0.2),
];

/// A guaranteed fault hits the nth request of its step, where n is at most this number. Even the smallest run
/// makes more than this many requests of the `refund` step, so those faults fire too.
const GUARANTEED_FAULT_NTH_MAX: u64 = 10;
/// For one in this many orders, the authorization expires before the capture.
const EXPIRE_AUTH_EVERY_NTH_ORDER: u64 = 11;

/// One rule of the fault script.
struct ScriptRule {
    kind: &'static str,
    step: &'static str,
    options: String,
}

pub(crate) struct ProviderFaults {
    rules: Vec<ScriptRule>,
}

impl ProviderFaults {
    /// Generates the faults for a seed. A long run also stalls every write step until the calling node times
    /// out.
    pub(crate) fn new(seed: u64, is_long_run: bool) -> ProviderFaults {
        let mut faults = ProviderFaults { rules: Vec::new() };
        faults.add_expired_authorizations();
        faults.add_stalls(is_long_run);
        let mut rng = TestRng::new(seed, u64::MAX - 1);
        for (kind, options, _) in REQUEST_FAULTS {
            for step in WRITE_STEPS {
                let nth = 1 + rng.next_below(GUARANTEED_FAULT_NTH_MAX);
                faults.add(kind, step, format!("nth = {nth}\n{options}"));
            }
        }
        for (kind, options, probability) in OUTCOME_FAULTS {
            let nth = 1 + rng.next_below(GUARANTEED_FAULT_NTH_MAX);
            faults.add(kind, "", format!("nth = {nth}\n{options}"));
            faults.add(kind, "", format!("times_per_order = 1\nprobability = {probability}\n{options}"));
        }
        for (kind, options, probability) in REQUEST_FAULTS {
            for step in WRITE_STEPS.into_iter().chain(READ_STEPS) {
                let random_options = format!("times_per_order = 1\nprobability = {probability}\n{options}");
                faults.add(kind, step, random_options);
            }
        }
        faults.add("error_late", "refund", "times_per_order = 1\nprobability = 0.1\nseconds = 2".to_owned());
        for (kind, options, probability) in WEBHOOK_FAULTS {
            faults.add(kind, "", format!("probability = {probability}\n{options}"));
        }
        faults
    }

    /// Makes some authorizations expire after one second and delays their captures by three seconds.
    fn add_expired_authorizations(&mut self) {
        let order_selector = format!("every_order = {EXPIRE_AUTH_EVERY_NTH_ORDER}\ntimes_per_order = 1\n");
        self.add("hold_ends", "confirm", format!("{order_selector}seconds = 1"));
        self.add("delay_before", "capture", format!("{order_selector}milliseconds = 3000"));
    }

    fn add_stalls(&mut self, is_long_run: bool) {
        let stalls: &[(&str, u64)] = if is_long_run { &LONG_RUN_STALLS } else { &[SHORT_RUN_STALL] };
        // A short run stalls the very first calls, because a stall that began late would delay the end of the
        // test.
        let probability = if is_long_run || is_full_test_run() { 0.02 } else { 1.0 };
        for &(step, ms) in stalls {
            for kind in ["stall_before", "stall_after"] {
                let options = format!("times = 2\nprobability = {probability:.2}\nmilliseconds = {ms}");
                self.add(kind, step, options);
            }
        }
    }

    fn add(&mut self, kind: &'static str, step: &'static str, options: String) {
        self.rules.push(ScriptRule { kind, step, options });
    }

    /// Renders the rules as a simulator fault script.
    pub(crate) fn script(&self) -> String {
        let render_rule = |rule: &ScriptRule| {
            let ScriptRule { kind, step, options } = rule;
            let step = if step.is_empty() { String::new() } else { format!("step = \"{step}\"\n") };
            format!("[[fault]]\nkind = \"{kind}\"\n{step}{options}\n")
        };
        self.rules.iter().map(render_rule).collect()
    }

    /// Returns how many times each fault kind has fired on each step.
    pub(crate) fn fire_counts(
        &self,
        provider: &PaymentProviderSimulator,
    ) -> BTreeMap<(&'static str, &'static str), u64> {
        let mut counts = BTreeMap::new();
        for (rule, count) in self.rules.iter().zip(provider.fault_counts()) {
            *counts.entry((rule.kind, rule.step)).or_default() += count;
        }
        counts
    }

    /// Returns a message for each fault that should have fired at least once but did not.
    pub(crate) fn unfired_fault_messages(&self, provider: &PaymentProviderSimulator) -> Vec<String> {
        let fire_counts = self.fire_counts(provider);
        let request_faults =
            REQUEST_FAULTS.iter().flat_map(|(kind, _, _)| WRITE_STEPS.map(|step| (*kind, step)));
        let others = OUTCOME_FAULTS.iter().chain(&WEBHOOK_FAULTS).map(|(kind, _, _)| (*kind, ""));
        let required = request_faults.chain(others).chain([("hold_ends", "confirm")]);
        let missing = required.filter(|key| fire_counts.get(key).is_none_or(|times| *times == 0));
        missing.map(|key| format!("fault never fired: {key:?}")).collect()
    }
}
