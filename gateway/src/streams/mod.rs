//! Streams live updates to clients as server-sent events.
//!
//! Each product, reservation or waiting-room queue that clients subscribe to has one channel in
//! [`StreamHub`]. A single task publishes changes to all channels. A channel holds only the latest state. A
//! slow subscriber therefore skips intermediate states, delays no other subscriber and still receives the
//! final state.

mod channels;
mod hub;
mod metrics;
mod publisher;
mod queue_status;
mod reservation;
mod stock;
mod stream_limit;
mod subscriber;

pub(crate) use hub::StreamHub;
pub(crate) use metrics::{StreamKind, StreamMetrics};
pub(crate) use queue_status::QueueEventSource;
pub(crate) use reservation::ReservationEventSource;
pub(crate) use stream_limit::StreamSlot;
pub(crate) use subscriber::{FINAL_EVENT_ID, SseSubscriber};
