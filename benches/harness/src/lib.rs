//! Harness for end-to-end benchmarks. Runs servers as child processes and measures them in alternating rounds
//! under the same load.
#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod comparison;
pub mod cpu_time;
mod load;
mod measurement;
mod options;
mod peer_client;
mod profile;
mod server;
mod target;

pub use comparison::compare;
pub use load::{GRANTED, HttpClients, IN_STOCK_PRODUCT, REFUSED, read_response, response_len};
pub use measurement::{LoadResult, min_median_max, ratio, sync_micros};
pub use options::{AnalysisOptions, HttpOptions, RunOptions};
pub use peer_client::{AfterHold, PeerClient};
pub use profile::Profile;
pub use server::{Database, Server, binary_under_test, http_client, product_id_on_shard};
pub use target::BenchTarget;
