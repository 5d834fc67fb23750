//! Replicas, generators and oracles for the property tests.

mod answers;
mod books;
mod lists;
mod provider;
mod replica;
mod shop;
mod tallies;
mod turns;

pub(crate) use answers::Answers;
pub(crate) use books::Books;
pub(crate) use lists::Lists;
pub(crate) use replica::Replica;
pub(crate) use shop::{Shop, deeds};
pub(crate) use tallies::Tallies;
pub(crate) use turns::{Sent, Turn, turns};
