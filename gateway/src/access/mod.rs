//! Fair access: queues, waitlists, draws and access codes.

pub(crate) mod codes;
pub(crate) mod draw;
pub(crate) mod draw_entrants;
pub(crate) mod draw_entries;
mod entries;
pub(crate) mod entry_lists;
pub(crate) mod mode;
pub(crate) mod mode_body;
pub(crate) mod polls;
pub(crate) mod queue;
pub(crate) mod queue_status;
pub(crate) mod waitlist;
