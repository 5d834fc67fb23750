//! The payment section of the report that `GET /v1/audit` returns. The section covers only payments made
//! through the payment provider.

use engine::snapshot::{self, CappedList, OpenAlarms, PaymentStats};
use engine::view;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Word;

/// Provider payment totals for all products, taken from the most advanced replica of each shard.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PaymentAudit {
    /// Payment counts by status.
    #[serde(flatten)]
    pub counts: PaymentCounts,
    /// The first 100 open alarms of each kind, sorted by reservation ID. `alarms` has the total counts.
    pub open_alarms: Vec<OpenAlarm>,
}

/// Counts of provider payments by status.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PaymentCounts {
    /// Orders paid through the provider.
    pub orders: CaptureStatusCounts,
    /// The number of reservations with a payment in progress.
    pub paying: u64,
    /// Refunds that are pending or failed.
    pub refunds: OpenRefunds,
    /// Captured and refunded amounts for each currency.
    pub takings: Vec<CurrencyTotals>,
    /// Counts of payments that need an operator's attention.
    pub alarms: AlarmCounts,
}

/// Order counts by capture status.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = ChargedOrders)]
pub struct CaptureStatusCounts {
    /// Orders that are authorized and awaiting capture.
    pub pending: u64,
    /// Orders whose payment was captured.
    pub captured: u64,
    /// Orders whose capture failed.
    pub failed: u64,
}

/// Counts of refunds that have not succeeded.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct OpenRefunds {
    /// Refunds in progress.
    pub pending: u64,
    /// Failed refunds, including those that were later replaced by another refund.
    pub failed: u64,
}

/// Payment totals in one currency. Amounts are in the smallest currency unit.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Takings)]
pub struct CurrencyTotals {
    /// Three-letter ISO currency code.
    pub currency: String,
    /// The amount authorized and awaiting capture.
    pub pending: u64,
    /// The amount captured.
    pub captured: u64,
    /// The part of the captured amount that was refunded.
    pub refunded: u64,
    /// The amount of refunds in progress.
    pub refunding: u64,
}

/// Counts of open payment alarms: known issues that are being resolved.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = Alarms)]
pub struct AlarmCounts {
    /// Payments whose units were released but whose cancellation the provider has not confirmed.
    pub unsettled: u64,
    /// Payments that were captured despite being cancelled and are not yet refunded.
    pub compensating: u64,
    /// Orders whose payment was authorized but could not be captured.
    pub capture_failed: u64,
    /// Orders with a failed refund that staff have neither repeated nor cleared.
    pub refund_returned: u64,
    /// Orders with an open dispute.
    #[serde(default)]
    #[schema(required)]
    pub disputed: u64,
    /// Refunds whose outcome is unknown.
    #[serde(default)]
    #[schema(required)]
    pub refund_unknown: u64,
}

/// The ids that tell the shop's payments from those of others on the same provider account.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ShopIds)]
pub struct ShopIdsJson {
    /// The id of each shard, in the order of their numbers.
    pub data: Vec<String>,
}

/// The kind of a payment alarm. Each kind is described by the field of the same name in `Alarms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum AlarmKind {
    /// See [`AlarmCounts::unsettled`].
    Unsettled,
    /// See [`AlarmCounts::compensating`].
    Compensating,
    /// See [`AlarmCounts::capture_failed`].
    CaptureFailed,
    /// See [`AlarmCounts::refund_returned`].
    RefundReturned,
    /// See [`AlarmCounts::disputed`].
    Disputed,
    /// See [`AlarmCounts::refund_unknown`].
    RefundUnknown,
}

crate::api_enum!(AlarmKind {
    Unsettled => "unsettled",
    Compensating => "compensating",
    CaptureFailed => "capture_failed",
    RefundReturned => "refund_returned",
    Disputed => "disputed",
    RefundUnknown => "refund_unknown",
});

/// A payment that needs an operator's attention.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OpenAlarm {
    /// The kind of alarm.
    #[schema(value_type = AlarmKind)]
    pub alarm: Word<AlarmKind>,
    /// The ID of the reservation.
    pub reservation_id: String,
    /// The ID of the product.
    pub product_id: String,
    /// The number of the payment attempt, starting at 1.
    #[serde(rename = "try")]
    pub attempt: u8,
    /// The provider's ID for the payment.
    pub payment_id: Option<String>,
}

impl PaymentAudit {
    /// Builds the report section from the engine's totals and open alarms.
    pub fn new(stats: &PaymentStats, engine_alarms: OpenAlarms) -> PaymentAudit {
        let OpenAlarms { unsettled, compensating, capture_failed, refund_returned, disputed, extension } =
            engine_alarms;
        let alarms_by_kind = [
            (AlarmKind::Unsettled, unsettled),
            (AlarmKind::Compensating, compensating),
            (AlarmKind::CaptureFailed, capture_failed),
            (AlarmKind::RefundReturned, refund_returned),
            (AlarmKind::Disputed, disputed.0),
            (AlarmKind::RefundUnknown, extension.refund_unknown),
        ];
        let open_alarms =
            alarms_by_kind.into_iter().flat_map(|(kind, open)| OpenAlarm::from_list(kind, open)).collect();
        PaymentAudit { counts: stats.into(), open_alarms }
    }
}

impl From<&PaymentStats> for PaymentCounts {
    fn from(stats: &PaymentStats) -> PaymentCounts {
        let &PaymentStats {
            pending_captures,
            captured_orders,
            failed_captures,
            paying_reservations,
            refunds_pending,
            refunds_failed,
            ..
        } = stats;
        PaymentCounts {
            orders: CaptureStatusCounts {
                pending: pending_captures,
                captured: captured_orders,
                failed: failed_captures,
            },
            paying: paying_reservations,
            refunds: OpenRefunds { pending: refunds_pending, failed: refunds_failed },
            takings: stats.totals.iter().map(CurrencyTotals::from).collect(),
            alarms: stats.alarms.into(),
        }
    }
}

impl From<view::AlarmCounts> for AlarmCounts {
    fn from(alarms: view::AlarmCounts) -> AlarmCounts {
        let view::AlarmCounts {
            unsettled,
            compensating,
            capture_failed,
            refund_returned,
            disputed,
            extension,
        } = alarms;
        AlarmCounts {
            unsettled,
            compensating,
            capture_failed,
            refund_returned,
            disputed: *disputed,
            refund_unknown: extension.refund_unknown,
        }
    }
}

impl From<&engine::PaymentTotals> for CurrencyTotals {
    fn from(totals: &engine::PaymentTotals) -> CurrencyTotals {
        let &engine::PaymentTotals { currency, pending, captured, refunded, refunding } = totals;
        CurrencyTotals { currency: currency.to_string(), pending, captured, refunded, refunding }
    }
}

impl OpenAlarm {
    fn from_list(
        alarm: AlarmKind,
        alarms: CappedList<snapshot::OpenAlarm>,
    ) -> impl Iterator<Item = OpenAlarm> {
        alarms.items.into_iter().map(move |open| OpenAlarm {
            alarm: alarm.into(),
            reservation_id: open.reservation.to_string(),
            product_id: open.product.to_string(),
            attempt: open.attempt,
            payment_id: open.intent.map(|intent| intent.to_string()),
        })
    }
}
