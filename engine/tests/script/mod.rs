//! Parses golden scripts and runs them against a shard.

mod access;
mod archive;
mod clock;
mod edit;
mod names;
mod parse;
mod print;
mod provider;
mod runner;
mod words;
mod world;

pub(crate) use runner::{diff, run};
pub(crate) use world::World;
