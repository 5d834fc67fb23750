//! The event feed.

use crate::identity::Role;
use crate::openapi::access::Access;
use crate::openapi::operation::{Operation, get};
use crate::openapi::schemas;
use crate::problem::Code;
use crate::view::EventJson;

pub(super) fn operations() -> Vec<Operation> {
    vec![
        get("/v1/events", "list_events", "List events")
            .access(Access::Role(Role::Service))
            .description(
                "Returns events oldest first, starting after the `after` cursor or else at the oldest \
                 retained event. `next_cursor` is always set: poll with it to receive new events. An event \
                 can be returned more than once, so deduplicate by `id`.",
            )
            .list_response::<EventJson<'_>>(schemas::event_cursor())
            .errors(&[Code::EventsMissed]),
    ]
}
