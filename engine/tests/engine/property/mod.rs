//! Replicas, generators and oracles for the property tests.

mod batches;
mod lists;
mod provider;
mod replica;
mod responses;
mod shop;
mod stats;
mod stock;

pub(crate) use batches::{Request, TestBatch, batches};
pub(crate) use lists::ListOracle;
pub(crate) use replica::Replica;
pub(crate) use responses::ResponseOracle;
pub(crate) use shop::{Shop, actions};
pub(crate) use stats::StatsOracle;
pub(crate) use stock::StockOracle;
