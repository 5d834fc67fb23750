//! Event types.

use std::str::FromStr;

use engine::EventPayload;

/// The `type` of an event: the kind of object that changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventType {
    /// A product was created, changed, paused, resumed, archived or frozen.
    Product,
    /// A product's stock was adjusted.
    Adjustment,
    /// A reservation was created or changed.
    Reservation,
    /// An order was created or changed.
    Order,
    /// A refund was created or changed.
    Refund,
}

impl EventType {
    /// All event types.
    pub const ALL: [EventType; 5] = [
        EventType::Product,
        EventType::Adjustment,
        EventType::Reservation,
        EventType::Order,
        EventType::Refund,
    ];

    /// Returns the value of the event's `type` field.
    pub fn as_str(self) -> &'static str {
        match self {
            EventType::Product => "product",
            EventType::Adjustment => "adjustment",
            EventType::Reservation => "reservation",
            EventType::Order => "order",
            EventType::Refund => "refund",
        }
    }
}

impl From<&EventPayload> for EventType {
    fn from(payload: &EventPayload) -> EventType {
        match payload {
            EventPayload::Product(_) => EventType::Product,
            EventPayload::Adjustment(_) => EventType::Adjustment,
            EventPayload::Reservation(_) => EventType::Reservation,
            EventPayload::Order(_) => EventType::Order,
            EventPayload::Refund(_) => EventType::Refund,
        }
    }
}

/// Error for a string that is not an event type.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown event type")]
pub struct UnknownEventType;

impl FromStr for EventType {
    type Err = UnknownEventType;

    fn from_str(text: &str) -> Result<EventType, UnknownEventType> {
        EventType::ALL.into_iter().find(|event_type| event_type.as_str() == text).ok_or(UnknownEventType)
    }
}
