//! The cluster's configuration. All nodes share one file, and environment variables can override each
//! setting.
//!
//! [`schema`] lists all settings. [`sources`] merges the file and the environment into a flat map of keys and
//! values, and [`settings`] deserializes each section from that map. [`validate`] checks constraints across
//! settings, and [`warnings`] reports valid but risky choices.
//!
//! To add a setting, add a field to its section's struct and a row to the schema.

mod auth;
pub(crate) mod check;
mod deserializers;
mod draw;
mod error;
mod jwt;
mod limits;
mod load;
mod model;
mod nodes;
mod outbound;
mod payment_provider;
mod retention;
mod sale_page;
mod schema;
mod secret;
mod settings;
mod sink;
mod sources;
mod tls;
mod validate;
mod warnings;
mod webhook;

pub(crate) use auth::BuyerAuthConfig;
pub(crate) use error::Error;
pub(crate) use jwt::{JwtConfig, JwtKeyLocation, JwtKeySource, is_loopback_url, parse_key_url};
pub(crate) use limits::CaptchaConfig;
pub(crate) use model::{Config, StorageConfig, Topology};
pub(crate) use nodes::NodeSection;
pub(crate) use secret::{Error as SecretError, Secret, env_var};
pub(crate) use sink::{SinkConfig, SinkKind};
pub(crate) use tls::{CertKeyPaths, TlsConfig, TlsPaths};
pub(crate) use warnings::NO_FAILOVER_WARNING;
pub(crate) use webhook::WebhookConfig;
