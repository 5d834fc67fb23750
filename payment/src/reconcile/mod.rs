//! Reconciles flashsale's orders with the provider's ledger, which is read through its API.

mod check;
mod compare;
mod difference;
mod ledger;
mod money;
mod order_source;
mod run;
mod sale;
mod suspected;
mod verify;

pub use difference::{Difference, Reconciliation};
pub use ledger::{LedgerReadError, Period, ReconcileError};
pub use order_source::{OrderSource, ReservationProgress};
pub use run::reconcile;
pub use sale::{CaptureState, SaleRecord};
