//! Cluster configuration: one file for all nodes, with per-setting overrides from the environment.
//!
//! [`schema`] lists all settings. The file ([`document`]) and the environment ([`overrides`]) are flattened
//! to its keys. [`values`] parses single values, [`build`] assembles the typed configuration, [`validate`]
//! checks constraints across settings, and [`warnings`] reports valid but risky choices.

mod build;
mod callers;
pub(crate) mod check;
mod document;
mod error;
mod jwt;
mod model;
mod overrides;
mod provider;
mod rules;
mod schema;
mod secret;
mod settings;
mod tls;
mod traces;
mod values;
mod warnings;
mod webhook;

pub(crate) use self::traces::Traces;
pub(crate) use error::Error;
pub(crate) use jwt::Jwt;
pub(crate) use model::{Buyers, Config, Node, Outline, Storage, Verifier};
pub(crate) use overrides::env_var;
pub(crate) use rules::SIZES;
pub(crate) use secret::{Error as SecretError, Secret};
pub(crate) use tls::{Files, Pair, Tls};
pub(crate) use warnings::NO_FAILOVER;
pub(crate) use webhook::Webhook;
