//! Precomputed `RateLimit-Policy` and `RateLimit` headers (draft-ietf-httpapi-ratelimit-headers-12).

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use super::rate::Rate;

const RATELIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");
const RATELIMIT: HeaderName = HeaderName::from_static("ratelimit");

/// Resolution of the reported remaining quota. With a larger burst, the value is rounded down.
const STEPS_MAX: u32 = 256;

/// A rate limit as advertised to clients.
#[derive(Debug)]
pub(crate) struct Policy {
    name: &'static str,
    burst: u32,
    /// Time to refill one token.
    window_secs: u64,
    policy: HeaderValue,
    /// `RateLimit` values, indexed by step.
    left: Box<[HeaderValue]>,
}

impl Policy {
    pub(super) fn new(name: &'static str, rate: Rate) -> Policy {
        let burst = rate.burst();
        let steps = burst.min(STEPS_MAX);
        let window_secs = whole_secs(rate.period());
        let full_secs = whole_secs(rate.period() * burst);
        let left = (0..=steps).map(|step| {
            let left = u64::from(step) * u64::from(burst) / u64::from(steps);
            value(&format!("\"{name}\";a={left};w={window_secs}"))
        });
        let policy = value(&format!("\"{name}\";q={burst};w={full_secs}"));
        Policy { name, burst, window_secs, policy, left: left.collect() }
    }

    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    /// Appends headers that report `remaining` available requests.
    pub(super) fn tell_left(&self, headers: &mut HeaderMap, left: u32) {
        let steps = self.left.len() - 1;
        let step = left.min(self.burst) as usize * steps / self.burst as usize;
        headers.append(RATELIMIT_POLICY, self.policy.clone());
        headers.append(RATELIMIT, self.left[step].clone());
    }

    /// Appends headers that report an exhausted quota for `wait_secs`.
    pub(crate) fn tell_exhausted(&self, headers: &mut HeaderMap, wait_secs: u64) {
        if wait_secs == self.window_secs {
            return self.tell_left(headers, 0);
        }
        headers.append(RATELIMIT_POLICY, self.policy.clone());
        headers.append(RATELIMIT, value(&format!("\"{}\";a=0;w={wait_secs}", self.name)));
    }
}

fn value(text: &str) -> HeaderValue {
    HeaderValue::from_str(text).expect("names and numbers are visible ASCII")
}

/// Rounds up to whole seconds, with a minimum of one: the headers have no finer resolution.
pub(super) fn whole_secs(time: std::time::Duration) -> u64 {
    (time.as_secs() + u64::from(time.subsec_nanos() > 0)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(rate: &str, tell: impl Fn(&Policy, &mut HeaderMap)) -> [String; 2] {
        let (policy, mut headers) = (Policy::new("ip", rate.parse().expect("a rate")), HeaderMap::new());
        tell(&policy, &mut headers);
        [RATELIMIT_POLICY, RATELIMIT].map(|name| headers[name].to_str().expect("text").to_owned())
    }

    #[test]
    fn a_burst_is_the_quota_of_the_time_that_fills_it() {
        let told_left = |rate, left| told(rate, |policy, headers| policy.tell_left(headers, left));
        assert_eq!(told_left("10/s burst 20", 19), ["\"ip\";q=20;w=2", "\"ip\";a=19;w=1"]);
        assert_eq!(told_left("2/m burst 3", 3), ["\"ip\";q=3;w=90", "\"ip\";a=3;w=30"]);
        assert_eq!(told_left("10000/s", 9_999), ["\"ip\";q=10000;w=1", "\"ip\";a=9960;w=1"]);
    }

    #[test]
    fn who_has_nothing_left_is_told_until_when() {
        let exhausted = |rate, secs| told(rate, |policy, headers| policy.tell_exhausted(headers, secs));
        assert_eq!(exhausted("10/s burst 20", 1)[1], "\"ip\";a=0;w=1");
        assert_eq!(exhausted("2/m burst 3", 7)[1], "\"ip\";a=0;w=7");
    }
}
