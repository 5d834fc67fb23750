//! Test harness for clusters of real processes: process control, fault injection, load generation and
//! invariant checks.

mod api;
mod beacon;
mod changes;
mod checkout;
mod cli;
mod client;
mod environment;
mod faults;
mod intent;
pub mod invariants;
mod joining;
mod kill_cycle;
mod load;
mod local;
mod network;
mod node;
mod order;
mod probe;
mod product;
mod provider;
mod provider_api;
mod record;
mod report;
mod rng;
mod sampler;
mod settings;
mod slot;
mod small_disk;
mod stall_detector;
mod tls;
mod wait;

pub use api::{
    Api, ReplicaState, ReserveAttempt, ShardState, abandon_payment, cancel, confirm, edit, pay, refund,
    return_units,
};
pub use beacon::TestBeacon;
pub use checkout::{Card, CardSale, Checkout, Customer, PRODUCT};
pub use cli::{CliOutput, RunningCommand};
pub use client::{ApiRequest, ApiResponse, ClusterClient, RequestFailure, RetryResult, http_client_builder};
pub use environment::{binary, env_number, is_full_size, short_or_full};
pub use faults::NodeClock;
pub use intent::Intent;
pub use kill_cycle::{KillCycle, KillTarget};
pub use load::{BuyerLoad, LoadProfile, run_attempt};
pub use local::Cluster;
pub use network::LinkState;
pub use order::{Order, list_orders, timestamp};
pub use probe::AvailabilityProbe;
pub use product::{PRICE, Product, shard_of};
pub use provider::ProviderSimulator;
pub use provider_api::{ProviderApi, ProviderApiResponse, event, signature};
pub use record::{AttemptOutcome, AttemptRecord, HoldState, count_ambiguous, count_granted};
pub use report::{Timeline, assert_no_violations};
pub use rng::TestRng;
pub use sampler::StockSampler;
pub use settings::{ADMIN_TOKEN, NODES, PROVIDER_WEBHOOK_PATH, Role, Settings};
pub use slot::MachineShare;
pub use small_disk::SmallDisk;
pub use tls::{run_certs, tls_connector};
pub use wait::{BackgroundTask, StopSignal, let_time_pass, until, until_empty, until_some};
