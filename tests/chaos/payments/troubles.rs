//! Fault script for the provider simulator.
//!
//! Each request fault hits each payment step once on a request chosen by the seed, and then at random.

use std::collections::BTreeMap;

use cluster::{Bank, Chance};

/// Provider calls that change state. The number of `READ_STEPS` calls is unspecified, so those get only
/// random faults.
const STEPS: [&str; 5] = ["create", "confirm", "capture", "cancel", "refund"];
const LOOKS: [&str; 3] = ["retrieve", "list_refunds", "retrieve_refund"];

/// Request faults as (kind, options, probability).
const AILMENTS: [(&str, &str, f64); 11] = [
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
/// A stall in milliseconds that exceeds the client's timeout for the step.
const SHORT_STALL: (&str, u64) = ("create", 21_000);
const LONG_STALLS: [(&str, u64); 5] =
    [("create", 21_000), ("confirm", 61_000), ("capture", 81_000), ("cancel", 81_000), ("refund", 81_000)];

/// Faults that change the result of a call, as (kind, options, probability).
const TWISTS: [(&str, &str, f64); 5] = [
    ("decline", "", 0.03),
    ("authenticate", "", 0.03),
    ("refund_pends", "seconds = 3", 0.05),
    ("refund_pends_then_fails", "seconds = 3", 0.05),
    ("refund_pends", "seconds = 432000", 0.03),
];

/// Webhook faults. Many events are dropped permanently, so the nodes must discover those changes by polling.
const NOTICES: [(&str, &str, f64); 5] = [
    ("webhook_drop", "event = \"refund.*\"", 0.5),
    ("webhook_drop", "event = \"payment_intent.*\"", 0.2),
    ("webhook_drop", "event = \"charge.*\"", 0.2),
    ("webhook_duplicate", "copies = 3", 0.2),
    ("webhook_delay", "seconds = 4", 0.2),
];

/// Each guaranteed fault hits one of this many first requests of its step. Less than the number of refunds in
/// the smallest run.
const EARLY: u64 = 10;
/// Every nth order has its authorization expire before the capture.
const GONE_EVERY: u64 = 11;

/// One rule of the fault script.
struct Rule {
    kind: &'static str,
    step: &'static str,
    options: String,
}

/// The provider faults of a run.
pub(crate) struct Troubles {
    rules: Vec<Rule>,
}

impl Troubles {
    /// Generates the faults for a seed. A long run adds stalls beyond the client's timeout for every write
    /// step.
    pub(crate) fn of(seed: u64, is_long: bool) -> Troubles {
        let mut troubles = Troubles { rules: Vec::new() };
        troubles.lose_money();
        troubles.stall(is_long);
        let mut chance = Chance::new(seed, u64::MAX - 1);
        for (kind, options, _) in AILMENTS {
            for step in STEPS {
                let nth = 1 + chance.below(EARLY);
                troubles.add(kind, step, format!("nth = {nth}\n{options}"));
            }
        }
        for (kind, options, probability) in TWISTS {
            let nth = 1 + chance.below(EARLY);
            troubles.add(kind, "", format!("nth = {nth}\n{options}"));
            troubles.add(kind, "", format!("times_per_order = 1\nprobability = {probability}\n{options}"));
        }
        for (kind, options, probability) in AILMENTS {
            for step in STEPS.into_iter().chain(LOOKS) {
                let often = format!("times_per_order = 1\nprobability = {probability}\n{options}");
                troubles.add(kind, step, often);
            }
        }
        for (kind, options, probability) in NOTICES {
            troubles.add(kind, "", format!("probability = {probability}\n{options}"));
        }
        troubles
    }

    /// Makes some authorizations expire after one second and delays their captures by three.
    fn lose_money(&mut self) {
        let every = format!("every_order = {GONE_EVERY}\ntimes_per_order = 1\n");
        self.add("hold_ends", "confirm", format!("{every}seconds = 1"));
        self.add("delay_before", "capture", format!("{every}milliseconds = 3000"));
    }

    fn stall(&mut self, is_long: bool) {
        let stalls: &[(&str, u64)] = if is_long { &LONG_STALLS } else { &[SHORT_STALL] };
        for &(step, ms) in stalls {
            for kind in ["stall_before", "stall_after"] {
                self.add(kind, step, format!("times = 2\nprobability = 0.02\nmilliseconds = {ms}"));
            }
        }
    }

    fn add(&mut self, kind: &'static str, step: &'static str, options: String) {
        self.rules.push(Rule { kind, step, options });
    }

    /// Renders the rules as a simulator fault script.
    pub(crate) fn script(&self) -> String {
        let rule = |rule: &Rule| {
            let Rule { kind, step, options } = rule;
            let step = if step.is_empty() { String::new() } else { format!("step = \"{step}\"\n") };
            format!("[[fault]]\nkind = \"{kind}\"\n{step}{options}\n")
        };
        self.rules.iter().map(rule).collect()
    }

    /// Returns how many times each fault kind has fired on each step.
    pub(crate) fn struck(&self, bank: &Bank) -> BTreeMap<(&'static str, &'static str), u64> {
        let mut all = BTreeMap::new();
        for (rule, struck) in self.rules.iter().zip(bank.faults_struck()) {
            *all.entry((rule.kind, rule.step)).or_default() += struck;
        }
        all
    }

    /// Reports the required faults that never fired.
    pub(crate) fn spared(&self, bank: &Bank) -> Vec<String> {
        let struck = self.struck(bank);
        let ails = AILMENTS.iter().flat_map(|(kind, _, _)| STEPS.map(|step| (*kind, step)));
        let others = TWISTS.iter().chain(&NOTICES).map(|(kind, _, _)| (*kind, ""));
        let all = ails.chain(others).chain([("hold_ends", "confirm")]);
        let idle = all.filter(|what| struck.get(what).is_none_or(|times| *times == 0));
        idle.map(|what| format!("fault never fired: {what:?}")).collect()
    }
}
