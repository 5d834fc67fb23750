//! Tests the command line by running the real `flashsale` binary.

mod access_modes;
mod catalog;
mod certs;
mod chaos;
mod cli_runner;
mod config;
mod demo;
mod draw_verify;
mod event_sinks;
mod init;
mod live_check;
mod man_and_completions;
mod orders;
mod payment_simulator;
mod production_layout;
mod rehearse;
mod up_command;
mod usage;
