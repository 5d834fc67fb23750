//! The tokenizer for script lines.

use std::str::FromStr;

use engine::{AdjustmentId, LogDuration, LogTime, Money, OrderId, RefundId, ReservationId};

use super::{clock, names};

/// The options that can follow any command.
#[derive(Default)]
pub(crate) struct Options {
    pub(crate) principal: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) not_after: Option<LogTime>,
    pub(crate) rules: Option<u16>,
}

/// A cursor over the words of one step. A quoted word may contain spaces.
pub(crate) struct Words<'a> {
    step: &'a str,
    rest: &'a str,
    pub(crate) options: Options,
}

impl<'a> Words<'a> {
    pub(crate) fn new(step: &'a str) -> Words<'a> {
        Words { step, rest: step.trim(), options: Options::default() }
    }

    pub(crate) fn next(&mut self) -> Option<&'a str> {
        let rest = self.rest.trim_start();
        let (word, rest) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or_else(|| self.fail("a closing quote")),
            None => rest.split_once(' ').unwrap_or((rest, "")),
        };
        self.rest = rest;
        (!word.is_empty()).then_some(word)
    }

    /// Converts the next word with `read`. Panics if the word is missing or invalid.
    pub(crate) fn read<T>(&mut self, expected: &str, read: impl FnOnce(&str) -> Option<T>) -> T {
        let word = self.next().unwrap_or_else(|| self.fail(expected));
        read(word).unwrap_or_else(|| self.fail(expected))
    }

    pub(crate) fn parse<T: FromStr>(&mut self, expected: &str) -> T {
        self.read(expected, |word| word.parse().ok())
    }

    pub(crate) fn time(&mut self) -> LogTime {
        self.read("a time like 12:00:00", clock::parse_time)
    }

    pub(crate) fn duration(&mut self) -> LogDuration {
        self.read("a duration like 10m", clock::parse_duration)
    }

    /// Parses an amount such as `99.00`, followed by a currency.
    pub(crate) fn money(&mut self) -> Money {
        Money { amount: self.amount(), currency: self.parse("a currency") }
    }

    pub(crate) fn amount(&mut self) -> u64 {
        self.read("an amount like 99.00", |word| {
            let (whole, cents) = word.split_once('.').unwrap_or((word, "00"));
            Some(whole.parse::<u64>().ok()? * 100 + cents.parse::<u64>().ok()?)
        })
    }

    pub(crate) fn reservation(&mut self) -> ReservationId {
        self.read("a name like r1", names::reservation)
    }

    pub(crate) fn order(&mut self) -> OrderId {
        self.read("a name like o1", names::order)
    }

    pub(crate) fn refund(&mut self) -> RefundId {
        self.read("a name like f1", names::refund)
    }

    pub(crate) fn adjustment(&mut self) -> AdjustmentId {
        self.read("a name like a1", names::adjustment)
    }

    /// Parses the option that starts with `word` into [`Words::options`].
    pub(crate) fn option(&mut self, word: &str) {
        match word {
            "key" => self.options.key = Some(self.parse("a key")),
            "until" => self.options.not_after = Some(self.time()),
            "rules" => self.options.rules = Some(self.parse("a version")),
            _ => self.fail(&format!("a known option instead of '{word}'")),
        }
    }

    /// Panics with a syntax error.
    pub(crate) fn fail(&self, expected: &str) -> ! {
        panic!("invalid step '{}': expected {expected} at '{}'", self.step, self.rest)
    }
}
