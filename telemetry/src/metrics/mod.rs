//! Lock-free histograms for metrics. Those of `prometheus-client` use a lock, which all requests of a route
//! would contend on.

mod histogram;
mod scale;
mod snapshot;

pub use histogram::Histogram;
pub use scale::Scale;
pub use snapshot::HistogramSnapshot;
