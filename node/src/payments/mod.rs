//! Connects a node to the payment saga: passes tasks to the saga, writes its reports to the shard logs and
//! admits payments according to provider capacity.

mod provider_handle;
mod tasks;
mod worker;

pub use provider_handle::ProviderHandle;
pub use tasks::{PaymentTaskQueue, TaskUpdates};
pub use worker::PaymentWorker;
