//! JSON representations of API objects. They are separate from the engine's types, so that storage and API
//! formats can change independently.

mod access;
mod access_public;
mod batch;
mod event;
mod order;
mod product;
mod reservation;
mod shop;
mod stats;

pub(crate) use access::{AccessJson, DrawEntryJson, PlaceJson, WaitlistEntryJson};
pub(crate) use access_public::{DrawJson, QueueStatusJson};
pub(crate) use batch::{BatchJson, Granted, ResultJson};
pub(crate) use event::EventJson;
pub use event::{EventType, UnknownEventType, event_body, webhook_body};
pub(crate) use order::{OrderJson, RefundJson, ReturnJson};
pub(crate) use product::{AdjustmentJson, GroupChangeJson, ProductJson, StockJson};
pub(crate) use reservation::ReservationJson;
pub(crate) use shop::{SaleJson, SaleStockJson};
pub(crate) use stats::StatsJson;
