//! Reads orders, reservations and refunds from the cluster's API, so that they can be compared with the
//! payment provider's records.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use api_model::{ListPageJson, OrderJson, PaymentJson, RefundJson, ReservationSummary, ShopIdsJson};
use engine::view::{CaptureStatus, PaymentStatus, RefundStatus, ReservationStatus};
use engine::{Money, OrderId, RefundId, ReservationId};
use payment::reconcile::{CaptureState, OrderSource, PaidOrder, ReservationProgress};

use crate::admin_client::{ApiClient, ApiRequest, Error};

/// How long after its deadline an open payment still counts as in progress rather than stuck. The cluster
/// cancels an overdue payment and retries a failed call at least once a minute, so this allows several tries.
const CANCEL_GRACE_PERIOD: Duration = Duration::from_secs(15 * 60);

fn is_open(payment: &PaymentJson) -> bool {
    !matches!(payment.status.known(), Some(PaymentStatus::Authorized | PaymentStatus::Declined))
}

/// Returns whether the payment is still being processed or cancelled.
fn is_in_progress(payment: &PaymentJson, now: SystemTime) -> bool {
    let pay_by = api_model::parse_system_time(&payment.pay_by).unwrap_or(UNIX_EPOCH);
    is_open(payment) && now < pay_by + CANCEL_GRACE_PERIOD
}

pub(super) struct ClusterOrders {
    pub(super) api: ApiClient,
    /// A paused cluster finishes its open payments when it resumes, however old they are. Reporting one would
    /// make the operator refund a purchase that is about to get its order.
    pub(super) is_paused: bool,
}

/// Returns whether the cluster is paused after a restore.
pub(super) async fn is_paused(api: &ApiClient) -> Result<bool, Error> {
    Ok(api.call(ApiRequest::get("/v1/cluster")).await?.json::<serde_json::Value>()?["paused"] == true)
}

impl OrderSource for ClusterOrders {
    type Error = Error;

    async fn shop_ids(&self) -> Result<Vec<String>, Error> {
        Ok(self.api.call(ApiRequest::get("/v1/shop-ids")).await?.json::<ShopIdsJson>()?.data)
    }

    async fn reservation_progress(&self, reservation: &str) -> Result<ReservationProgress, Error> {
        let Ok(id) = reservation.parse::<ReservationId>() else { return Ok(ReservationProgress::Unknown) };
        let Some(fetched) =
            get_optional::<ReservationSummary>(&self.api, format!("/v1/reservations/{id}")).await?
        else {
            return Ok(ReservationProgress::Unknown);
        };
        // After a restore, a reservation stays `paying` past its deadline until the provider has answered.
        let may_be_overdue = self.is_paused || fetched.status == ReservationStatus::Paying;
        if let Some(payment) = fetched.payment
            && (is_in_progress(&payment, SystemTime::now()) || (may_be_overdue && is_open(&payment)))
        {
            return Ok(ReservationProgress::InProgress { attempt: payment.attempt });
        }
        let Some(order) = fetched.order_id.and_then(|order| order.parse().ok()) else {
            return Ok(ReservationProgress::Closed);
        };
        Ok(self.paid_order(order).await?.map_or(ReservationProgress::Closed, ReservationProgress::Sold))
    }

    async fn paid_order(&self, order: OrderId) -> Result<Option<PaidOrder>, Error> {
        let order = get_optional::<OrderJson>(&self.api, format!("/v1/orders/{order}")).await?;
        Ok(order.and_then(|order| to_paid_order(&order, 0)))
    }

    async fn is_refund_pending(&self, refund: &str) -> Result<bool, Error> {
        let Ok(id) = refund.parse::<RefundId>() else { return Ok(false) };
        let refund = get_optional::<RefundJson>(&self.api, format!("/v1/refunds/{id}")).await?;
        Ok(refund.is_some_and(|refund| refund.status == RefundStatus::Pending))
    }
}

