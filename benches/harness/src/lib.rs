//! Harness for end-to-end benchmarks: runs servers as child processes, sends them load and measures them.
#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod cpu_profile;
pub mod cpu_time;
mod load;
mod measurement;
mod options;
mod server;
mod token_issuer;
mod transport;
mod workload;

pub use cpu_profile::CpuProfile;
pub use load::{HttpClients, IN_STOCK_PRODUCT, STATUS_GRANTED, STATUS_REFUSED, sample_response};
pub use measurement::{LoadResult, measure_fdatasync_micros, min_median_max, ratio_min_median_max};
pub use options::{AnalysisOptions, HttpOptions, RunOptions};
pub use server::{DatabaseProcess, RunningServer, binary_under_test, http_client};
pub use token_issuer::{JWT_AUDIENCE, JWT_ISSUER, TokenIssuer};
pub use transport::read_response;
pub use workload::{Credentials, Workload, zero_padded_digits};
