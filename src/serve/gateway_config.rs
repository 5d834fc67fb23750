//! Maps the configuration file to the HTTP gateway's settings.

use std::sync::Arc;

use config::{Config, NodeSection};
use gateway::backend_api::CaptchaVerifier;
use gateway::{
    ApiTokens, BotChallengeConfig, BuyerAuth, Config as GatewayConfig, ConnectionConfig, HttpsAcceptor,
    OperatorListener, Role,
};
use tokio::runtime::Handle;

use super::{assets, jwt_keys, open_file_limit};

/// Builds the gateway's configuration.
///
/// If `node` has an admin listener, the routes for operators are served only there.
/// `worker_runtimes` serve connections in addition to the node's main thread.
pub(super) fn build(
    config: &Config,
    node: &NodeSection,
    tls: Option<HttpsAcceptor>,
    worker_runtimes: Vec<Handle>,
    captcha_verifier: Option<Arc<dyn CaptchaVerifier>>,
    listening_since_us: u64,
    memory_limit_bytes: Option<u64>,
) -> GatewayConfig {
    let buyer_auth = match &config.auth.buyers {
        config::BuyerAuthConfig::Open => BuyerAuth::Open,
        config::BuyerAuthConfig::Service => BuyerAuth::Service,
        config::BuyerAuthConfig::Jwt(settings) => BuyerAuth::Jwt(jwt_keys::build_verifier(settings)),
    };
    let key_fetching_verifier = match &buyer_auth {
        BuyerAuth::Jwt(verifier) if verifier.fetches_keys() => Some(verifier.clone()),
        _ => None,
    };

    GatewayConfig {
        cluster_name: config.cluster.name.clone(),
        buyer_auth,
        email_sign_in: config.auth.email.clone(),
        mail_interval: config.mail_interval(),
        has_test_keys: config.payment.as_ref().is_some_and(|payment| payment.accounts.is_test_mode()),
        languages: config.shop.messages.keys().cloned().collect(),
        api_tokens: build_api_tokens(config),
        request_timeout: config.limits.request_timeout,
        in_flight_max: config.limits.in_flight,
        streams_max: config.limits.streams,
        body_bytes_max: config.limits.body_bytes,
        memory_limit_bytes,
        // A container may have no other writable directory, and `/tmp` is often in memory.
        export_dir: node.data_dir.clone(),
        limiter_config: config.limits.rate_limits.clone(),
        challenges: BotChallengeConfig { captcha_verifier, ..config.limits.challenges.clone() },
        operator_listener: if node.admin.is_some() {
            OperatorListener::AdminListener
        } else {
            OperatorListener::PublicListener
        },
        cors: config.cors.clone(),
        assets: assets::embedded_assets(),
        sale_page: config.sale_page.clone(),
        waiting_page: config.waiting_page.clone(),
        connection_config: ConnectionConfig {
            tls,
            worker_runtimes,
            listening_since_us,
            connections_max: open_file_limit::connection_limit(
                config.limits.connections,
                config.limits.expected_connections,
            ),
            shutdown_accept_period: config.limits.drain_notice,
            header_read_timeout: config.limits.client_timeout,
            stalled_response_timeout: config.limits.client_timeout,
            idle_timeout: config.limits.idle_timeout,
            key_fetching_verifier,
            ..ConnectionConfig::default()
        },
    }
}

fn build_api_tokens(config: &Config) -> ApiTokens {
    let secrets_by_role = [
        (Role::Viewer, &config.auth.viewer),
        (Role::Support, &config.auth.support),
        (Role::Service, &config.auth.service),
        (Role::Admin, &config.auth.admin),
    ];
    let mut tokens = ApiTokens::default();
    for (role, secrets) in secrets_by_role {
        for config::TokenConfig { name, token } in secrets {
            tokens
                .add(role, name.clone(), token.expose())
                .expect("configuration validation rejects malformed and duplicate tokens");
        }
    }
    tokens
}
