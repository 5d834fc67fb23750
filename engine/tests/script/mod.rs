//! Parses golden scripts and runs them against a shard.

mod catalog;
mod clock;
mod lanes;
mod names;
mod parse;
mod print;
mod provider;
mod runner;
mod step;
mod words;
mod world;

pub(crate) use runner::{diff, run};
pub(crate) use world::World;
