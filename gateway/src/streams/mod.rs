//! Live updates as server-sent events.
//!
//! Each watched product or reservation has one channel, and a single task publishes changes to all channels
//! ([`StreamHub`]). A channel holds only the latest state. A slow subscriber therefore skips intermediate
//! states, delays no other subscriber and still receives the final state.

mod channels;
mod event;
mod hub;
mod metrics;
mod reservation;
mod seat;
mod stock;
mod ticket;
mod viewer;

pub(crate) use event::LAST;
pub(crate) use hub::{Showing, Streams};
pub(crate) use metrics::{Kind, StreamMetrics};
pub(crate) use reservation::ReservationSource;
pub(crate) use seat::Seat;
pub(crate) use ticket::{Signer, Subject, Tickets};
pub(crate) use viewer::{Viewer, is_stream};
