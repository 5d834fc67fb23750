//! JWT claims.

use std::time::Duration;

use engine::{BuyerId, LogTime};
use serde::Deserialize;
use serde_json::Value;

use super::refusal::Refusal;

/// Raw claims, before type checking.
#[derive(Deserialize)]
pub(super) struct Claims {
    #[serde(default)]
    sub: Value,
    #[serde(default)]
    exp: Value,
    #[serde(default)]
    nbf: Value,
}

/// Subject and validity period of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Proof {
    pub(super) buyer: BuyerId,
    /// `nbf`, or the Unix epoch if the claim is absent.
    from: LogTime,
    until: LogTime,
}

impl Claims {
    pub(super) fn read(&self) -> Result<Proof, Refusal> {
        let claim = |name: &str| Refusal::Claim(name.to_owned());
        let buyer = self.sub.as_str().ok_or_else(|| claim("sub"))?;
        let from = match &self.nbf {
            Value::Null => LogTime(0),
            nbf => date(nbf).ok_or_else(|| claim("nbf"))?,
        };
        Ok(Proof {
            buyer: BuyerId::new(buyer).map_err(|_| Refusal::Subject)?,
            from,
            until: date(&self.exp).ok_or_else(|| claim("exp"))?,
        })
    }
}

impl Proof {
    /// Returns the buyer if the token is valid at `now`, allowing `leeway` of clock skew.
    pub(super) fn at(self, now: LogTime, leeway: Duration) -> Result<BuyerId, Refusal> {
        let leeway = u64::try_from(leeway.as_millis()).unwrap_or(u64::MAX);
        if now.0 >= self.until.0.saturating_add(leeway) {
            return Err(Refusal::Ended(self.until));
        }
        if now.0.saturating_add(leeway) < self.from.0 {
            return Err(Refusal::NotBegun(self.from));
        }
        Ok(self.buyer)
    }
}

/// Parses a `NumericDate` (RFC 7519, section 2): seconds since the Unix epoch, possibly fractional.
fn date(value: &Value) -> Option<LogTime> {
    let seconds = value.as_f64().filter(|seconds| *seconds >= 0.0)?;
    // The cast saturates at `u64::MAX`, which effectively means never.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    Some(LogTime((seconds * 1_000.0) as u64))
}
