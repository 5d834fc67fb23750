//! Harness for end-to-end benchmarks: runs servers as child processes, sends them load and measures them.
#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

pub mod cpu_time;
mod issuer;
mod load;
mod measurement;
mod options;
mod profile;
mod server;
mod transport;
mod workload;

pub use issuer::{AUDIENCE, ISSUER, TokenIssuer};
pub use load::{HttpClients, IN_STOCK_PRODUCT, STATUS_GRANTED, STATUS_REFUSED, sample_response};
pub use measurement::{LoadResult, measure_fdatasync_micros, min_median_max, ratio_min_median_max};
pub use options::{AnalysisOptions, HttpOptions, RunOptions};
pub use profile::CpuProfile;
pub use server::{DatabaseProcess, ServerProcess, binary_under_test, http_client};
pub use transport::read_response;
pub use workload::{Credentials, Workload, zero_padded_digits};
