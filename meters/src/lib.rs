//! Lock-free histograms for metrics. Those of `prometheus-client` use a lock, which all requests of a route
//! would contend on.

mod histogram;
mod reading;
mod scale;

pub use histogram::Histogram;
pub use reading::Reading;
pub use scale::Scale;
