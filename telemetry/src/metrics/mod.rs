//! Lock-free histograms for metrics. Those of `prometheus-client` use a lock, which all requests of a route
//! would contend on.

mod histogram;
mod scale;

pub use histogram::{Histogram, HistogramSnapshot};
pub use scale::Scale;
