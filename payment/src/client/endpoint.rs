//! The payment provider's API endpoints. Rate limits, timeouts and metrics are per endpoint.

use std::time::Duration;

use http::Method;

use crate::config::Timeouts;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Endpoint {
    /// `POST /v1/payment_intents`
    CreateIntent,
    /// `POST /v1/payment_intents/{id}/confirm`
    ConfirmIntent,
    /// `POST /v1/payment_intents/{id}/capture`
    CaptureIntent,
    /// `POST /v1/payment_intents/{id}/cancel`
    CancelIntent,
    /// `GET /v1/payment_intents/{id}`
    GetIntent,
    /// `GET /v1/payment_intents`
    ListIntents,
    /// `POST /v1/refunds`
    CreateRefund,
    /// `GET /v1/refunds/{id}`
    GetRefund,
    /// `GET /v1/refunds`
    ListRefunds,
    /// `GET /v1/disputes`
    ListDisputes,
    /// `GET /v1/events`
    ListEvents,
    /// `GET /v1/radar/early_fraud_warnings`
    ListEarlyFraudWarnings,
}

impl Endpoint {
    pub const COUNT: usize = 12;

    /// All endpoints, in declaration order.
    pub const ALL: [Endpoint; Endpoint::COUNT] = [
        Endpoint::CreateIntent,
        Endpoint::ConfirmIntent,
        Endpoint::CaptureIntent,
        Endpoint::CancelIntent,
        Endpoint::GetIntent,
        Endpoint::ListIntents,
        Endpoint::CreateRefund,
        Endpoint::GetRefund,
        Endpoint::ListRefunds,
        Endpoint::ListDisputes,
        Endpoint::ListEvents,
        Endpoint::ListEarlyFraudWarnings,
    ];

    /// Returns the name used in metrics and logs.
    pub fn name(self) -> &'static str {
        match self {
            Endpoint::CreateIntent => "create_intent",
            Endpoint::ConfirmIntent => "confirm_intent",
            Endpoint::CaptureIntent => "capture_intent",
            Endpoint::CancelIntent => "cancel_intent",
            Endpoint::GetIntent => "get_intent",
            Endpoint::ListIntents => "list_intents",
            Endpoint::CreateRefund => "create_refund",
            Endpoint::GetRefund => "get_refund",
            Endpoint::ListRefunds => "list_refunds",
            Endpoint::ListDisputes => "list_disputes",
            Endpoint::ListEvents => "list_events",
            Endpoint::ListEarlyFraudWarnings => "list_early_fraud_warnings",
        }
    }

    /// Returns the position in [`Endpoint::ALL`].
    pub(crate) fn index(self) -> usize {
        self as usize
    }

    pub(crate) fn is_read(self) -> bool {
        self.is_list() || matches!(self, Endpoint::GetIntent | Endpoint::GetRefund)
    }

    fn is_list(self) -> bool {
        matches!(
            self,
            Endpoint::ListIntents
                | Endpoint::ListRefunds
                | Endpoint::ListDisputes
                | Endpoint::ListEvents
                | Endpoint::ListEarlyFraudWarnings
        )
    }

    pub(super) fn method(self) -> Method {
        if self.is_read() { Method::GET } else { Method::POST }
    }

    pub(super) fn timeout(self, timeouts: &Timeouts) -> Duration {
        match self {
            Endpoint::CreateIntent => timeouts.create_intent,
            Endpoint::ConfirmIntent => timeouts.confirm_intent,
            Endpoint::CaptureIntent | Endpoint::CancelIntent | Endpoint::CreateRefund => timeouts.settlement,
            _ => timeouts.read,
        }
    }

    /// Returns the maximum response size in bytes. A list page holds up to 100 objects.
    pub(super) fn response_bytes_max(self) -> usize {
        if self.is_list() { 4 << 20 } else { 256 << 10 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_matches_position_in_all() {
        for (index, endpoint) in Endpoint::ALL.into_iter().enumerate() {
            assert_eq!(endpoint.index(), index);
        }
    }
}
