//! The HTTP API of flashsale: routing, authentication, error responses and metrics, built on axum.
//!
//! A [`Gateway`] connects the routes to the backend traits in [`port`]. Its [`App`] handles requests, and
//! [`serve`] runs an app on a listener. The gateway does not allocate stock; the replicated state machine
//! (the `engine` crate) does, behind [`port::Inventory`].

mod access_cache;
mod api_enum;
mod app;
mod assets;
mod attempt_counters;
mod backend;
mod body;
mod call;
mod challenge;
mod config;
mod context;
mod cors;
mod events;
mod gateway;
mod header;
mod html;
mod idempotency;
mod identity;
mod ids;
mod json;
mod lanes;
mod limits;
mod list;
mod metrics;
mod openapi;
mod path_id;
pub mod port;
mod precondition;
mod price_limits;
mod problem;
mod request_id;
mod responses;
mod routes;
mod schemas;
mod server;
mod shop;
mod streams;
mod ticket;
mod time;
mod view;
mod wake_filter;

pub use app::App;
pub use assets::Assets;
pub use attempt_counters::AttemptCounters;
pub use backend::Backend;
pub use challenge::ChallengeConfig;
pub use config::{Config, OperatorRoutes};
pub use context::DrainFlag;
pub use cors::{Cors, InvalidOrigin};
pub use gateway::Gateway;
pub use identity::{BuyerAuth, Role, TokenError, Tokens, jwt};
pub use limits::{ForwardedHeader, Limits, ParseRateError, Rate, TrustedProxies};
pub use problem::{Code, Explanation, UnknownCode};
pub use request_id::RequestId;
pub use server::{ConnectionConfig, DrainReport, HttpsAcceptor, serve};
pub use shop::{CaptchaService, CaptchaWidget, ContactDetails, PaymentForm, ShopConfig, ShopProfile};
pub use view::{EventType, UnknownEventType, event_body, webhook_body};
