//! Maps a call outcome to the task's next action.

use std::time::Duration;

use engine::LogTime;
use engine::types::saga::{ProviderResult, Task, TaskStep};

use super::alarm::AlarmCause;
use super::progress::{FetchState, StepRefusal, TaskProgress};
use super::{intent, refund, sanitize};
use crate::client::{CallOutcome, Endpoint, Object, Retry};

/// Context for handling one call outcome. Does no I/O; it updates the task's progress and collects alarms.
#[derive(Debug)]
pub(super) struct OutcomeHandler<'a> {
    pub(super) task: &'a Task,
    pub(super) progress: &'a mut TaskProgress,
    pub(super) now: LogTime,
    pub(super) alarms: Vec<AlarmCause>,
}

impl OutcomeHandler<'_> {
    /// Decides what to do after a call to `endpoint`.
    pub(super) fn handle(&mut self, endpoint: Endpoint, outcome: CallOutcome) -> Decision {
        let fetched = is_fetch(endpoint);
        match outcome {
            CallOutcome::Retry(retry) => self.retry(&retry),
            CallOutcome::KeyExhausted { status } => self.on_key_exhausted(fetched, status),
            CallOutcome::Success(object) => self.on_success(fetched, object),
            CallOutcome::Refused(refused) if fetched => self.on_fetch_refused(refused.error.code_or_kind()),
            CallOutcome::Declined(decline) if fetched => self.on_fetch_refused(&decline.code),
            CallOutcome::Refused(refused) => {
                if self.is_refund_step() {
                    refund::on_refused(self, refused.error.code_or_kind())
                } else {
                    intent::on_refused(self, refused.error.code_or_kind())
                }
            }
            CallOutcome::Declined(decline) => {
                if self.is_refund_step() {
                    refund::on_refused(self, &decline.code)
                } else {
                    intent::on_declined(self, &decline.code, decline.intent.as_deref())
                }
            }
        }
    }

    fn on_success(&mut self, fetched: bool, object: Object) -> Decision {
        match object {
            Object::Intent(intent) if self.is_refund_step() => refund::on_intent(self, &intent),
            Object::Intent(intent) => intent::on_intent(self, fetched, &intent),
            Object::Refund(refund) => refund::on_refund(self, &refund),
            Object::Refunds(page) => refund::on_refund_page(self, page),
            Object::Intents(_) => self.invalid_response("unexpected list of intents"),
        }
    }

    fn retry(&mut self, retry: &Retry) -> Decision {
        if retry.reason.needs_operator() {
            self.alarms.push(AlarmCause::Misconfigured(retry.reason.name()));
        }
        self.progress.invalidate_fetch();
        Decision::Retry(retry.after)
    }

    /// Handles an unusable idempotency key: fetches the object to see whether the write took effect, then
    /// moves on to the next key.
    fn on_key_exhausted(&mut self, fetched: bool, status: u16) -> Decision {
        if status < 500 {
            self.alarms.push(AlarmCause::Refused("idempotency_error".to_owned()));
        }
        if fetched {
            return Decision::Retry(None);
        }
        self.progress.exhausted_keys = self.progress.exhausted_keys.saturating_add(1);
        self.progress.require_fetch();
        if matches!(self.task.step, TaskStep::Create { .. }) {
            return Decision::Retry(None);
        }
        self.progress.must_back_off = true;
        Decision::Continue
    }

    /// Handles a refused read of a known object. The API key may be wrong, so this says nothing about the
    /// payment.
    fn on_fetch_refused(&mut self, code: &str) -> Decision {
        self.alarms.push(AlarmCause::Refused(code.to_owned()));
        self.progress.invalidate_fetch();
        Decision::Retry(None)
    }

    /// Raises an alarm for an invalid response and retries, starting with a fetch.
    pub(super) fn invalid_response(&mut self, detail: &'static str) -> Decision {
        self.alarms.push(AlarmCause::InvalidResponse(detail));
        self.progress.require_fetch();
        Decision::Retry(None)
    }

    /// Remembers a refusal and fetches the object to learn its actual state.
    pub(super) fn fetch_after_refusal(&mut self, code: &str, is_final: bool) -> Decision {
        self.progress.refusal = Some(StepRefusal { code: sanitize::decline_code(code), is_final });
        self.progress.require_fetch();
        Decision::Continue
    }

    /// Proceeds with the write after a fetch has shown that it is needed. Backs off first if the previous
    /// write failed.
    pub(super) fn proceed(&mut self) -> Decision {
        self.progress.fetch = FetchState::Fresh;
        self.progress.refusal = None;
        if std::mem::take(&mut self.progress.must_back_off) {
            Decision::Retry(None)
        } else {
            Decision::Continue
        }
    }

    fn is_refund_step(&self) -> bool {
        matches!(
            self.task.step,
            TaskStep::Compensate { .. } | TaskStep::Refund { .. } | TaskStep::Recheck { .. }
        )
    }
}

fn is_fetch(endpoint: Endpoint) -> bool {
    matches!(endpoint, Endpoint::GetIntent | Endpoint::GetRefund | Endpoint::ListRefunds)
}

/// A task's next action after a call.
#[derive(Debug, PartialEq)]
pub(super) enum Decision {
    /// Report these definite results, in order.
    Report(Vec<ProviderResult>),
    /// Run the next planned step immediately: a fetch, the next page, or the write.
    Continue,
    /// Retry with backoff, waiting at least this long.
    Retry(Option<Duration>),
    /// Poll later, because the object has not reached a final status.
    PollLater,
}
