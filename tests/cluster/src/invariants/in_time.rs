//! I6 for payments: every order was authorized before its deadline, and abandoned payments end on time.
//!
//! Test and cluster timestamps are comparable because all processes share one machine.

use std::time::{Duration, SystemTime};

use super::back::BACK_WITHIN;

/// Allowed delay before a change is visible: the maximum recovery time plus one second.
const SEEN_AFTER: Duration = BACK_WITHIN.saturating_add(Duration::from_secs(1));

/// Time allowed for a payment, from its first request.
const WINDOW: Duration = Duration::from_secs(120);

/// Deadlines and observed timestamps of one payment.
#[derive(Clone, Debug)]
pub struct Course {
    pub reservation: String,
    /// Authorization deadline. `release_by` is the deadline for releasing the units.
    pub pay_by: SystemTime,
    pub release_by: SystemTime,
    /// Creation time of the latest payment intent, in whole seconds.
    pub heard: Option<SystemTime>,
    /// Creation time of the order.
    pub ordered: Option<SystemTime>,
    /// Start of the last poll that found the payment authorizable. `last_paying` is the same for the `paying`
    /// status.
    pub last_payable: Option<SystemTime>,
    pub last_paying: Option<SystemTime>,
}

/// Reports payments that missed a deadline or were given too long.
pub fn violations(courses: &[Course]) -> Vec<String> {
    let mut wrong = Vec::new();
    for course in courses {
        let is_after = |what: Option<SystemTime>, end: SystemTime| what.is_some_and(|at| at > end);
        if course.heard.is_some_and(|heard| course.pay_by > heard + WINDOW + Duration::from_secs(1)) {
            wrong.push(format!("I6: payment deadline exceeds the payment window: {course:?}"));
        }
        if is_after(course.ordered, course.pay_by) {
            wrong.push(format!("I6: order created after the payment deadline: {course:?}"));
        }
        if is_after(course.last_payable, course.pay_by + SEEN_AFTER) {
            wrong.push(format!("I6: still payable after the payment deadline: {course:?}"));
        }
        if is_after(course.last_paying, course.release_by + SEEN_AFTER) {
            wrong.push(format!("I6: still paying after the release deadline: {course:?}"));
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payment_past_its_time_is_found() {
        let at = |seconds: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let fine = Course {
            reservation: "r".to_owned(),
            pay_by: at(130),
            release_by: at(200),
            heard: Some(at(10)),
            ordered: Some(at(130)),
            last_payable: Some(at(136)),
            last_paying: Some(at(206)),
        };
        let count = |course: Course| violations(&[course]).len();
        assert_eq!(count(fine.clone()), 0);
        let nothing =
            Course { heard: None, ordered: None, last_payable: None, last_paying: None, ..fine.clone() };
        assert_eq!(count(nothing), 0);
        assert_eq!(count(Course { heard: Some(at(8)), ..fine.clone() }), 1);
        assert_eq!(count(Course { ordered: Some(at(131)), ..fine.clone() }), 1);
        assert_eq!(count(Course { last_payable: Some(at(137)), ..fine.clone() }), 1);
        assert_eq!(count(Course { last_paying: Some(at(207)), ..fine }), 1);
    }
}
