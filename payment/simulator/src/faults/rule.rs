//! The rules of a fault script, a file that tells the payment simulator which faults to inject. Each rule
//! selects API requests or webhook events. `docs/integrate/simulator.md` describes each condition of a rule.

use std::collections::HashMap;

use super::fault::{RequestFault, WebhookFault};
use crate::object::matches_event_type;

/// The kind of API call, as named by a rule's `step` key in a fault script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApiCallKind {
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

impl ApiCallKind {
    /// Every call kind, with the value of `step` that selects it.
    pub(super) const ALL: &'static [(&'static str, ApiCallKind)] = &[
        ("create", ApiCallKind::Create),
        ("confirm", ApiCallKind::Confirm),
        ("capture", ApiCallKind::Capture),
        ("cancel", ApiCallKind::Cancel),
        ("update", ApiCallKind::Update),
        ("retrieve", ApiCallKind::Retrieve),
        ("list", ApiCallKind::List),
        ("refund", ApiCallKind::Refund),
        ("retrieve_refund", ApiCallKind::RetrieveRefund),
        ("list_refunds", ApiCallKind::ListRefunds),
        ("other", ApiCallKind::Other),
    ];
}

/// The properties of a request that rules match on.
#[derive(Clone, Debug)]
pub(crate) struct RequestProperties {
    pub(crate) account: String,
    pub(crate) call_kind: ApiCallKind,
    /// Whether the request both creates and confirms an intent. It then matches rules for `Create` and for
    /// `Confirm`.
    pub(crate) also_confirms: bool,
    /// Sequence number of the payment intent that the request acts on. For a new intent, this is the number
    /// that it will get.
    pub(crate) intent_number: Option<u64>,
    /// Whether the response is an idempotent replay.
    pub(crate) is_replay: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum FaultEffect {
    Request(RequestFault),
    Webhook(WebhookFault),
}

/// The conditions of a rule. Every condition that is set must hold.
#[derive(Clone, Debug, Default)]
pub(super) struct RuleConditions {
    pub(super) account: Option<String>,
    pub(super) call_kind: Option<ApiCallKind>,
    pub(super) intent_number: Option<u64>,
    pub(super) every_nth_intent: Option<u64>,
    pub(super) event_pattern: Option<String>,
    pub(super) nth_match: Option<u64>,
    pub(super) every_nth_match: Option<u64>,
    pub(super) probability: Option<f64>,
    pub(super) fires_max: Option<u64>,
    pub(super) fires_per_intent_max: Option<u64>,
}

/// A rule and its counters.
#[derive(Clone, Debug)]
pub(super) struct FaultRule {
    pub(super) conditions: RuleConditions,
    pub(super) effect: FaultEffect,
    match_count: u64,
    fire_count: u64,
    fire_count_by_intent: HashMap<u64, u64>,
}

impl FaultRule {
    pub(super) fn new(conditions: RuleConditions, effect: FaultEffect) -> FaultRule {
        FaultRule { conditions, effect, match_count: 0, fire_count: 0, fire_count_by_intent: HashMap::new() }
    }

    /// Counts a match and returns whether the rule fires for it.
    fn try_fire(&mut self, seed: u64, rule_number: u64, intent_number: Option<u64>) -> bool {
        self.match_count += 1;
        let conditions = &self.conditions;
        let should_skip = conditions.nth_match.is_some_and(|nth| nth != self.match_count)
            || conditions.every_nth_match.is_some_and(|every| !self.match_count.is_multiple_of(every))
            || conditions.fires_max.is_some_and(|times| self.fire_count >= times)
            || conditions.probability.is_some_and(|probability| {
                uniform_sample(seed, rule_number, self.match_count) >= probability
            });
        if should_skip {
            return false;
        }
        if let (Some(fires_max), Some(intent)) = (conditions.fires_per_intent_max, intent_number) {
            let fired = self.fire_count_by_intent.entry(intent).or_default();
            if *fired >= fires_max {
                return false;
            }
            *fired += 1;
        }
        self.fire_count += 1;
        true
    }

    fn matches_account_and_intent(&self, account: &str, intent_number: Option<u64>) -> bool {
        let conditions = &self.conditions;
        conditions.account.as_deref().is_none_or(|expected| expected == account)
            && conditions.intent_number.is_none_or(|expected| intent_number == Some(expected))
            && conditions
                .every_nth_intent
                .is_none_or(|every| intent_number.is_some_and(|number| number.is_multiple_of(every)))
    }

    fn matches_request(&self, request: &RequestProperties, fault: &RequestFault) -> bool {
        self.matches_account_and_intent(&request.account, request.intent_number)
            && (!request.is_replay || fault.is_transport_fault())
            && self.conditions.call_kind.is_none_or(|call_kind| {
                call_kind == request.call_kind || call_kind == ApiCallKind::Confirm && request.also_confirms
            })
    }

    fn matches_event(&self, account: &str, event_type: &str, intent_number: u64) -> bool {
        self.conditions.event_pattern.as_deref().is_none_or(|pattern| matches_event_type(pattern, event_type))
            && self.matches_account_and_intent(account, Some(intent_number))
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
    pub(crate) fn request_fault(&mut self, request: &RequestProperties) -> Option<RequestFault> {
        let seed = self.seed;
        (1..).zip(&mut self.rules).find_map(|(rule_number, rule)| {
            let FaultEffect::Request(fault) = rule.effect.clone() else { return None };
            (rule.matches_request(request, &fault) && rule.try_fire(seed, rule_number, request.intent_number))
                .then_some(fault)
        })
    }

    /// Returns the fault of the first rule that fires for an event that is about to be queued for a webhook
    /// endpoint.
    pub(crate) fn webhook_fault(
        &mut self,
        account: &str,
        event_type: &str,
        intent_number: u64,
    ) -> Option<WebhookFault> {
        let seed = self.seed;
        (1..).zip(&mut self.rules).find_map(|(rule_number, rule)| {
            let FaultEffect::Webhook(fault) = rule.effect else { return None };
            (rule.matches_event(account, event_type, intent_number)
                && rule.try_fire(seed, rule_number, Some(intent_number)))
            .then_some(fault)
        })
    }

    /// Returns how often each rule has fired, in script order.
    pub(crate) fn fire_counts(&self) -> Vec<u64> {
        self.rules.iter().map(|rule| rule.fire_count).collect()
    }
}

/// Returns a uniform value in `0.0..1.0` that depends only on the arguments. It uses the SplitMix64 mixing
/// function.
fn uniform_sample(seed: u64, rule_number: u64, sample_number: u64) -> f64 {
    let mut bits = seed
        ^ rule_number.wrapping_mul(0x9E37_79B9_7F4A_7C15)
        ^ sample_number.wrapping_mul(0xD1B5_4A32_D192_ED03);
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
    fn random_samples_are_uniform_and_deterministic() {
        assert!((uniform_sample(7, 1, 5) - uniform_sample(7, 1, 5)).abs() < f64::EPSILON);
        for rule in 0..4 {
            let below = (0..10_000).filter(|n| uniform_sample(7, rule, *n) < 0.3).count();
            assert!((2_800..3_200).contains(&below), "{below}");
        }
    }
}
