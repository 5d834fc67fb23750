//! Attempt counters by outcome. Most attempts are refused, so refusal counters are indexed by code instead of
//! looked up by label.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use crate::problem::Code;

/// The `outcome` label.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct OutcomeLabel {
    pub(super) outcome: &'static str,
}

/// One counter per attempt outcome.
#[derive(Clone, Debug)]
pub(super) struct OutcomeCounters {
    pub(super) granted: Counter,
    pub(super) replayed: Counter,
    refused: [Counter; Code::ALL.len()],
}

impl OutcomeCounters {
    /// Creates all series of `family` up front, because `rate()` needs an initial sample.
    pub(super) fn new(family: &Family<OutcomeLabel, Counter>) -> OutcomeCounters {
        let counter = |outcome| family.get_or_create_owned(&OutcomeLabel { outcome });
        let refused =
            |code: Code| if code.is_request_error() { counter(code.as_str()) } else { Counter::default() };
        OutcomeCounters {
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
        let outcomes = OutcomeCounters::new(&family);
        for code in Code::ALL.into_iter().filter(|code| code.is_request_error()) {
            outcomes.refused(code).inc();
            assert_eq!(family.get_or_create(&OutcomeLabel { outcome: code.as_str() }).get(), 1, "{code:?}");
        }
    }
}
