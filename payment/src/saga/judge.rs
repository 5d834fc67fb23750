//! Maps a call outcome to the task's next action.

use engine::LogTime;
use engine::vocabulary::saga::{Step, Task};

use super::alarm::Trouble;
use super::course::{Course, Look, Refusal};
use super::ruling::Ruling;
use super::{intent, refund, word};
use crate::client::{Endpoint, Object, Retry, Verdict};

/// Context for handling one call outcome. Does no I/O; it updates the task's progress and collects alarms.
#[derive(Debug)]
pub(super) struct Judge<'a> {
    pub(super) task: &'a Task,
    pub(super) course: &'a mut Course,
    pub(super) now: LogTime,
    pub(super) troubles: Vec<Trouble>,
}

impl Judge<'_> {
    /// Decides what to do after a call to `endpoint`.
    pub(super) fn rule(&mut self, endpoint: Endpoint, verdict: Verdict) -> Ruling {
        let looked = is_look(endpoint);
        match verdict {
            Verdict::Retry(retry) => self.retry(&retry),
            Verdict::Spent { status } => self.spent(looked, status),
            Verdict::Done(object) => self.done(looked, object),
            Verdict::Refused(refused) if looked => self.lost(refused.failure.word()),
            Verdict::Declined(decline) if looked => self.lost(&decline.code),
            Verdict::Refused(refused) => {
                if self.is_about_money_back() {
                    refund::refused(self, refused.failure.word())
                } else {
                    intent::refused(self, refused.failure.word())
                }
            }
            Verdict::Declined(decline) => {
                if self.is_about_money_back() {
                    refund::refused(self, &decline.code)
                } else {
                    intent::declined(self, &decline.code, decline.intent.as_deref())
                }
            }
        }
    }

    fn done(&mut self, looked: bool, object: Object) -> Ruling {
        match object {
            Object::Intent(intent) if self.is_about_money_back() => refund::taken(self, &intent),
            Object::Intent(intent) => intent::done(self, looked, &intent),
            Object::Refund(refund) => refund::done(self, &refund),
            Object::Refunds(page) => refund::listed(self, page),
            Object::Intents(_) => self.unusable("unexpected list of intents"),
        }
    }

    fn retry(&mut self, retry: &Retry) -> Ruling {
        if retry.reason.needs_an_operator() {
            self.troubles.push(Trouble::NotCallable(retry.reason.name()));
        }
        self.course.forget_look();
        Ruling::Again(retry.after)
    }

    /// Handles an unusable idempotency key: fetches the object to see whether the write took effect, then
    /// moves on to the next key.
    fn spent(&mut self, looked: bool, status: u16) -> Ruling {
        if status < 500 {
            self.troubles.push(Trouble::Refused("idempotency_error".to_owned()));
        }
        if looked {
            return Ruling::Again(None);
        }
        self.course.spent = self.course.spent.saturating_add(1);
        self.course.look_first();
        if matches!(self.task.step, Step::Create { .. }) {
            return Ruling::Again(None);
        }
        self.course.wait = true;
        Ruling::GoOn
    }

    /// Handles a refused read of a known object. The API key may be wrong, so this says nothing about the
    /// payment.
    fn lost(&mut self, word: &str) -> Ruling {
        self.troubles.push(Trouble::Refused(word.to_owned()));
        self.course.forget_look();
        Ruling::Again(None)
    }

    /// Raises an alarm for an invalid response and retries, starting with a fetch.
    pub(super) fn unusable(&mut self, what: &'static str) -> Ruling {
        self.troubles.push(Trouble::Unusable(what));
        self.course.look_first();
        Ruling::Again(None)
    }

    /// Remembers a refusal and fetches the object to learn its actual state.
    pub(super) fn look_why(&mut self, word: &str, is_final: bool) -> Ruling {
        self.course.refusal = Some(Refusal { code: word::code(word), is_final });
        self.course.look_first();
        Ruling::GoOn
    }

    /// Proceeds with the write after a fetch has shown that it is needed. Backs off first if the previous
    /// write failed.
    pub(super) fn act(&mut self) -> Ruling {
        self.course.look = Look::Done;
        self.course.refusal = None;
        if std::mem::take(&mut self.course.wait) { Ruling::Again(None) } else { Ruling::GoOn }
    }

    fn is_about_money_back(&self) -> bool {
        matches!(self.task.step, Step::Compensate { .. } | Step::Refund { .. } | Step::Recheck { .. })
    }
}

fn is_look(endpoint: Endpoint) -> bool {
    matches!(endpoint, Endpoint::GetIntent | Endpoint::GetRefund | Endpoint::ListRefunds)
}
