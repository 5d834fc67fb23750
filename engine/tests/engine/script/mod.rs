//! Parses the scripts of golden tests and runs them against a shard. A script lists commands and their
//! expected output.

mod access;
mod after_sale;
mod archive;
mod carts;
mod clock;
mod id_names;
mod parse;
mod payment_provider;
mod print;
mod reservation_edit;
mod runner;
mod sale;
mod session;
mod storefront;
mod tokenizer;

pub(crate) use runner::{diff, run};
pub(crate) use session::ScriptSession;
