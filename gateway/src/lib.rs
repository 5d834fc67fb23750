//! The HTTP API of flashsale: routing, authentication, error responses and metrics, built on axum.
//!
//! A [`Gateway`] connects the routes to the backend traits in [`port`]. Its [`App`] handles requests, and
//! [`serve`] runs an app on a listener. The gateway does not allocate stock; the engine does, behind
//! [`port::Sale`].

mod answer;
mod app;
mod body;
mod call;
mod challenge;
mod config;
mod context;
mod cors;
mod drain;
mod echo;
mod events;
mod gateway;
mod header;
mod html;
mod idempotency;
mod identity;
mod limits;
mod list;
mod metrics;
mod mint;
mod openapi;
mod payable;
pub mod port;
mod ports;
mod precondition;
mod problem;
mod request_id;
mod routes;
mod segment;
mod server;
mod streams;
mod time;
mod turn;
mod view;

pub use app::App;
pub use challenge::Challenges;
pub use config::{Buyers, Config, Operators, Serving};
pub use cors::{Cors, NoOrigin};
pub use drain::Drain;
pub use events::{EventType, UnknownEventType, delivery};
pub use gateway::Gateway;
pub use identity::{Role, TokenError, Tokens, jwt};
pub use limits::{ForwardedBy, Limits, NotARate, Proxies, Rate};
pub use ports::House;
pub use problem::{Code, Explanation, UnknownCode};
pub use request_id::RequestId;
pub use server::{Drained, Tls, serve};
