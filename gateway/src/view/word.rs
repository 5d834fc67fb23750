//! The API names of engine enums.

use engine::view::{Capture, OrderStatus, PaymentStatus, RefundStatus, ReservationStatus};
use engine::{PaymentMode, ProductStatus};

/// An enum whose variants appear as strings in the API.
pub(crate) trait Word: Copy + Sized + 'static {
    /// All variants.
    const ALL: &'static [Self];

    /// Returns the variant's name in the API.
    fn word(self) -> &'static str;

    /// Returns the variant with the API name `text`.
    fn read(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|state| state.word() == text)
    }

    /// Describes the valid names, for error messages.
    fn takes() -> String {
        let words: Vec<String> = Self::ALL.iter().map(|state| format!("\"{}\"", state.word())).collect();
        format!("one of {}", words.join(", "))
    }
}

/// Implements [`ApiEnum`] from a list of variants and their names.
macro_rules! words {
    ($type:ident { $($state:ident => $word:literal),+ $(,)? }) => {
        impl Word for $type {
            const ALL: &'static [$type] = &[$($type::$state),+];

            fn word(self) -> &'static str {
                match self {
                    $($type::$state => $word),+
                }
            }
        }
    };
}

words!(ProductStatus {
    Scheduled => "scheduled",
    Open => "open",
    SoldOut => "sold_out",
    Paused => "paused",
    Frozen => "frozen",
    Closed => "closed",
    Archived => "archived",
});

words!(ReservationStatus {
    Held => "held",
    Paying => "paying",
    Paid => "paid",
    Expired => "expired",
    Cancelled => "cancelled",
});

words!(OrderStatus {
    Confirmed => "confirmed",
    PartiallyRefunded => "partially_refunded",
    Refunded => "refunded",
    Cancelled => "cancelled",
});

words!(Capture {
    External => "external",
    Pending => "pending",
    Captured => "captured",
    Failed => "failed",
});

words!(RefundStatus {
    Pending => "pending",
    Succeeded => "succeeded",
    Failed => "failed",
});

words!(PaymentStatus {
    Queued => "queued",
    Processing => "processing",
    RequiresAction => "requires_action",
    Authorized => "authorized",
    Declined => "declined",
    Cancelling => "cancelling",
    Unsettled => "unsettled",
});

words!(PaymentMode {
    Provider => "provider",
    External => "external",
    None => "none",
});
