//! Reconciles flashsale's orders with the provider's ledger: the intents and refunds that its API lists.

mod check;
mod compare;
mod difference;
mod ledger;
mod order_source;
mod run;

pub use difference::{Difference, Reconciliation};
pub use ledger::{LedgerReadError, Period};
pub use order_source::{CaptureState, OrderSource, ReservationProgress, SaleRecord};
pub use run::{ReconcileError, reconcile};
