//! Pays through the provider, trying one card after another.

use bytes::Bytes;
use engine::command::{Cancel, Pay};
use engine::saga::PaymentParams;
use engine::view::ReservationStatus;
use engine::{
    BuyerId, Command, CommandResult, IdempotencyScope, NextAction, OrderId, Query, ReservationId, ShardId,
    ShardResponse,
};
use http::Request;
use node::shard::request::ShardOp;
use payment::client::Transport;

use super::client::SimClient;
use crate::machine::ClientResult;
use crate::provider::SimProvider;

/// Test cards and the percentage of payment attempts that use each.
const CARDS: [(&str, u64); 6] = [
    ("pm_card_visa", 60),
    ("pm_card_visa_chargeDeclinedInsufficientFunds", 12),
    ("pm_card_authenticationRequired", 12),
    ("pm_card_threeDSecureRequiredChargeDeclined", 4),
    ("pm_card_refundFail", 6),
    ("pm_card_pendingRefund", 6),
];
const CARDS_MAX: u64 = 3;
/// Maximum number of polls for a payment's outcome.
const POLLS_MAX: u32 = 30;
/// Percentage of payments in which the buyer ignores an authentication challenge.
const ABANDON_PERCENT: u64 = 4;
/// Percentage of payments that the buyer tries to cancel while they are in progress.
const CANCEL_PERCENT: u64 = 6;
/// Maximum size of the provider's authentication response.
const RESPONSE_BYTES_MAX: usize = 1 << 16;

/// The payment flow of one buyer.
pub(super) struct Payer<'a> {
    pub(super) client: &'a SimClient,
    pub(super) provider: &'a SimProvider,
    pub(super) buyer: &'a BuyerId,
    pub(super) shard: ShardId,
}

impl Payer<'_> {
    pub(super) fn payment_params(&self) -> PaymentParams {
        let mut draw = self.client.rng.below(100);
        let card = CARDS.iter().find(|(_, share)| {
            let is_drawn = draw < *share;
            draw = draw.saturating_sub(*share);
            is_drawn
        });
        let (method, _) = card.expect("card percentages sum to 100");
        PaymentParams {
            account: self.provider.account_of(self.buyer),
            method: method.parse().expect("valid payment method"),
            return_url: Some("http://127.0.0.1:9/back".parse().expect("valid return URL")),
        }
    }

    /// Pays for a held reservation, retrying with another card after a decline.
    pub(super) async fn pay(&self, reservation: ReservationId) {
        for number in 1..=CARDS_MAX {
            self.client.pause(0, 1_500).await;
            let pay = Pay {
                reservation,
                buyer: Some(self.buyer.clone()),
                order: OrderId::new(self.shard, self.client.unix_millis(), self.client.rng.next_u64()),
                params: self.payment_params(),
            };
            let scope = IdempotencyScope {
                principal: self.buyer.to_string(),
                route: format!("POST /v1/reservations/{reservation}/payment"),
                key: format!("pay-{number}"),
            };
            let result = self.client.submit(self.shard, Command::Pay(Box::new(pay)), Some(scope)).await;
            if !matches!(result, Some(CommandResult::Done { .. })) || !self.await_decline(reservation).await {
                return;
            }
        }
    }

    /// Waits for the outcome of a started payment. Returns `true` if it was declined, so that the buyer may
    /// try another card.
    pub(super) async fn await_decline(&self, reservation: ReservationId) -> bool {
        let rng = &self.client.rng;
        let (mut is_done_authenticating, mut wants_cancel) =
            (rng.percent(ABANDON_PERCENT), rng.percent(CANCEL_PERCENT));
        for _ in 0..POLLS_MAX {
            self.client.pause(100, 900).await;
            if std::mem::take(&mut wants_cancel) {
                let cancel = Cancel { reservation, buyer: Some(self.buyer.clone()) };
                let op = ShardOp::Command(Command::Cancel(cancel), None);
                self.client.send(self.shard, &op).await;
            }
            let query = ShardOp::Query(Query::Reservation(reservation, Some(self.buyer.clone())));
            let result = self.client.send(self.shard, &query).await;
            let ClientResult::Definite(CommandResult::Done {
                response: ShardResponse::Reservation(view),
                ..
            }) = result
            else {
                continue;
            };
            match (view.status, view.order, view.payment) {
                (ReservationStatus::Paid, Some(order), _) => {
                    self.client.env.orders.borrow_mut().push(order);
                    return false;
                }
                (ReservationStatus::Held, ..) => return true,
                (ReservationStatus::Paying, _, Some(payment)) => {
                    if let Some(action) = payment.next_action.filter(|_| !is_done_authenticating) {
                        is_done_authenticating = self.authenticate(&action).await;
                    }
                }
                (ReservationStatus::Paying, ..) => {}
                _ => return false,
            }
        }
        false
    }

    /// Submits the authentication challenge (3-D Secure). Returns `false` if it must be submitted again.
    async fn authenticate(&self, action: &NextAction) -> bool {
        let action: serde_json::Value = serde_json::from_str(action).expect("the provider's action is JSON");
        let Some(url) = action["redirect_to_url"]["url"].as_str() else { return true };
        let outcome = if self.client.rng.percent(80) { "outcome=succeed" } else { "outcome=fail" };
        let request = Request::post(url)
            .header("content-type", "application/x-www-form-urlencoded")
            .body(Bytes::from_static(outcome.as_bytes()))
            .expect("the provider's redirect URL is valid");
        self.provider.client_transport().round_trip(request, RESPONSE_BYTES_MAX).await.is_ok()
    }
}
