//! Fault rules and their matching. Here `order` is a payment intent's sequence number, and `step` is the kind
//! of API call. `docs/simulator.md` describes each condition.

use std::collections::HashMap;

use super::fault::{RequestFault, WebhookFault};
use crate::object::matches_event_type;

/// The kind of API call, as selected by `step` in a fault script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApiStep {
    Create,
    Confirm,
    Capture,
    Cancel,
    Update,
    Retrieve,
    List,
    Refund,
    RetrieveRefund,
    ListRefunds,
    Other,
}

impl ApiStep {
    /// Every step with its name in scripts.
    pub(super) const ALL: &'static [(&'static str, ApiStep)] = &[
        ("create", ApiStep::Create),
        ("confirm", ApiStep::Confirm),
        ("capture", ApiStep::Capture),
        ("cancel", ApiStep::Cancel),
        ("update", ApiStep::Update),
        ("retrieve", ApiStep::Retrieve),
        ("list", ApiStep::List),
        ("refund", ApiStep::Refund),
        ("retrieve_refund", ApiStep::RetrieveRefund),
        ("list_refunds", ApiStep::ListRefunds),
        ("other", ApiStep::Other),
    ];
}

/// The properties of a request that rules match on.
#[derive(Clone, Debug)]
pub(crate) struct RequestInfo {
    pub(crate) account: String,
    pub(crate) step: ApiStep,
    /// Whether the request creates and confirms an intent, and so matches both steps.
    pub(crate) confirms: bool,
    /// Sequence number of the target intent or, for a new intent, the number reserved for it.
    pub(crate) order: Option<u64>,
    /// Whether the response is an idempotent replay.
    pub(crate) is_replay: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Effect {
    Request(RequestFault),
    Webhook(WebhookFault),
}

/// The conditions of a rule. Every condition that is set must hold.
#[derive(Clone, Debug, Default)]
pub(super) struct Conditions {
    pub(super) account: Option<String>,
    pub(super) step: Option<ApiStep>,
    pub(super) order: Option<u64>,
    pub(super) every_order: Option<u64>,
    pub(super) event: Option<String>,
    pub(super) nth: Option<u64>,
    pub(super) every: Option<u64>,
    pub(super) probability: Option<f64>,
    pub(super) times: Option<u64>,
    pub(super) times_per_order: Option<u64>,
}

/// A rule and its counters.
#[derive(Clone, Debug)]
pub(super) struct FaultRule {
    pub(super) conditions: Conditions,
    pub(super) effect: Effect,
    match_count: u64,
    fire_count: u64,
    fired_by_order: HashMap<u64, u64>,
}

impl FaultRule {
    pub(super) fn new(conditions: Conditions, effect: Effect) -> FaultRule {
        FaultRule { conditions, effect, match_count: 0, fire_count: 0, fired_by_order: HashMap::new() }
    }

    /// Counts a match and returns whether the rule fires for it.
    fn try_fire(&mut self, seed: u64, rule_number: u64, order: Option<u64>) -> bool {
        self.match_count += 1;
        let conditions = &self.conditions;
        let should_skip = conditions.nth.is_some_and(|nth| nth != self.match_count)
            || conditions.every.is_some_and(|every| !self.match_count.is_multiple_of(every))
            || conditions.times.is_some_and(|times| self.fire_count >= times)
            || conditions
                .probability
                .is_some_and(|probability| sample(seed, rule_number, self.match_count) >= probability);
        if should_skip {
            return false;
        }
        if let (Some(times), Some(order)) = (conditions.times_per_order, order) {
            let fired = self.fired_by_order.entry(order).or_default();
            if *fired >= times {
                return false;
            }
            *fired += 1;
        }
        self.fire_count += 1;
        true
    }

    fn matches_account_and_order(&self, account: &str, order: Option<u64>) -> bool {
        let conditions = &self.conditions;
        conditions.account.as_deref().is_none_or(|expected| expected == account)
            && conditions.order.is_none_or(|expected| order == Some(expected))
            && conditions
                .every_order
                .is_none_or(|every| order.is_some_and(|order| order.is_multiple_of(every)))
    }

    fn matches_request(&self, request: &RequestInfo, fault: &RequestFault) -> bool {
        self.matches_account_and_order(&request.account, request.order)
            && (!request.is_replay || fault.is_transport())
            && self
                .conditions
                .step
                .is_none_or(|step| step == request.step || step == ApiStep::Confirm && request.confirms)
    }

    fn matches_event(&self, account: &str, kind: &str, order: u64) -> bool {
        self.conditions.event.as_deref().is_none_or(|pattern| matches_event_type(pattern, kind))
            && self.matches_account_and_order(account, Some(order))
    }
}

/// The fault rules of a running simulator. Counters reset on restart.
#[derive(Debug)]
pub(crate) struct FaultInjector {
    pub(super) seed: u64,
    pub(super) rules: Vec<FaultRule>,
}

impl FaultInjector {
    /// Returns the fault of the first rule that fires for this request.
    pub(crate) fn request_fault(&mut self, request: &RequestInfo) -> Option<RequestFault> {
        let seed = self.seed;
        (1..).zip(&mut self.rules).find_map(|(rule_number, rule)| {
            let Effect::Request(fault) = rule.effect.clone() else { return None };
            (rule.matches_request(request, &fault) && rule.try_fire(seed, rule_number, request.order))
                .then_some(fault)
        })
    }

    /// Returns the fault of the first rule that fires when an event of type `kind` is scheduled for an
    /// endpoint.
    pub(crate) fn webhook_fault(&mut self, account: &str, kind: &str, order: u64) -> Option<WebhookFault> {
        let seed = self.seed;
        (1..).zip(&mut self.rules).find_map(|(rule_number, rule)| {
            let Effect::Webhook(fault) = rule.effect else { return None };
            (rule.matches_event(account, kind, order) && rule.try_fire(seed, rule_number, Some(order)))
                .then_some(fault)
        })
    }

    /// Returns how often each rule has fired, in script order.
    pub(crate) fn fire_counts(&self) -> Vec<u64> {
        self.rules.iter().map(|rule| rule.fire_count).collect()
    }
}

/// Returns a uniform value in `0.0..1.0` that depends only on the seed, rule number and sample number
/// (SplitMix64).
fn sample(seed: u64, rule: u64, sample: u64) -> f64 {
    let mut bits =
        seed ^ rule.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ sample.wrapping_mul(0xD1B5_4A32_D192_ED03);
    for _ in 0..2 {
        bits = bits.wrapping_add(0x9E37_79B9_7F4A_7C15);
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        bits ^= bits >> 31;
    }
    let high = u32::try_from(bits >> 32).unwrap_or(u32::MAX);
    f64::from(high) / (f64::from(u32::MAX) + 1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_uniform_and_deterministic() {
        assert!((sample(7, 1, 5) - sample(7, 1, 5)).abs() < f64::EPSILON);
        for rule in 0..4 {
            let below = (0..10_000).filter(|n| sample(7, rule, *n) < 0.3).count();
            assert!((2_800..3_200).contains(&below), "{below}");
        }
    }
}
