//! Tests the command line by running the real `flashsale` binary.

mod access;
mod catalog;
mod certs;
mod config;
mod demo;
mod draw_verify;
mod manual;
mod orders;
mod rehearse;
mod runner;
mod simulator;
mod sinks;
mod up;
mod usage;
