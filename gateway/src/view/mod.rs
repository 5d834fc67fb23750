//! JSON representations of API objects. They are separate from the engine's types, so that storage and API
//! formats can change independently.

mod access;
mod event;
pub(crate) mod import_preview;
mod reservation;
mod reservation_batch;
mod sale_page;
mod stats;

pub(crate) use access::secs_between_polls_max;
pub(crate) use event::EventJson;
pub use event::{EventType, UnknownEventType, event_body, webhook_body};
pub(crate) use reservation::{ReservationJson, reservation_response};
pub(crate) use reservation_batch::{AttemptResult, BatchResultsJson};
pub(crate) use sale_page::{FrontPageJson, ListedSaleJson, SalePageJson};
pub(crate) use stats::StatsJson;

pub(crate) use access::{place_json, queue_status_json};
pub(crate) use sale_page::page_stock_json;
