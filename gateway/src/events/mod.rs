//! The event feed, which clients read page by page or receive as webhooks.

mod cursor;
mod delivery;
mod event_type;

pub(crate) use cursor::{Cursor, From, History};
pub use delivery::delivery;
pub use event_type::{EventType, UnknownEventType};
