//! Parses fault scripts: TOML files whose `[[fault]]` tables tell the Stripe simulator which faults to
//! inject. `docs/integrate/simulator.md` describes their keys.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;

use super::fault::{OutcomeOverride, RequestFault, WebhookFault};
use super::rule::{ApiCallKind, FaultEffect, FaultInjector, FaultRule, RuleConditions};
use crate::card;
use crate::object::RefundStatus;

const RULES_MAX: usize = 1_000;
const FAULT_SECONDS_MAX: i64 = 31 * 24 * 60 * 60;
const FAULT_MILLISECONDS_MAX: u64 = 60 * 60 * 1_000;
const WEBHOOK_COPIES_MAX: u32 = 100;
const ERROR_CODE_LENGTH_MAX: usize = 64;
const PARAM_LENGTH_MAX: usize = 128;
/// Default stall duration, equal to the default timeout of Stripe's official clients.
const STALL_DEFAULT_MS: u64 = 80_000;

/// A validated fault script.
#[derive(Clone, Debug, Default)]
pub struct FaultScript {
    seed: Option<u64>,
    rules: Vec<FaultRule>,
}

/// The script as deserialized, before validation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawScript {
    seed: Option<u64>,
    #[serde(default)]
    fault: Vec<RawRule>,
}

/// One `[[fault]]` table. `step` selects a kind of API call. The keys that contain `order` refer to payment
/// intents, which are numbered in order of creation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawRule {
    kind: String,
    account: Option<String>,
    step: Option<String>,
    order: Option<u64>,
    every_order: Option<u64>,
    event: Option<String>,
    nth: Option<u64>,
    every: Option<u64>,
    probability: Option<f64>,
    times: Option<u64>,
    times_per_order: Option<u64>,
    milliseconds: Option<u64>,
    seconds: Option<i64>,
    decline_code: Option<String>,
    reason: Option<String>,
    should_retry: Option<String>,
    copies: Option<u32>,
    code: Option<String>,
    param: Option<String>,
}

impl FaultScript {
    /// Reads a script from a file.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or is not a valid script.
    pub fn read(path: &Path) -> Result<FaultScript, ScriptError> {
        let text = std::fs::read_to_string(path)
            .map_err(|source| ScriptError::Read { path: path.to_owned(), source })?;
        FaultScript::parse(&text)
    }

    /// Parses a script.
    ///
    /// # Errors
    ///
    /// Fails on an unknown key, an invalid value, or an option that the fault kind does not accept.
    pub fn parse(text: &str) -> Result<FaultScript, ScriptError> {
        let script: RawScript =
            toml::from_str(text).map_err(|error| ScriptError::Syntax(error.to_string()))?;
        if script.fault.len() > RULES_MAX {
            return Err(ScriptError::TooManyRules { count: script.fault.len(), max: RULES_MAX });
        }
        let rules = (1..)
            .zip(script.fault)
            .map(|(number, table)| table.into_rule().map_err(|reason| ScriptError::Rule { number, reason }));
        Ok(FaultScript { seed: script.seed, rules: rules.collect::<Result<_, _>>()? })
    }

    /// Converts the script to an injector. `default_seed` applies if the script has no seed.
    pub(crate) fn into_injector(self, default_seed: u64) -> FaultInjector {
        FaultInjector { seed: self.seed.unwrap_or(default_seed), rules: self.rules }
    }
}

impl RawRule {
    fn into_rule(mut self) -> Result<FaultRule, String> {
        let effect = self.take_effect()?;
        self.reject_unused_options()?;
        let conditions = self.into_conditions(&effect)?;
        Ok(FaultRule::new(conditions, effect))
    }

