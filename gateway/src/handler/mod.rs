//! What the handlers of all resources share: their context and request, the route table, responses and streams.

pub(crate) mod access_code;
pub(crate) mod accounts;
pub(crate) mod api_request;
pub(crate) mod bot_challenge;
pub(crate) mod context;
pub(crate) mod decline_tracker;
mod docs;
pub(crate) mod download;
pub(crate) mod etag_precondition;
pub(crate) mod event_cursor;
pub(crate) mod group_status_cache;
mod lanes;
pub(crate) mod openapi;
pub(crate) mod operator_change;
pub(crate) mod price_limits;
pub(crate) mod queue_progress;
pub(crate) mod refusal;
pub(crate) mod responses;
pub(crate) mod route_table;
pub(crate) mod sale_page_config;
pub(crate) mod search;
pub(crate) mod stock_line;
pub(crate) mod storefront;
pub(crate) mod stream_ticket;
pub(crate) mod streams;
pub(crate) mod waiting_page_options;