/// Fetches a resource, or returns `None` on a 404.
pub(super) async fn get_optional<T: serde::de::DeserializeOwned>(
    api: &ApiClient,
    path: String,
) -> Result<Option<T>, Error> {
    match api.call(ApiRequest::get(path)).await {
        Ok(reply) => reply.json().map(Some),
        Err(Error::Refused { status: 404, .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Lists the orders paid through the provider and created at or after `fetch_since_secs`, newest first. Times
/// are in Unix seconds.
///
/// Only orders created since the later time `period_start_secs` are checked for a missing payment. An older
/// order may have been paid before `fetch_since_secs`, and the caller does not fetch those payments.
pub(super) async fn list_paid_orders(
    api: &ApiClient,
    fetch_since_secs: u64,
    period_start_secs: u64,
) -> Result<Vec<PaidOrder>, Error> {
    let mut paid_orders = Vec::new();
    let mut page_cursor = None;
    loop {
        let request = ApiRequest::get("/v1/orders").query("limit", Some("100")).query("after", page_cursor);
        let page: ListPageJson<OrderJson> = api.call(request).await?.json()?;
        for order in &page.data {
            if created_at_secs(order) < fetch_since_secs {
                return Ok(paid_orders);
            }
            paid_orders.extend(to_paid_order(order, period_start_secs));
        }
        match page.next_cursor.filter(|_| page.has_more) {
            Some(cursor) => page_cursor = Some(cursor),
            None => return Ok(paid_orders),
        }
    }
}

/// Returns `None` if the order was not paid through the provider. Sets `is_in_period` if the order was
/// created at or after `period_start_secs`.
fn to_paid_order(order: &OrderJson, period_start_secs: u64) -> Option<PaidOrder> {
    let capture = match order.capture.known() {
        Some(CaptureStatus::Pending) => CaptureState::Pending,
        Some(CaptureStatus::Captured) => CaptureState::Captured,
        Some(CaptureStatus::Failed) => CaptureState::Failed,
        _ => return None,
    };
    Some(PaidOrder {
        order: order.id.parse().ok()?,
        reservation: order.reservation_id.parse().ok()?,
        intent: order.payment_id.as_deref()?.parse().ok()?,
        paid_amount: Money {
            amount: order.captured_amount.unwrap_or(order.amount),
            currency: order.currency.parse().ok()?,
        },
        capture,
        refunded_amount: order.refunded_amount,
        is_in_period: created_at_secs(order) >= period_start_secs,
    })
}

pub(super) fn unix_secs(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_secs())
}

fn created_at_secs(order: &OrderJson) -> u64 {
    api_model::parse_system_time(&order.created_at).map_or(0, unix_secs)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// 2026-11-27T18:00:00Z
    const CREATED_AT_SECS: u64 = 1_795_802_400;

    fn order(capture_status: &str, payment_id: Option<&str>) -> OrderJson {
        let order = json!({
            "id": "0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f", "reservation_id": "0193a0c0-7001-7a3b-8000-3f0c5a1d2e40",
            "payment_id": payment_id, "product_id": "phone", "buyer_id": "b-1", "quantity": 1, "amount": 9_900,
            "currency": "usd", "status": "confirmed", "capture": capture_status, "refunded_amount": 100,
            "created_at": "2026-11-27T18:00:00.250Z",
        });
        serde_json::from_value(order).expect("an order")
    }

    #[test]
    fn only_orders_paid_through_the_provider_are_converted() {
        let paid_order_for =
            |capture, period_start_secs| to_paid_order(&order(capture, Some("pi_1")), period_start_secs);
        let paid_order = paid_order_for("captured", CREATED_AT_SECS).expect("a sale");
        assert_eq!(
            (&*paid_order.intent, paid_order.capture, paid_order.refunded_amount, paid_order.is_in_period),
            ("pi_1", CaptureState::Captured, 100, true)
        );
        assert!(
            paid_order_for("captured", CREATED_AT_SECS + 1).is_some_and(|converted| !converted.is_in_period)
        );
        assert_eq!(paid_order_for("external", 0), None);
        assert_eq!(to_paid_order(&order("captured", None), 0), None);
        assert_eq!(created_at_secs(&order("captured", None)), CREATED_AT_SECS);
    }

    #[test]
    fn open_payment_is_in_progress_until_grace_ends() {
        let time = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let payment = |status: &str| {
            let payment = json!({ "status": status, "try": 1, "pay_by": "2026-11-27T18:00:00.000Z" });
            serde_json::from_value(payment).expect("a payment")
        };
        for status in ["queued", "processing", "requires_action", "cancelling", "unsettled", "newer"] {
            assert!(is_in_progress(&payment(status), time(CREATED_AT_SECS + 899)), "{status}");
            assert!(!is_in_progress(&payment(status), time(CREATED_AT_SECS + 900)), "{status}");
        }
        for status in ["authorized", "declined"] {
            assert!(!is_in_progress(&payment(status), time(CREATED_AT_SECS)), "{status}");
        }
    }
}
