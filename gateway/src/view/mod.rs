//! JSON representations of API objects. They are separate from the engine's types, so that storage and API
//! formats can change independently.

mod access;
mod access_codes;
mod event;
mod listed_entry;
mod order;
mod product;
mod public_queue_and_draw;
mod quota;
mod report;
mod reservation;
mod reservation_batch;
mod sale_page;
mod sale_settings;
mod stats;

pub(crate) use access::{
    AccessModeJson, DrawEntryJson, QueuePlaceJson, WaitlistEntryJson, secs_between_polls_max,
};
pub(crate) use access_codes::{CodeChangeJson, CodeJson, CodeSetJson, CodeSetListJson};
pub(crate) use event::EventJson;
pub use event::{EventType, UnknownEventType, event_body, webhook_body};
pub(crate) use listed_entry::ListedEntryJson;
pub(crate) use order::{OrderJson, RefundJson, ReturnJson};
pub(crate) use product::{AdjustmentJson, ProductGroupChangeJson, ProductJson, StockJson};
pub(crate) use public_queue_and_draw::{DrawJson, QueueStatusJson};
pub(crate) use quota::{QuotaJson, QuotaListJson};
pub(crate) use report::ReportJson;
pub(crate) use reservation::ReservationJson;
pub(crate) use reservation_batch::{AttemptResult, BatchResultsJson};
pub(crate) use sale_page::{FrontPageJson, ListedSaleJson, SalePageJson, SalePageStockJson};
pub(crate) use sale_settings::SaleJson;
pub(crate) use stats::StatsJson;
