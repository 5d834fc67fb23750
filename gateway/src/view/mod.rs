//! JSON representations of API objects. They are separate from the engine's types, so that storage and API
//! formats can change independently.

mod batch;
mod event;
mod order;
mod product;
mod reservation;
mod sale_page;
mod stats;
mod waiting_lists;
mod waiting_lists_public;

pub(crate) use batch::{AttemptResultJson, BatchResultsJson, GrantedReservation};
pub(crate) use event::EventJson;
pub use event::{EventType, UnknownEventType, event_body, webhook_body};
pub(crate) use order::{OrderJson, RefundJson, ReturnJson};
pub(crate) use product::{AdjustmentJson, GroupChangeJson, ProductJson, StockJson};
pub(crate) use reservation::ReservationJson;
pub(crate) use sale_page::{SalePageJson, SalePageStockJson};
pub(crate) use stats::StatsJson;
pub(crate) use waiting_lists::{DrawEntryJson, QueuePlaceJson, SaleModeJson, WaitlistEntryJson};
pub(crate) use waiting_lists_public::{DrawJson, QueueStatusJson};
