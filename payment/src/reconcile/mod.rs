//! Compares flashsale's orders with the payment provider's ledger, and reports the differences.

mod check;
mod compare;
mod difference;
mod ledger_reader;
mod order_source;
mod ownership;
mod run;

pub use difference::{Difference, PaymentsWithoutOrder, ReconciliationReport};
pub use ledger_reader::{LedgerReadError, ReconcilePeriod};
pub use order_source::{CaptureState, OrderSource, PaidOrder, ReservationProgress};
pub use run::{ReconcileError, reconcile};
