//! Rate limit values and their text format.

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;
use std::time::Duration;

use governor::Quota;

/// Token bucket rate and burst size, written like `10/s burst 20`. The unit is `s`, `m` or `h`. The burst
/// defaults to the count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    tokens_per_unit: NonZeroU32,
    unit: TimeUnit,
    burst: NonZeroU32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TimeUnit {
    Second,
    Minute,
    Hour,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a rate {takes}", takes = Rate::FORMAT)]
pub struct ParseRateError;

impl Rate {
    /// Description of the format, for error messages.
    pub const FORMAT: &'static str =
        "like \"10/s\", \"100/m\" or \"10/s burst 20\", each number from 1 to 1000000";
    const COUNT_MAX: u32 = 1_000_000;

    pub fn burst(self) -> u32 {
        self.burst.get()
    }

    /// Multiplies the rate and the burst size.
    pub(super) fn scaled_by(self, factor: u32) -> Rate {
        let scale = |number: NonZeroU32| {
            NonZeroU32::new(number.get().saturating_mul(factor).min(Rate::COUNT_MAX)).unwrap_or(number)
        };
        Rate { tokens_per_unit: scale(self.tokens_per_unit), unit: self.unit, burst: scale(self.burst) }
    }

    /// Returns the time to refill one token.
    pub fn token_refill_period(self) -> Duration {
        self.unit.duration() / self.tokens_per_unit.get()
    }

    pub(super) fn quota(self) -> Quota {
        let quota =
            Quota::with_period(self.token_refill_period()).expect("the period is at least one microsecond");
        quota.allow_burst(self.burst)
    }
}

impl TimeUnit {
    fn duration(self) -> Duration {
        Duration::from_secs(match self {
            TimeUnit::Second => 1,
            TimeUnit::Minute => 60,
            TimeUnit::Hour => 3_600,
        })
    }

    fn suffix(self) -> &'static str {
        match self {
            TimeUnit::Second => "s",
            TimeUnit::Minute => "m",
            TimeUnit::Hour => "h",
        }
    }
}

impl FromStr for Rate {
    type Err = ParseRateError;

    fn from_str(text: &str) -> Result<Rate, ParseRateError> {
        let parse_number =
            |text: &str| text.parse().ok().filter(|number: &NonZeroU32| number.get() <= Rate::COUNT_MAX);
        let (rate, burst) = match text.split_once(" burst ") {
            Some((rate, burst)) => (rate, Some(parse_number(burst).ok_or(ParseRateError)?)),
            None => (text, None),
        };
        let (count, unit) = rate.split_once('/').ok_or(ParseRateError)?;
        let tokens_per_unit = parse_number(count).ok_or(ParseRateError)?;
        let unit = [TimeUnit::Second, TimeUnit::Minute, TimeUnit::Hour]
            .into_iter()
            .find(|candidate| candidate.suffix() == unit);
        Ok(Rate {
            tokens_per_unit,
            unit: unit.ok_or(ParseRateError)?,
            burst: burst.unwrap_or(tokens_per_unit),
        })
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} burst {}", self.tokens_per_unit, self.unit.suffix(), self.burst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_and_display_round_trip() {
        for (text, displayed, period_ms) in [
            ("10/s burst 20", "10/s burst 20", 100),
            ("100/m", "100/m burst 100", 600),
            ("1/h", "1/h burst 1", 3_600_000),
        ] {
            let rate: Rate = text.parse().expect("a rate");
            assert_eq!(
                (rate.to_string().as_str(), rate.token_refill_period()),
                (displayed, Duration::from_millis(period_ms))
            );
            assert_eq!(displayed.parse(), Ok(rate));
        }
    }

    #[test]
    fn invalid_rate_is_rejected() {
        for text in [
            "",
            "10",
            "10/",
            "/s",
            "0/s",
            "10/s burst 0",
            "10/d",
            "-1/s",
            "1.5/s",
            "10/s burst",
            "1000001/s",
            "10 /s",
        ] {
            assert_eq!(text.parse::<Rate>(), Err(ParseRateError), "{text}");
        }
    }
}
