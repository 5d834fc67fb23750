//! Domain types: ids, products, money, commands, refusals, events and views.

pub mod batch;
pub mod command;
pub mod event;
pub mod id;
pub mod idempotency;
pub mod lane;
pub mod limits;
pub mod metadata;
pub mod money;
pub mod outcome;
pub mod policy;
pub mod product;
pub mod query;
pub mod refusal;
pub mod saga;
pub mod stats;
pub mod submit;
pub mod text;
pub mod time;
pub mod view;
