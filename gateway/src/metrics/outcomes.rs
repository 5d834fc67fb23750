//! Attempt counters by outcome. Most attempts are refused, so refusal counters are indexed by code instead of
//! looked up by label.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use crate::problem::Code;

/// The `outcome` label.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct Outcome {
    pub(super) outcome: &'static str,
}

/// One counter per attempt outcome.
#[derive(Clone, Debug)]
pub(super) struct Outcomes {
    pub(super) granted: Counter,
    pub(super) replayed: Counter,
    refused: [Counter; Code::ALL.len()],
}

impl Outcomes {
    /// Creates all series of `family` up front, because `rate()` needs an initial sample.
    pub(super) fn of(family: &Family<Outcome, Counter>) -> Outcomes {
        let counter = |outcome| family.get_or_create_owned(&Outcome { outcome });
        let refused =
            |code: Code| if code.is_of_request() { counter(code.as_str()) } else { Counter::default() };
        Outcomes {
            granted: counter("granted"),
            replayed: counter("replayed"),
            refused: Code::ALL.map(refused),
        }
    }

    pub(super) fn refused(&self, code: Code) -> &Counter {
        &self.refused[code as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_code_has_its_own_counter() {
        let family = Family::default();
        let outcomes = Outcomes::of(&family);
        for code in Code::ALL.into_iter().filter(|code| code.is_of_request()) {
            outcomes.refused(code).inc();
            assert_eq!(family.get_or_create(&Outcome { outcome: code.as_str() }).get(), 1, "{code:?}");
        }
    }
}
