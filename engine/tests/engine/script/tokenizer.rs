//! Splits one line of a golden test script into words, and parses the words into engine types.

use std::str::FromStr;

use engine::operator::Activity;
use engine::{AdjustmentId, DurationMillis, Money, OrderId, RefundId, ReservationId, UnixMillis};

use super::{after_sale, clock, id_names};

/// The options that can follow any command.
#[derive(Default)]
pub(crate) struct CommandOptions {
    pub(crate) principal: Option<String>,
    pub(crate) idempotency_key: Option<String>,
    pub(crate) deadline: Option<UnixMillis>,
    pub(crate) state_machine_version: Option<u16>,
    pub(crate) activity: Option<Activity>,
}

/// A cursor over the words of one script line. A quoted word may contain spaces.
pub(crate) struct Tokenizer<'a> {
    script_line: &'a str,
    rest: &'a str,
    pub(crate) options: CommandOptions,
}

impl<'a> Tokenizer<'a> {
    pub(crate) fn new(script_line: &'a str) -> Tokenizer<'a> {
        Tokenizer { script_line, rest: script_line.trim(), options: CommandOptions::default() }
    }

    pub(crate) fn next_word(&mut self) -> Option<&'a str> {
        let rest = self.rest.trim_start();
        let (word, rest) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or_else(|| self.panic_expected("a closing quote")),
            None => rest.split_once(' ').unwrap_or((rest, "")),
        };
        self.rest = rest;
        (!word.is_empty()).then_some(word)
    }

    /// Converts the next word with `read`. If the word is missing or invalid, panics with a message that says
    /// what was `expected`.
    pub(crate) fn parse_with<T>(&mut self, expected: &str, read: impl FnOnce(&str) -> Option<T>) -> T {
        let word = self.next_word().unwrap_or_else(|| self.panic_expected(expected));
        read(word).unwrap_or_else(|| self.panic_expected(expected))
    }

    pub(crate) fn parse<T: FromStr>(&mut self, expected: &str) -> T {
        self.parse_with(expected, |word| word.parse().ok())
    }

    pub(crate) fn parse_time(&mut self) -> UnixMillis {
        self.parse_with("a time like 12:00:00", clock::parse_time)
    }

    pub(crate) fn parse_duration(&mut self) -> DurationMillis {
        self.parse_with("a duration like 10m", clock::parse_duration)
    }

    /// Parses an amount such as `99.00`, followed by a currency.
    pub(crate) fn parse_money(&mut self) -> Money {
        Money { amount: self.parse_amount(), currency: self.parse("a currency") }
    }

    pub(crate) fn parse_amount(&mut self) -> u64 {
        self.parse_with("an amount like 99.00", |word| {
            let (major_units, cents) = word.split_once('.').unwrap_or((word, "00"));
            Some(major_units.parse::<u64>().ok()? * 100 + cents.parse::<u64>().ok()?)
        })
    }

    pub(crate) fn parse_reservation_id(&mut self) -> ReservationId {
        self.parse_with("a name like r1", id_names::parse_reservation_id)
    }

    pub(crate) fn parse_order_id(&mut self) -> OrderId {
        self.parse_with("a name like o1", id_names::parse_order_id)
    }

    pub(crate) fn parse_refund_id(&mut self) -> RefundId {
        self.parse_with("a name like f1", id_names::parse_refund_id)
    }

    pub(crate) fn parse_adjustment_id(&mut self) -> AdjustmentId {
        self.parse_with("a name like a1", id_names::parse_adjustment_id)
    }

    /// Parses the option that starts with `word` into [`Tokenizer::options`].
    pub(crate) fn parse_option(&mut self, word: &str) {
        match word {
            "key" => self.options.idempotency_key = Some(self.parse("a key")),
            "recorded" => self.options.activity = Some(after_sale::parse_activity(self)),
            "until" => self.options.deadline = Some(self.parse_time()),
            "rules" => self.options.state_machine_version = Some(self.parse("a version")),
            _ => self.panic_expected(&format!("a known option instead of '{word}'")),
        }
    }

    /// Panics with a syntax error.
    pub(crate) fn panic_expected(&self, expected: &str) -> ! {
        panic!("invalid step '{}': expected {expected} at '{}'", self.script_line, self.rest)
    }
}
