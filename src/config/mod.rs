//! Cluster configuration: one file for all nodes, with per-setting overrides from the environment.
//!
//! [`schema`] lists all settings. The file ([`document`]) and the environment ([`overrides`]) are flattened
//! to its keys. [`values`] parses single values, [`build`] assembles the typed configuration, [`validate`]
//! checks constraints across settings, and [`warnings`] reports valid but risky choices.

mod build;
pub(crate) mod check;
mod document;
mod error;
mod jwt;
mod model;
mod overrides;
mod provider;
mod rate_limits;
mod schema;
mod secret;
mod settings;
mod tls;
mod traces;
mod validate;
mod values;
mod warnings;
mod webhook;

pub(crate) use error::Error;
pub(crate) use jwt::JwtConfig;
pub(crate) use model::{BuyerAuthConfig, CaptchaConfig, Config, NodeSection, StorageConfig, Topology};
pub(crate) use overrides::env_var;
pub(crate) use secret::{Error as SecretError, Secret};
pub(crate) use tls::{CertKeyPaths, TlsConfig, TlsPaths};
pub(crate) use validate::CLUSTER_SIZES;
pub(crate) use warnings::NO_FAILOVER;
pub(crate) use webhook::WebhookConfig;

pub(crate) use self::traces::TracesConfig;
