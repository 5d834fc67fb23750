//! The cluster's configuration. All nodes share one file, and environment variables can override each
//! setting.
//!
//! [`schema`] lists all settings. [`file_and_env`] merges the file and the environment into a flat map of
//! keys and values, and [`untyped_settings`] deserializes each section from that map. [`validate`] checks
//! constraints across settings, and [`warnings`] reports valid but risky choices.
//!
//! To add a setting, add a field to its section's struct and a row to the schema.

mod auth;
pub(crate) mod check;
mod deserializers;
mod draw;
mod error;
mod event_sink;
mod file_and_env;
mod jwt;
mod limits;
mod load;
mod nodes;
mod outbound_connections;
mod payment_provider;
mod retention;
mod sale_page;
mod schema;
mod secret;
mod tls;
mod untyped_settings;
mod validate;
mod validated_config;
mod warnings;
mod webhook;

pub(crate) use auth::BuyerAuthConfig;
pub(crate) use error::Error;
pub(crate) use event_sink::{SinkConfig, SinkKind};
pub(crate) use jwt::{JwtConfig, JwtKeyLocation, JwtKeySource, is_loopback_url, parse_key_url};
pub(crate) use limits::CaptchaConfig;
pub(crate) use nodes::NodeSection;
pub(crate) use secret::{Error as SecretError, Secret, env_var};
pub(crate) use tls::{CertKeyPaths, TlsConfig, TlsPaths};
pub(crate) use validated_config::{Config, StorageConfig, Topology};
pub(crate) use warnings::NO_FAILOVER_WARNING;
pub(crate) use webhook::WebhookConfig;
