//! Finds the payments that are still unsettled after the last buyer has finished. Once none is left, collects
//! the final state of every payment.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, SystemTime};

use cluster::invariants::order_charges;
use cluster::invariants::payment_deadlines::PaymentTiming;
use cluster::{
    Api, ApiRequest, HoldState, NODE_IDS, Order, PaymentProviderSimulator, ReservationAttempt, list_orders,
    timestamp_field,
};
use serde_json::Value;

use super::buyer_generator::ProductIds;
use super::buyer_session::{BuyerSession, payment_deadlines};

/// Reads payment state from the cluster and from the payment provider's simulator.
pub(crate) struct SettlementReader<'a> {
    pub(crate) api: &'a Api,
    pub(crate) provider: &'a PaymentProviderSimulator,
    pub(crate) product_ids: &'a ProductIds,
}

/// Final state of all payments.
#[derive(Debug, Default)]
pub(crate) struct FinalPaymentState {
    /// Each buyer's reservation request, updated with the final state of the reservation.
    pub(crate) reservation_requests: Vec<ReservationAttempt>,
    pub(crate) timings: Vec<PaymentTiming>,
    /// Total payment attempts across all reservations.
    pub(crate) payment_attempt_count: u64,
    /// Number of orders cancelled because the capture failed.
    pub(crate) failed_capture_count: usize,
    /// Number of failed refunds of captured payments.
    pub(crate) failed_refund_count: usize,
    /// Number of orders whose units were restocked by a refund that later failed.
    pub(crate) refunds_failed_after_restock: usize,
    /// Number of orders whose payment was authorized after the reservation's expiry time.
    pub(crate) late_order_count: usize,
    pub(crate) violations: Vec<String>,
}

impl SettlementReader<'_> {
    /// Lists everything unsettled: uncaptured authorizations, pending refunds, the nodes' unfinished payment
    /// tasks, and orders that differ from the provider's ledger. Some simulated refunds take days. The test
    /// cannot wait for those, so it ignores them and the tasks that poll them.
    pub(crate) async fn list_unsettled(&self) -> Vec<String> {
        self.abandon_unknown_refunds().await;

        let ledger = self.provider.ledger();
        let uncaptured = ledger.iter().filter(|intent| intent.is_uncaptured());
        let mut unsettled: Vec<String> =
            uncaptured.map(|intent| format!("uncaptured authorization: {intent:?}")).collect();
        let tomorrow = SystemTime::now() + Duration::from_secs(86_400);
        let refund_change_times = ledger.iter().flat_map(|intent| &intent.refund_transition_times).copied();
        let (distant_change_times, imminent_change_times): (Vec<SystemTime>, Vec<SystemTime>) =
            refund_change_times.partition(|time| *time > tomorrow);
        let slow_refund_count = distant_change_times.len() as u64;
        if !imminent_change_times.is_empty() {
            unsettled.push(format!("refunds will change status at {imminent_change_times:?}"));
        }
        let task_count = self.api.payment_task_count(&NODE_IDS).await;
        if task_count != Some(slow_refund_count) {
            unsettled.push(format!(
                "{task_count:?} tasks remain, expected {slow_refund_count} for refunds that take days"
            ));
        }
        if !unsettled.is_empty() {
            return unsettled;
        }
        for node in NODE_IDS {
            match self.fetch_orders(node).await {
                Some(orders) => unsettled.extend(order_charges::violations(&ledger, &orders)),
                None => unsettled.push(format!("node {node} does not list its orders")),
            }
        }
        unsettled
    }

    /// Answers the alarms for refunds whose outcome is unknown, as an operator would.
    async fn abandon_unknown_refunds(&self) {
        let audit = self.api.fetch_audit(NODE_IDS[0]).await.unwrap_or_default();
        let alarms = audit["payments"]["open_alarms"].as_array().into_iter().flatten();
        for alarm in alarms.filter(|alarm| alarm["alarm"] == "refund_unknown") {
            let id_in = |object: &Value, field: &str| object[field].as_str().expect("an id").to_owned();
            let reservation =
                self.get_json(format!("/v1/reservations/{}", id_in(alarm, "reservation_id")), None).await;
            let path = format!("/v1/orders/{}/refunds", id_in(&reservation, "order_id"));
            let refunds = self.get_json(path.clone(), None).await;

            // A session requests one refund. The request is refused if the provider has made it meanwhile.
            let request = ApiRequest::post(format!("{path}/{}/abandon", id_in(&refunds["data"][0], "id")));
            self.api.call(NODE_IDS[0], &request.with_admin_token()).await;
        }
    }

    async fn fetch_orders(&self, node: u64) -> Option<Vec<Order>> {
        let mut all_orders = list_orders(self.api, node, &self.product_ids.long_hold).await?;
        all_orders.extend(list_orders(self.api, node, &self.product_ids.short_hold).await?);
        Some(all_orders)
    }

    /// Collects the final state of all payments. Call this once nothing is unsettled.
    pub(crate) async fn final_state(&self, sessions: &[BuyerSession]) -> FinalPaymentState {
        let orders = self.fetch_orders(NODE_IDS[0]).await.expect("node lists its orders");
        let orders: HashMap<&str, &Order> = orders.iter().map(|order| (order.id.as_str(), order)).collect();
        let mut latest_intent_time_by_reservation: HashMap<String, SystemTime> = HashMap::new();
        for intent in self.provider.ledger() {
            let latest =
                latest_intent_time_by_reservation.entry(intent.reservation_id).or_insert(intent.created_at);
            *latest = intent.created_at.max(*latest);
        }
        let mut state = FinalPaymentState::default();
        let mut failed_refund_reservations = HashSet::new();
        for session in sessions {
            let mut record = session.checkout_record.clone();
            if let Some(reservation) = session.checkout_record.reservation() {
                let path = format!("/v1/reservations/{reservation}");
                let reservation_json = self.get_json(path, Some(&record.buyer)).await;
                state.payment_attempt_count += reservation_json["payment"]["try"].as_u64().unwrap_or(0);
                let order = record.order().and_then(|order| orders.get(order)).copied();
                state.failed_capture_count +=
                    usize::from(order.is_some_and(|order| order.status == "cancelled"));

                let mut is_restocked = false;
                if let Some(refund) = &session.refund {
                    let refund_json = self.get_json(format!("/v1/refunds/{}", refund.id), None).await;
                    is_restocked = refund.restock && refund_json["status"] == "succeeded";
                    // If the capture failed too, the buyer is owed nothing.
                    let is_captured = order.is_some_and(|order| order.status != "cancelled");
                    if refund_json["status"] == "failed" && is_captured {
                        failed_refund_reservations.insert(reservation.to_owned());
                        // The units stay on sale if the refund had succeeded at first.
                        is_restocked =
                            refund.restock && order.is_some_and(|order| order.returned_quantity > 0);
                        state.refunds_failed_after_restock += usize::from(is_restocked);
                    }
                }

                match final_hold_state(session, order, &reservation_json, is_restocked) {
                    Some(hold_state) => record.hold_state = hold_state,
                    None => state
                        .violations
                        .push(format!("deadlines (I6): {record:?} ended as {reservation_json}")),
                }
                state.add_timing(
                    session,
                    order,
                    &reservation_json,
                    latest_intent_time_by_reservation.get(reservation).copied(),
                );
            }
            state.reservation_requests.push(record);
        }

        let alarms = self.reservations_with_refund_alarm().await;
        if alarms != failed_refund_reservations {
            state.violations.push(format!(
                "charges and orders (I5): the refunds of {failed_refund_reservations:?} failed, but the alarms are for {alarms:?}"
            ));
        }
        state.failed_refund_count = failed_refund_reservations.len();
        state
    }

    async fn get_json(&self, path: String, buyer: Option<&str>) -> Value {
        let request = ApiRequest::get(path);
        let request = match buyer {
            Some(buyer) => request.buyer(buyer),
            None => request.with_admin_token(),
        };
        self.api.call(NODE_IDS[0], &request).await.body
    }

    /// Returns the ids of reservations with the alarm `refund_returned`.
    async fn reservations_with_refund_alarm(&self) -> HashSet<String> {
        let audit = self.api.fetch_audit(NODE_IDS[0]).await.expect("node responds");
        let alarms = audit["payments"]["open_alarms"].as_array().cloned().unwrap_or_default();
        let failed_refund_alarms = alarms.iter().filter(|alarm| alarm["alarm"] == "refund_returned");
        failed_refund_alarms.filter_map(|alarm| Some(alarm["reservation_id"].as_str()?.to_owned())).collect()
    }
}

