//! The cluster's configuration. All nodes share one file, and environment variables can override each
//! setting.
//!
//! [`schema`] lists all settings. [`file_and_env`] merges the file and the environment into a flat map of
//! keys and values, and [`untyped_settings`] deserializes each section from that map. [`validate`] checks
//! constraints across settings, and [`warnings`] reports valid but risky choices.
//!
//! The public modules turn settings into what both the server and the commands need.
//!
//! To add a setting, add a field to its section's struct and a row to the schema.

mod auth;
pub mod backup;
pub mod check;
mod deserializers;
mod draw;
mod error;
mod event_sink;
mod file_and_env;
mod jwt;
pub mod jwt_fetcher;
mod limits;
mod load;
mod mail;
mod messages;
pub mod node_config;
mod nodes;
mod outbound_connections;
pub mod outbound_http;
mod payment_provider;
pub mod product_input;
mod retention;
mod sale_page;
mod schema;
mod secret;
mod shared_settings;
mod tls;
pub mod tls_files;
mod untyped_settings;
mod validate;
mod validated_config;
mod waiting_page;
mod warnings;
mod webhook;

pub use auth::{BuyerAuthConfig, TokenConfig};
pub use error::Error;
pub use event_sink::{SinkConfig, SinkKind};
pub use jwt::{JwtConfig, JwtKeyLocation, JwtKeySource};
pub use limits::CaptchaConfig;
pub use mail::{MAIL_CONSUMERS, MailConfig, MailDestination, parse_mailbox};
pub use messages::{fill, parse_language};
pub use nodes::{ListenerConfig, NodeSection};
pub use sale_page::ShopConfig;
pub use secret::{Error as SecretError, Secret, env_var};
pub use tls::{CertKeyPaths, TlsConfig, TlsPaths};
pub use validated_config::{Config, StorageConfig, Topology};
pub use waiting_page::load_waiting_page;
pub use warnings::NO_FAILOVER_WARNING;
pub use webhook::WebhookConfig;
