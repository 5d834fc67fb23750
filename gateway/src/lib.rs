//! The HTTP API of flashsale: routing, authentication, error responses and metrics, built on axum.
//!
//! A [`Gateway`] connects the routes to the backend traits in [`backend_api`]. Its [`App`] handles requests,
//! and [`serve`] runs an app on a listener. The gateway does not allocate stock. It calls
//! [`backend_api::ShardClient`], and the replicated state machine (the `engine` crate) does the allocation.

mod access_code;
mod api_request;
mod app;
mod assets;
mod backend;
pub mod backend_api;
mod body;
mod bot_challenge;
mod config;
mod context;
mod cors;
mod download;
mod etag_precondition;
mod event_cursor;
mod expiry_table;
mod gateway;
mod header;
mod html;
mod idempotency;
mod identity;
mod ids;
mod json;
mod lanes;
mod lazy_timer;
mod limits;
mod list_query;
mod metrics;
mod openapi;
mod operator_change;
mod path_id;
mod price_limits;
mod problem;
mod product_group_status_cache;
mod request_id;
mod reservation_attempt_counters;
mod responses;
mod routes;
mod sale_page;
mod self_wake_filter;
mod server;
mod stream_ticket;
mod streams;
mod time;
mod view;

pub use app::App;
pub use assets::Assets;
pub use backend::Backend;
pub use bot_challenge::BotChallengeConfig;
pub use config::{Config, OperatorListener};
pub use context::DrainFlag;
pub use cors::{CorsPolicy, InvalidOrigin};
pub use gateway::Gateway;
pub use identity::{ApiTokens, BuyerAuth, EmailSignInConfig, Role, SignInTokens, TokenError, jwt};
pub use limits::{ForwardedHeader, LimiterConfig, ParseRateError, Rate, TrustedProxies};
pub use problem::{ErrorCode, ErrorExplanation, UnknownErrorCode};
pub use request_id::RequestId;
pub use reservation_attempt_counters::ReservationAttemptCounters;
pub use sale_page::{
    CaptchaService, CaptchaWidget, ContactDetails, Messages, PaymentFormKind, SalePageConfig, ShopProfile,
};
pub use server::{ConnectionConfig, DrainReport, HttpsAcceptor, serve};
pub use view::import_preview::{ImportPreview, ImportRow, ImportWarning, InvalidImportRow};
pub use view::{EventType, UnknownEventType, event_body, webhook_body};