    /// Parses the fault kind and consumes the options that it accepts.
    fn take_effect(&mut self) -> Result<FaultEffect, String> {
        let fault = match self.kind.as_str() {
            "reset_before" => RequestFault::ResetBefore,
            "reset_after" => RequestFault::ResetAfter,
            "delay_before" => RequestFault::DelayBefore(self.take_duration(None)?),
            "delay_after" => RequestFault::DelayAfter(self.take_duration(None)?),
            "stall_before" => RequestFault::StallBefore(self.take_duration(Some(STALL_DEFAULT_MS))?),
            "stall_after" => RequestFault::StallAfter(self.take_duration(Some(STALL_DEFAULT_MS))?),
            "conflict" => RequestFault::Conflict,
            "rate_limit" => RequestFault::TooManyRequests(Some(self.take_rate_limit_reason()?)),
            "lock_timeout" => RequestFault::TooManyRequests(None),
            "refuse" => {
                RequestFault::Refused { code: self.take_error_code()?, param: self.take_error_param()? }
            }
            "error_before" => RequestFault::ErrorBefore(self.take_should_retry()?),
            "error_after" => RequestFault::ErrorAfter(self.take_should_retry()?),
            "error_late" => RequestFault::ErrorLate {
                should_retry: self.take_should_retry()?,
                delay_ms: self.take_seconds()? * 1_000,
            },
            "decline" => RequestFault::Override(OutcomeOverride::Decline(self.take_decline()?)),
            "authenticate" => RequestFault::Override(OutcomeOverride::Authenticate),
            "hold_ends" => RequestFault::Override(OutcomeOverride::AuthorizationExpiry(self.take_seconds()?)),
            "refund_fails" => self.take_refund_fault(RefundStatus::Succeeded, RefundStatus::Failed)?,
            "refund_pends" => self.take_refund_fault(RefundStatus::Pending, RefundStatus::Succeeded)?,
            "refund_pends_then_fails" => {
                self.take_refund_fault(RefundStatus::Pending, RefundStatus::Failed)?
            }
            "webhook_drop" => return Ok(FaultEffect::Webhook(WebhookFault::Drop)),
            "webhook_duplicate" => return self.take_duplicate_fault(),
            "webhook_delay" => {
                return Ok(FaultEffect::Webhook(WebhookFault::Delay { ms: self.take_seconds()? * 1_000 }));
            }
            other => {
                return Err(format!(
                    "unknown kind {other:?}; see docs/integrate/simulator.md for the supported kinds"
                ));
            }
        };
        Ok(FaultEffect::Request(fault))
    }

    fn into_conditions(self, effect: &FaultEffect) -> Result<RuleConditions, String> {
        let call_kind = match (&self.step, effect) {
            (Some(_), FaultEffect::Webhook(_)) => return Err("webhook faults use `event`, not `step`".into()),
            (Some(step_name), FaultEffect::Request(fault)) => Some(parse_call_kind(step_name, fault)?),
            (None, FaultEffect::Request(RequestFault::Override(outcome))) => {
                Some(call_kind_for_outcome(outcome))
            }
            (None, _) => None,
        };

        if self.event.is_some() && matches!(effect, FaultEffect::Request(_)) {
            return Err("`event` applies only to webhook faults; use `step` for this kind".into());
        }
        for (name, number) in [
            ("order", self.order),
            ("every_order", self.every_order),
            ("nth", self.nth),
            ("every", self.every),
            ("times", self.times),
            ("times_per_order", self.times_per_order),
        ] {
            if number == Some(0) {
                return Err(format!("`{name}` must be at least 1"));
            }
        }
        if self.probability.is_some_and(|probability| !(0.0..=1.0).contains(&probability)) {
            return Err("`probability` must be between 0.0 and 1.0".into());
        }

        Ok(RuleConditions {
            account: self.account,
            call_kind,
            intent_number: self.order,
            every_nth_intent: self.every_order,
            event_pattern: self.event,
            nth_match: self.nth,
            every_nth_match: self.every,
            probability: self.probability,
            fires_max: self.times,
            fires_per_intent_max: self.times_per_order,
        })
    }

    /// Rejects options that the fault kind did not consume.
    fn reject_unused_options(&self) -> Result<(), String> {
        let unconsumed = [
            ("milliseconds", self.milliseconds.is_some()),
            ("seconds", self.seconds.is_some()),
            ("decline_code", self.decline_code.is_some()),
            ("reason", self.reason.is_some()),
            ("should_retry", self.should_retry.is_some()),
            ("copies", self.copies.is_some()),
            ("code", self.code.is_some()),
            ("param", self.param.is_some()),
        ];
        match unconsumed.into_iter().find(|(_, given)| *given) {
            Some((name, _)) => Err(format!("kind {:?} does not accept `{name}`", self.kind)),
            None => Ok(()),
        }
    }

    fn take_duration(&mut self, default_ms: Option<u64>) -> Result<Duration, String> {
        let given = self.milliseconds.take().or(default_ms);
        let given = given.filter(|ms| (1..=FAULT_MILLISECONDS_MAX).contains(ms));
        given.map(Duration::from_millis).ok_or_else(|| {
            format!("kind {:?} requires `milliseconds` between 1 and {FAULT_MILLISECONDS_MAX}", self.kind)
        })
    }

    fn take_seconds(&mut self) -> Result<i64, String> {
        let given = self.seconds.take().filter(|seconds| (0..=FAULT_SECONDS_MAX).contains(seconds));
        given.ok_or_else(|| {
            format!("kind {:?} requires `seconds` between 0 and {FAULT_SECONDS_MAX}", self.kind)
        })
    }

