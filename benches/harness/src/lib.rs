//! Harness for end-to-end benchmarks: runs servers as child processes, sends them load and measures them.
#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod cpu_profile;
pub mod cpu_time;
mod jwt_issuer;
mod load;
mod measurement;
mod options;
mod server;
mod transport;
mod workload;

pub use cpu_profile::CpuProfile;
pub use jwt_issuer::{JWT_AUDIENCE, JWT_ISSUER, TokenIssuer};
pub use load::{
    HttpClients, IN_STOCK_PRODUCT, RESERVATION_GRANTED_STATUS, RESERVATION_REFUSED_STATUS, sample_response,
};
pub use measurement::{LoadResult, measure_fdatasync_micros, min_median_max, ratio_min_median_max};
pub use options::{AnalysisOptions, HttpOptions, RunOptions};
pub use server::{DatabaseProcess, RunningDeployment, binary_under_test, http_client};
pub use transport::read_response;
pub use workload::{Credentials, Workload, zero_padded_digits};
