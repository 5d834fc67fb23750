//! Checks that payments meet their deadlines. An order must be created by its payment deadline, plus a short
//! grace period. A payment that the buyer abandons must end on time.
//!
//! Test and cluster timestamps are comparable because all processes share one machine.

use std::time::{Duration, SystemTime};

use super::recovery::RECOVERY_TIME_MAX;
use crate::environment::time_limit;

/// Allowed delay before a test sees a change: a shard's recovery time after a fault, plus one second.
const VISIBILITY_DELAY_MAX: Duration = RECOVERY_TIME_MAX.saturating_add(Duration::from_secs(1));

/// Time allowed for a payment, from its first request.
const PAYMENT_WINDOW: Duration = Duration::from_secs(120);
/// Grace period after the payment deadline. The server reads the payment intent one last time in this period,
/// and still creates the order if the payment is authorized.
const FINAL_CHECK_GRACE: Duration = Duration::from_secs(30);

/// Deadlines and observed timestamps of one payment.
#[derive(Clone, Debug)]
pub struct PaymentTiming {
    pub reservation: String,
    /// The deadline for authorizing the payment.
    pub pay_by: SystemTime,
    /// The deadline for returning the reserved units to stock.
    pub release_by: SystemTime,
    /// Creation time of the latest payment intent, in whole seconds.
    pub intent_created_at: Option<SystemTime>,
    /// Creation time of the order.
    pub ordered_at: Option<SystemTime>,
    /// When the test last polled the reservation and found that the payment could still be authorized.
    pub last_payable_at: Option<SystemTime>,
    /// When the test last polled the reservation and found the status `paying`.
    pub last_paying_at: Option<SystemTime>,
}

/// Reports payments that missed a deadline, or whose deadline exceeds the payment window.
pub fn violations(timings: &[PaymentTiming]) -> Vec<String> {
    let visibility_delay = time_limit(VISIBILITY_DELAY_MAX);
    let mut violations = Vec::new();
    for timing in timings {
        let is_after = |time: Option<SystemTime>, deadline: SystemTime| time.is_some_and(|at| at > deadline);
        if timing.intent_created_at.is_some_and(|intent_created_at| {
            timing.pay_by > intent_created_at + PAYMENT_WINDOW + Duration::from_secs(1)
        }) {
            violations
                .push(format!("deadlines (I6): payment deadline exceeds the payment window: {timing:?}"));
        }
        if is_after(timing.ordered_at, timing.pay_by + FINAL_CHECK_GRACE) {
            violations.push(format!("deadlines (I6): order created after the payment deadline: {timing:?}"));
        }
        if is_after(timing.last_payable_at, timing.pay_by + FINAL_CHECK_GRACE + visibility_delay) {
            violations.push(format!("deadlines (I6): still payable after the payment deadline: {timing:?}"));
        }
        if is_after(timing.last_paying_at, timing.release_by + visibility_delay) {
            violations.push(format!("deadlines (I6): still paying after the release deadline: {timing:?}"));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_missed_payment_deadline() {
        let at = |seconds: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let delay = time_limit(VISIBILITY_DELAY_MAX).as_secs();
        let valid = PaymentTiming {
            reservation: "r".to_owned(),
            pay_by: at(130),
            release_by: at(200),
            intent_created_at: Some(at(10)),
            ordered_at: Some(at(160)),
            last_payable_at: Some(at(160 + delay)),
            last_paying_at: Some(at(200 + delay)),
        };
        let count = |timing: PaymentTiming| violations(&[timing]).len();
        assert_eq!(count(valid.clone()), 0);
        let unobserved = PaymentTiming {
            intent_created_at: None,
            ordered_at: None,
            last_payable_at: None,
            last_paying_at: None,
            ..valid.clone()
        };
        assert_eq!(count(unobserved), 0);
        assert_eq!(count(PaymentTiming { intent_created_at: Some(at(8)), ..valid.clone() }), 1);
        assert_eq!(count(PaymentTiming { ordered_at: Some(at(161)), ..valid.clone() }), 1);
        assert_eq!(count(PaymentTiming { last_payable_at: Some(at(161 + delay)), ..valid.clone() }), 1);
        assert_eq!(count(PaymentTiming { last_paying_at: Some(at(201 + delay)), ..valid }), 1);
    }
}
