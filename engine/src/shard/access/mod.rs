//! Access lists, which decide which buyers get units. There are three kinds:
//! - A queue is a waiting room that admits buyers to a product group or, as a gate, visitors to a site.
//! - A waitlist reserves a product's freed units for its buyers, in order.
//! - A draw assigns a product group's units at random.
//!
//! Commands add buyers' entries to a list and remove them. Every other change, such as admitting a buyer, is
//! a step that each replica derives from its state. Due steps run at the start of each batch of commands and
//! after each command, up to a budget per batch. While steps remain, [`Shard::next_deadline`] makes the
//! leader propose further batches.
//!
//! The files form layers, from `lists` up to `commands`. `gateway/tests/gateway/layers.rs` has their order.

mod access_mode;
mod checks;
mod commands;
mod draw;
mod draw_entrants;
mod draw_schedule;
mod due_steps;
mod entries;
mod entry_pages;
mod gate;
mod gate_presence;
mod gate_silence;
mod gate_views;
mod lists;
mod queue;
mod queue_state;
mod sale_times;
mod views;
mod waitlist;

pub(super) use access_mode::{check_first_mode, replace_access_mode};
pub(super) use commands::run_command;
pub(super) use draw_schedule::move_draw;
pub(super) use sale_times::{fit_to_sale, follow_sale};
pub use views::DrawSnapshot;
