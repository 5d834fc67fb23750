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
    count: NonZeroU32,
    per: Per,
    burst: NonZeroU32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Per {
    Second,
    Minute,
    Hour,
}

/// Error parsing a [`Rate`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a rate {takes}", takes = Rate::TAKES)]
pub struct NotARate;

impl Rate {
    /// Description of the format, for error messages.
    pub const TAKES: &'static str =
        "like \"10/s\", \"100/m\" or \"10/s burst 20\", each number from 1 to 1000000";
    const MOST: u32 = 1_000_000;

    /// Returns the burst size.
    pub fn burst(self) -> u32 {
        self.burst.get()
    }

    /// Returns the sustained rate as a count per duration.
    pub fn sustained(self) -> (u32, Duration) {
        (self.count.get(), self.per.duration())
    }

    /// Returns the time to refill one token.
    pub(super) fn period(self) -> Duration {
        self.per.duration() / self.count.get()
    }

    pub(super) fn quota(self) -> Quota {
        let quota = Quota::with_period(self.period()).expect("the period is at least one microsecond");
        quota.allow_burst(self.burst)
    }
}

impl Per {
    fn duration(self) -> Duration {
        Duration::from_secs(match self {
            Per::Second => 1,
            Per::Minute => 60,
            Per::Hour => 3_600,
        })
    }

    fn letter(self) -> &'static str {
        match self {
            Per::Second => "s",
            Per::Minute => "m",
            Per::Hour => "h",
        }
    }
}

impl FromStr for Rate {
    type Err = NotARate;

    fn from_str(text: &str) -> Result<Rate, NotARate> {
        let number = |text: &str| text.parse().ok().filter(|number: &NonZeroU32| number.get() <= Rate::MOST);
        let (rate, burst) = match text.split_once(" burst ") {
            Some((rate, burst)) => (rate, Some(number(burst).ok_or(NotARate)?)),
            None => (text, None),
        };
        let (count, per) = rate.split_once('/').ok_or(NotARate)?;
        let count = number(count).ok_or(NotARate)?;
        let per = [Per::Second, Per::Minute, Per::Hour].into_iter().find(|known| known.letter() == per);
        Ok(Rate { count, per: per.ok_or(NotARate)?, burst: burst.unwrap_or(count) })
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} burst {}", self.count, self.per.letter(), self.burst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_read_as_it_is_shown() {
        for (text, shown, period_ms) in [
            ("10/s burst 20", "10/s burst 20", 100),
            ("100/m", "100/m burst 100", 600),
            ("1/h", "1/h burst 1", 3_600_000),
        ] {
            let rate: Rate = text.parse().expect("a rate");
            assert_eq!((rate.to_string().as_str(), rate.period()), (shown, Duration::from_millis(period_ms)));
            assert_eq!(shown.parse(), Ok(rate));
        }
    }

    #[test]
    fn what_is_no_rate_is_not_taken() {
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
            assert_eq!(text.parse::<Rate>(), Err(NotARate), "{text}");
        }
    }
}
