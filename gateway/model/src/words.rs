//! The words by which the API names statuses and other variants.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;

use engine::access::{AccessModeKind, DrawPhase, QueueState};
use engine::access_code::CodeProblem;
use engine::cancellation::AttentionReason;
use engine::marks::{ClearableReason, DoNotShipReason};
use engine::view::{CaptureStatus, OrderStatus, PaymentStatus, RefundStatus, ReservationStatus};
use engine::{ExtraChargeKind, PaymentMode, ProductStatus};
use serde::{Deserialize, Serialize};

/// An enum whose variants appear as strings in the API.
pub trait ApiEnum: Copy + 'static {
    /// All variants.
    const ALL: &'static [Self];

    /// Returns the variant's name in the API.
    fn api_name(self) -> &'static str;

    /// Returns the variant with the API name `text`.
    fn from_api_name(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|variant| variant.api_name() == text)
    }

    /// Describes the valid names, for error messages.
    fn describe_valid_names() -> String {
        let names: Vec<String> =
            Self::ALL.iter().map(|variant| format!("\"{}\"", variant.api_name())).collect();
        format!("one of {}", names.join(", "))
    }
}

/// The name of a variant of `T`. A newer server may send one that this release does not know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Word<T>(Cow<'static, str>, PhantomData<T>);

impl<T: ApiEnum> Word<T> {
    pub fn new(name: String) -> Word<T> {
        Word(name.into(), PhantomData)
    }

    pub fn known(&self) -> Option<T> {
        T::from_api_name(&self.0)
    }
}

impl<T: ApiEnum> From<T> for Word<T> {
    fn from(variant: T) -> Word<T> {
        Word(variant.api_name().into(), PhantomData)
    }
}

impl<T: ApiEnum> PartialEq<T> for Word<T> {
    fn eq(&self, variant: &T) -> bool {
        self.0 == variant.api_name()
    }
}

impl<T> Default for Word<T> {
    fn default() -> Word<T> {
        Word(Cow::default(), PhantomData)
    }
}

impl<T> Deref for Word<T> {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl<T> fmt::Display for Word<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// Implements [`ApiEnum`] from a list of variants and their names.
#[macro_export]
macro_rules! api_enum {
    ($type:ident { $($variant:ident => $name:literal),+ $(,)? }) => {
        impl $crate::ApiEnum for $type {
            const ALL: &'static [$type] = &[$($type::$variant),+];

            fn api_name(self) -> &'static str {
                match self {
                    $($type::$variant => $name),+
                }
            }
        }
    };
}

api_enum!(ProductStatus {
    Scheduled => "scheduled",
    Open => "open",
    SoldOut => "sold_out",
    Paused => "paused",
    Frozen => "frozen",
    Closed => "closed",
    Archived => "archived",
    Draft => "draft",
});

#[derive(Clone, Copy, Debug)]
pub enum CancellationStatus {
    NotCancelled,
    Running,
    Finished,
}

api_enum!(CancellationStatus {
    NotCancelled => "not_cancelled",
    Running => "running",
    Finished => "finished",
});

/// The status of an entry in a queue, waitlist or draw. Each of them uses some of these words.
#[derive(Clone, Copy, Debug)]
pub enum EntryWord {
    Waiting,
    Entered,
    Admitted,
    Offered,
    Purchased,
    Done,
    Declined,
    Expired,
    LimitReached,
    SaleEnded,
    Won,
    Lost,
    Excluded,
}

api_enum!(EntryWord {
    Waiting => "waiting",
    Entered => "entered",
    Admitted => "admitted",
    Offered => "offered",
    Purchased => "purchased",
    Done => "done",
    Declined => "declined",
    Expired => "expired",
    LimitReached => "limit_reached",
    SaleEnded => "sale_ended",
    Won => "won",
    Lost => "lost",
    Excluded => "excluded",
});

api_enum!(AttentionReason {
    Disputed => "disputed",
    PaidExternally => "paid_externally",
    RefundFailed => "refund_failed",
});

api_enum!(ReservationStatus {
    Held => "held",
    Paying => "paying",
    Paid => "paid",
    Expired => "expired",
    Cancelled => "cancelled",
});

api_enum!(OrderStatus {
    Confirmed => "confirmed",
    PartiallyRefunded => "partially_refunded",
    Refunded => "refunded",
    Cancelled => "cancelled",
});

api_enum!(CaptureStatus {
    External => "external",
    Pending => "pending",
    Captured => "captured",
    Failed => "failed",
});

api_enum!(DoNotShipReason {
    TestMode => "test_mode",
    RefundPending => "refund_pending",
    RefundFailed => "refund_failed",
    Dispute => "dispute",
    FraudWarning => "fraud_warning",
    InReview => "in_review",
    CapturePending => "capture_pending",
});

api_enum!(ClearableReason {
    RefundFailed => "refund_failed",
    FraudWarning => "fraud_warning",
});

api_enum!(RefundStatus {
    Pending => "pending",
    Succeeded => "succeeded",
    Failed => "failed",
});

api_enum!(PaymentStatus {
    Queued => "queued",
    Processing => "processing",
    RequiresAction => "requires_action",
    Authorized => "authorized",
    Declined => "declined",
    Cancelling => "cancelling",
    Unsettled => "unsettled",
});

api_enum!(PaymentMode {
    Provider => "provider",
    External => "external",
    None => "none",
});

api_enum!(ExtraChargeKind {
    Shipping => "shipping",
    Tax => "tax",
    Fee => "fee",
    Discount => "discount",
});

api_enum!(AccessModeKind {
    Open => "open",
    Queue => "queue",
    Draw => "draw",
});

api_enum!(QueueState {
    Scheduled => "scheduled",
    Shuffling => "shuffling",
    Admitting => "admitting",
    WaitingForStock => "waiting_for_stock",
    Paused => "paused",
    SoldOut => "sold_out",
    Ended => "ended",
});

api_enum!(DrawPhase {
    Scheduled => "scheduled",
    Open => "open",
    Closed => "closed",
    Committed => "committed",
    Allocating => "allocating",
    Done => "done",
    Purged => "purged",
});

api_enum!(CodeProblem {
    Unknown => "unknown",
    Revoked => "revoked",
    NotYetValid => "not_yet_valid",
    Expired => "expired",
    UsedUp => "used_up",
});
