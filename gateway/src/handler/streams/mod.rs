//! Streams live updates to clients as server-sent events.
//!
//! Each product, reservation or waiting-room queue that clients subscribe to has one channel in
//! [`StreamHub`]. A single task publishes changes to all channels. A channel holds only the latest state. A
//! slow subscriber therefore skips intermediate states, delays no other subscriber and still receives the
//! final state.

pub(crate) mod channels;
mod hub;
mod publisher;
mod queue_status;
mod stock;
mod stream_limit;
pub(crate) mod subscriber;

pub(crate) use hub::StreamHub;
pub(crate) use queue_status::QueueEventSource;
pub(crate) use stream_limit::StreamSlot;
pub(crate) use subscriber::{FINAL_EVENT_ID, SseSubscriber};
