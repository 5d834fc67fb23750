//! Maps the configuration file to the gateway's settings.

use std::sync::Arc;

use gateway::port::Verifier;
use gateway::{Buyers, Challenges, Config as GatewayConfig, Operators, Role, Serving, Tls, Tokens};
use tokio::runtime::Handle;

use super::{buyers_keys, open_files};
use crate::config::{self, Config};

/// Builds the gateway's configuration.
///
/// With `has_admin_listener`, operator routes are served only on that listener. `workers` are the runtimes
/// that serve connections in addition to the node's main thread.
pub(super) fn of(
    config: &Config,
    apart: bool,
    tls: Option<Tls>,
    workers: Vec<Handle>,
    verifier: Option<Arc<dyn Verifier>>,
) -> GatewayConfig {
    GatewayConfig {
        cluster: config.cluster.name.clone(),
        buyers: match &config.auth.buyers {
            config::Buyers::Open => Buyers::Open,
            config::Buyers::Service => Buyers::Service,
            config::Buyers::Jwt(settings) => Buyers::Jwt(buyers_keys::judge(settings)),
        },
        tokens: tokens(config),
        request_deadline: config.limits.request_timeout,
        in_flight_max: config.limits.in_flight,
        streams_max: config.limits.streams,
        body_bytes_max: config.limits.body_bytes,
        limits: config.limits.callers.clone(),
        challenges: Challenges { verifier, ..config.limits.challenges.clone() },
        operators: if apart { Operators::Apart } else { Operators::WithBuyers },
        cors: config.cors.clone(),
        serving: Serving {
            tls,
            workers,
            connections_max: open_files::room_for(config.limits.connections),
            drain_notice: config.limits.drain_notice,
            header_read_timeout: config.limits.client_timeout,
            answer_read_timeout: config.limits.client_timeout,
            ..Serving::default()
        },
    }
}

fn tokens(config: &Config) -> Tokens {
    let roles = [
        (Role::Viewer, &config.auth.viewer),
        (Role::Service, &config.auth.service),
        (Role::Admin, &config.auth.admin),
    ];
    let mut tokens = Tokens::default();
    for (role, secrets) in roles {
        for secret in secrets {
            tokens
                .add(role, secret.expose())
                .expect("configuration validation rejects malformed and duplicate tokens");
        }
    }
    tokens
}
