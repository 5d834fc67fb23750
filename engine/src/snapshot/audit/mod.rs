//! Audits the state of one shard replica. The audit checks each product's stock against a recount of its
//! reservations and orders. It also checks each order against its payment.

mod alarms;
mod capped_list;
mod order_payments;
mod payment_stats;
mod product;

pub use alarms::{OpenAlarm, OpenAlarms};
pub use capped_list::{CAPPED_LIST_MAX, CappedList};
pub use order_payments::{MismatchKind, PaymentAudit, PaymentMismatch};
pub use payment_stats::{PaymentStats, PaymentTotals};
pub use product::ProductAudit;
