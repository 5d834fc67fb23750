//! Tests the command line by running the real `flashsale` binary.

mod catalog;
mod certs;
mod config;
mod demo;
mod draw_verify;
mod man_and_completions;
mod orders;
mod rehearse;
mod runner;
mod sale_modes;
mod simulator;
mod sinks;
mod up;
mod usage;
