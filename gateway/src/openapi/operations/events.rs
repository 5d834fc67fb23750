//! The event feed.

use crate::identity::Role;
use crate::openapi::caller::Caller;
use crate::openapi::operation::{Operation, get};
use crate::openapi::text;
use crate::problem::Code;
use crate::view::EventJson;

pub(super) fn described() -> Vec<Operation> {
    vec![
        get("/v1/events", "list_events", "List events")
            .by(Caller::Role(Role::Service))
            .says(
                "Returns events oldest first, starting after the `after` cursor or else at the oldest \
                 retained event. `next_cursor` is always set: poll with it to receive new events. An event \
                 can be returned more than once, so deduplicate by `id`.",
            )
            .lists::<EventJson<'_>>(text::event_cursor())
            .refuses(&[Code::EventsMissed]),
    ]
}
