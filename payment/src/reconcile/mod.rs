//! Reconciles flashsale's orders with the provider's ledger, which is read through its API.

mod check;
mod compare;
mod difference;
mod ledger;
mod money;
mod order_source;
mod run;
mod suspected;
mod verify;

pub use difference::{Difference, Reconciliation};
pub use ledger::{LedgerReadError, Period, ReconcileError};
pub use order_source::{CaptureState, OrderSource, ReservationProgress, SaleRecord};
pub use run::reconcile;
