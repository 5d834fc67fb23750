//! The self-audit of one replica: checks each product's stock against a recount of its reservations and
//! orders, and each order against its payment.

mod alarms;
mod capped_list;
mod charges;
mod payments;
mod product;

pub use alarms::{OpenAlarm, OpenAlarms};
pub use capped_list::{CAPPED_LIST_MAX, CappedList};
pub use charges::{Mismatch, MismatchKind, PaymentAudit};
pub use payments::{PaymentStats, PaymentTotals};
pub use product::ProductAudit;
