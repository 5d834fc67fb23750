//! Precomputed `RateLimit-Policy` and `RateLimit` headers (draft-ietf-httpapi-ratelimit-headers-12).

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use super::rate::Rate;

const RATELIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");
const RATELIMIT: HeaderName = HeaderName::from_static("ratelimit");

/// Maximum number of steps between an empty and a full quota. Each step has a precomputed `RateLimit` header.
/// If the burst size exceeds this number, the reported remaining quota is rounded down to a step.
const QUOTA_STEPS_MAX: u32 = 256;

/// A rate limit as advertised to clients.
#[derive(Debug)]
pub(crate) struct RateLimitPolicy {
    name: &'static str,
    burst: u32,
    token_refill_secs: u64,
    policy_header_value: HeaderValue,
    /// Precomputed `RateLimit` header values, from an empty quota to a full one.
    remaining_quota_header_values: Box<[HeaderValue]>,
}

impl RateLimitPolicy {
    pub(super) fn new(name: &'static str, rate: Rate) -> RateLimitPolicy {
        let burst = rate.burst();
        let step_count = burst.min(QUOTA_STEPS_MAX);
        let token_refill_secs = ceil_secs(rate.token_refill_period());
        let burst_refill_secs = ceil_secs(rate.token_refill_period() * burst);
        let values = (0..=step_count).map(|step| {
            let remaining = u64::from(step) * u64::from(burst) / u64::from(step_count);
            header_value(&format!("\"{name}\";a={remaining};w={token_refill_secs}"))
        });
        let policy_header_value = header_value(&format!("\"{name}\";q={burst};w={burst_refill_secs}"));
        RateLimitPolicy {
            name,
            burst,
            token_refill_secs,
            policy_header_value,
            remaining_quota_header_values: values.collect(),
        }
    }

    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    /// Appends headers that report `remaining` available requests.
    pub(super) fn append_remaining(&self, headers: &mut HeaderMap, remaining: u32) {
        let step_count = self.remaining_quota_header_values.len() - 1;
        let step = remaining.min(self.burst) as usize * step_count / self.burst as usize;
        headers.append(RATELIMIT_POLICY, self.policy_header_value.clone());
        headers.append(RATELIMIT, self.remaining_quota_header_values[step].clone());
    }

    /// Appends headers that report an exhausted quota for `wait_secs`.
    pub(crate) fn append_exhausted(&self, headers: &mut HeaderMap, wait_secs: u64) {
        if wait_secs == self.token_refill_secs {
            return self.append_remaining(headers, 0);
        }
        headers.append(RATELIMIT_POLICY, self.policy_header_value.clone());
        headers.append(RATELIMIT, header_value(&format!("\"{}\";a=0;w={wait_secs}", self.name)));
    }
}

fn header_value(text: &str) -> HeaderValue {
    HeaderValue::from_str(text).expect("names and numbers are visible ASCII")
}

/// Rounds up to whole seconds, with a minimum of one: the headers have no finer resolution.
pub(super) fn ceil_secs(time: std::time::Duration) -> u64 {
    (time.as_secs() + u64::from(time.subsec_nanos() > 0)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render_headers(rate: &str, append: impl Fn(&RateLimitPolicy, &mut HeaderMap)) -> [String; 2] {
        let (policy, mut headers) =
            (RateLimitPolicy::new("ip", rate.parse().expect("a rate")), HeaderMap::new());
        append(&policy, &mut headers);
        [RATELIMIT_POLICY, RATELIMIT].map(|name| headers[name].to_str().expect("text").to_owned())
    }

    #[test]
    fn headers_report_burst_as_quota_and_refill_time_as_window() {
        let with_remaining = |rate, remaining| {
            render_headers(rate, |policy, headers| policy.append_remaining(headers, remaining))
        };
        assert_eq!(with_remaining("10/s burst 20", 19), ["\"ip\";q=20;w=2", "\"ip\";a=19;w=1"]);
        assert_eq!(with_remaining("2/m burst 3", 3), ["\"ip\";q=3;w=90", "\"ip\";a=3;w=30"]);
        assert_eq!(with_remaining("10000/s", 9_999), ["\"ip\";q=10000;w=1", "\"ip\";a=9960;w=1"]);
    }

    #[test]
    fn exhausted_quota_reports_wait() {
        let exhausted =
            |rate, secs| render_headers(rate, |policy, headers| policy.append_exhausted(headers, secs));
        assert_eq!(exhausted("10/s burst 20", 1)[1], "\"ip\";a=0;w=1");
        assert_eq!(exhausted("2/m burst 3", 7)[1], "\"ip\";a=0;w=7");
    }
}