    fn take_refund_fault(
        &mut self,
        initial: RefundStatus,
        eventual: RefundStatus,
    ) -> Result<RequestFault, String> {
        let delay_ms = self.take_seconds()? * 1_000;
        Ok(RequestFault::Override(OutcomeOverride::Refund { initial, eventual, delay_ms }))
    }

    fn take_rate_limit_reason(&mut self) -> Result<&'static str, String> {
        const REASONS: [&str; 5] = [
            "global-rate",
            "endpoint-rate",
            "global-concurrency",
            "endpoint-concurrency",
            "resource-specific",
        ];
        let given = self.reason.take().unwrap_or_else(|| "global-rate".into());
        REASONS
            .into_iter()
            .find(|reason| *reason == given)
            .ok_or_else(|| format!("`reason` must be one of {}", REASONS.join(", ")))
    }

    fn take_error_code(&mut self) -> Result<Option<String>, String> {
        let is_valid = |code: &String| {
            (1..=ERROR_CODE_LENGTH_MAX).contains(&code.len())
                && code.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
        };
        match self.code.take() {
            Some(code) if !is_valid(&code) => {
                Err("`code` must consist of 1 to 64 lowercase letters or underscores".into())
            }
            code => Ok(code),
        }
    }

    fn take_error_param(&mut self) -> Result<Option<String>, String> {
        match self.param.take() {
            Some(param) if !(1..=PARAM_LENGTH_MAX).contains(&param.len()) => {
                Err(format!("`param` must be a parameter name of 1 to {PARAM_LENGTH_MAX} bytes"))
            }
            param => Ok(param),
        }
    }

    fn take_should_retry(&mut self) -> Result<Option<bool>, String> {
        match self.should_retry.take().as_deref() {
            // The value is for the `Stripe-Should-Retry` header. It defaults to `false`, because a retry with
            // the same idempotency key would only replay the 500.
            None | Some("false") => Ok(Some(false)),
            Some("true") => Ok(Some(true)),
            Some("absent") => Ok(None),
            Some(_) => Err("`should_retry` must be \"true\", \"false\" or \"absent\"".into()),
        }
    }

    fn take_decline(&mut self) -> Result<card::Decline, String> {
        let code = self.decline_code.take().unwrap_or_else(|| "generic_decline".into());
        card::find_decline(&code)
            .ok_or_else(|| format!("`decline_code` must be one of {}", card::decline_codes().join(", ")))
    }

    fn take_duplicate_fault(&mut self) -> Result<FaultEffect, String> {
        let copies = self.copies.take().unwrap_or(2);
        if !(2..=WEBHOOK_COPIES_MAX).contains(&copies) {
            return Err(format!("`copies` must be between 2 and {WEBHOOK_COPIES_MAX}"));
        }
        Ok(FaultEffect::Webhook(WebhookFault::Duplicate { copies }))
    }
}

/// Returns the only kind of API call that `outcome` can apply to.
fn call_kind_for_outcome(outcome: &OutcomeOverride) -> ApiCallKind {
    match outcome {
        OutcomeOverride::Decline(_)
        | OutcomeOverride::Authenticate
        | OutcomeOverride::AuthorizationExpiry(_) => ApiCallKind::Confirm,
        OutcomeOverride::Refund { .. } => ApiCallKind::Refund,
    }
}

fn parse_call_kind(step_name: &str, fault: &RequestFault) -> Result<ApiCallKind, String> {
    let known_call_kind = ApiCallKind::ALL.iter().find(|(name, _)| *name == step_name).map(|(_, step)| *step);
    let Some(call_kind) = known_call_kind else {
        let names: Vec<&str> = ApiCallKind::ALL.iter().map(|(name, _)| *name).collect();
        return Err(format!("`step` must be one of {}", names.join(", ")));
    };
    match fault {
        RequestFault::Override(outcome) if call_kind_for_outcome(outcome) != call_kind => {
            Err(format!("this kind does not apply to step {step_name:?}"))
        }
        _ => Ok(call_kind),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    #[error("cannot read the fault script {path}: {source}", path = .path.display())]
    Read { path: PathBuf, source: io::Error },
    /// The script is not valid TOML, or has an unknown or missing key.
    #[error("cannot parse the fault script: {0}")]
    Syntax(String),
    #[error("fault script rule {number}: {reason}")]
    Rule {
        /// Position of the `[[fault]]` table, starting at 1.
        number: usize,
        /// What is wrong with the table, and which values are accepted.
        reason: String,
    },
    #[error("the fault script has {count} rules; the maximum is {max}")]
    TooManyRules { count: usize, max: usize },
}
