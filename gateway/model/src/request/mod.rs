//! The request bodies. Each is declared once, with a [`Rule`] for each field, and its parser, its check, its schema and
//! the text of its errors come from that declaration. Batches are the exception: the gateway has its own parser for them.
//!
//! A body's struct holds what is sent, so clients fill it with plain strings and numbers and leave the verdict to the
//! server, which may be of another release. A field that is `None` is not sent. [`Body::check`] turns the struct
//! into one with the same field names and the engine's types.

mod access;
mod body;
mod gates;
mod groups;
mod numbers;
mod operators;
mod product_terms;
mod products;
mod reservations;
mod rule;
mod texts;

pub use access::*;
pub use body::{Body, Declaration, EmptyBody, InvalidField, Nested, Valid};
pub use gates::*;
pub use groups::*;
pub use numbers::{Integer, Quantity};
pub use operators::*;
pub use product_terms::*;
pub use products::*;
pub use reservations::*;
pub use rule::{Parsed, Rule};
pub use texts::{AccessCode, MetadataInput, Text, parse_color};
