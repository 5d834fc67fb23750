//! The HTTP API of flashsale: routing, authentication, error responses and metrics, built on axum.
//!
//! A [`Gateway`] connects the routes to the backend traits in [`backend_api`]. Its [`App`] handles requests,
//! and [`serve`] runs an app on a listener. The gateway does not allocate stock. It calls
//! [`backend_api::ShardClient`], and the replicated state machine (the `engine` crate) does the allocation.

mod access;
mod accounts;
mod app;
pub mod backend_api;
mod cluster;
mod config;
mod events;
mod gates;
mod gateway;
mod groups;
mod handler;
mod http;
mod new_sale;
mod orders;
mod products;
mod reservations;
mod sale_page;
mod storefront;

pub use api_model::request::parse_color;
pub use app::App;
pub use app::accept::{DrainReport, serve};
pub use backend_api::backend::Backend;
pub use config::{Config, OperatorListener};
pub use events::json::{EventType, UnknownEventType, event_body, webhook_body};
pub use gateway::Gateway;
pub use handler::bot_challenge::BotChallengeConfig;
pub use handler::context::DrainFlag;
pub use handler::sale_page_config::{
    CaptchaService, CaptchaWidget, ContactDetails, Messages, OpenIdClient, PaymentFormKind, SalePageConfig,
    ShopProfile, format_color,
};
pub use handler::waiting_page_options::{OwnPage, OwnPages, WaitingPage, WaitingPageOptions};
pub use http::assets::Assets;
pub use http::cors::{CorsPolicy, InvalidOrigin};
pub use http::identity::{
    ApiTokens, BuyerAuth, EmailSignInConfig, Role, SignInTokens, TokenError, credential_hash, jwt,
};
pub use http::limits::{ForwardedHeader, LimiterConfig, ParseRateError, Rate, TrustedProxies};
pub use http::path_id::GATES_PER_CHECK_MAX;
pub use http::problem::{ErrorCode, ErrorExplanation, UnknownErrorCode};
pub use http::request_id::RequestId;
pub use http::server::{ConnectionConfig, HttpsAcceptor};
pub use products::import_preview::{ImportPreview, ImportRow, ImportWarning, InvalidImportRow};
pub use reservations::attempt_counters::ReservationAttemptCounters;