/// Returns the reservation's final state, or `None` if that state contradicts what the buyer observed.
fn final_hold_state(
    session: &BuyerSession,
    order: Option<&Order>,
    reservation_json: &Value,
    is_restocked: bool,
) -> Option<HoldState> {
    let is_past_expiry = timestamp_field(reservation_json, "expires_at")
        .is_some_and(|expires_at| SystemTime::now() > expires_at);
    match (&session.checkout_record.hold_state, reservation_json["status"].as_str()?) {
        (HoldState::Paid { order: id }, "paid") => {
            let is_reversed = order?.status == "cancelled" || is_restocked;
            let order = id.clone();
            Some(if is_reversed { HoldState::Reversed { order } } else { HoldState::Paid { order } })
        }
        (HoldState::Paying, _) if reservation_json["payment"]["error"]["code"] != "payment_timed_out" => None,
        (HoldState::Held | HoldState::Paying, "held") if !is_past_expiry => Some(HoldState::Held),
        (HoldState::Held | HoldState::Paying | HoldState::Expired, "expired") if is_past_expiry => {
            Some(HoldState::Expired)
        }
        _ => None,
    }
}

impl FinalPaymentState {
    fn add_timing(
        &mut self,
        session: &BuyerSession,
        order: Option<&Order>,
        reservation_json: &Value,
        intent_created_at: Option<SystemTime>,
    ) {
        let Some((pay_by, release_by)) = payment_deadlines(reservation_json) else {
            if !reservation_json["payment"].is_null() {
                self.violations.push(format!("deadlines (I6): payment has no deadlines: {reservation_json}"));
            }
            return;
        };
        let is_late = |order: &Order| {
            timestamp_field(reservation_json, "expires_at")
                .is_some_and(|expires_at| order.created_at > expires_at)
        };
        self.late_order_count += usize::from(order.is_some_and(is_late));
        self.timings.push(PaymentTiming {
            reservation: session.checkout_record.reservation().unwrap_or_default().to_owned(),
            pay_by,
            release_by,
            intent_created_at,
            ordered_at: order.map(|order| order.created_at),
            last_payable_at: session.abandoned_payment.map(|abandoned| abandoned.last_payable_at),
            last_paying_at: session.abandoned_payment.map(|abandoned| abandoned.last_paying_at),
        });
    }
}
