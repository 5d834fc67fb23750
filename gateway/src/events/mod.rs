//! The event feed, which clients read page by page or receive as webhooks.

mod cursor;
mod delivery;
mod event_type;

pub(crate) use cursor::{EventCursor, HistoryId, StartPosition};
pub use delivery::webhook_body;
pub use event_type::{EventType, UnknownEventType};
