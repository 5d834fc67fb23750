//! Tests of the command line, which run the real binary.

mod catalog;
mod certs;
mod config;
mod rehearse;
mod runner;
mod simulator;
mod up;
mod usage;
