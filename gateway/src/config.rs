//! Configuration of the HTTP gateway.

use std::path::PathBuf;
use std::time::Duration;

use engine::Language;

use crate::handler::bot_challenge::BotChallengeConfig;
use crate::handler::sale_page_config::SalePageConfig;
use crate::http::assets::Assets;
use crate::http::cors::CorsPolicy;
use crate::http::identity::{ApiTokens, BuyerAuth, EmailSignInConfig};
use crate::http::limits::LimiterConfig;
use crate::http::server::ConnectionConfig;

#[derive(Clone, Debug)]
pub struct Config {
    /// Used to recognize session tokens and event pagination cursors that another cluster issued.
    pub cluster_name: String,
    pub buyer_auth: BuyerAuth,
    /// Sign-in by email, if enabled. It requires [`BuyerAuth::Jwt`].
    pub email_sign_in: Option<EmailSignInConfig>,
    /// The time between two mails of one node at the configured rate. `None` without mail.
    pub mail_interval: Option<Duration>,
    /// Whether the payment provider's keys are for its test mode.
    pub has_test_keys: bool,
    /// The languages that a sale can have.
    pub languages: Vec<Language>,
    /// API tokens and their roles.
    pub api_tokens: ApiTokens,
    /// Maximum time from receiving a request's headers to its response.
    pub request_timeout: Duration,
    /// Maximum number of concurrent requests. Further requests get a 503.
    pub in_flight_max: usize,
    /// Maximum number of open event streams. Further streams are refused.
    pub streams_max: usize,
    /// Maximum size of a request body.
    pub body_bytes_max: usize,
    /// The memory that the process may use, if known. It limits the batch requests in progress.
    pub memory_limit_bytes: Option<u64>,
    /// Where exports wait as unnamed files until they are downloaded.
    pub export_dir: PathBuf,
    pub limiter_config: LimiterConfig,
    /// Conditions under which a reservation request requires a solved anti-bot challenge.
    pub challenges: BotChallengeConfig,
    pub operator_listener: OperatorListener,
    /// Origins allowed to call the public listener from a browser.
    pub cors: CorsPolicy,
    /// Scripts, stylesheets and images of the web pages.
    pub assets: Assets,
    /// Settings of the built-in web page on which buyers can purchase, or `None` if the page is off.
    pub sale_page: Option<SalePageConfig>,
    /// The branding, texts and CAPTCHA of the gates' page, which does not depend on the sale page being on.
    pub waiting_page: SalePageConfig,
    pub connection_config: ConnectionConfig,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            cluster_name: String::new(),
            buyer_auth: BuyerAuth::Service,
            email_sign_in: None,
            mail_interval: None,
            has_test_keys: false,
            languages: Vec::new(),
            api_tokens: ApiTokens::default(),
            request_timeout: Duration::from_secs(5),
            in_flight_max: 20_000,
            streams_max: 10_000,
            body_bytes_max: 16 * 1024,
            memory_limit_bytes: None,
            export_dir: std::env::temp_dir(),
            limiter_config: LimiterConfig::default(),
            challenges: BotChallengeConfig::default(),
            operator_listener: OperatorListener::PublicListener,
            cors: CorsPolicy::default(),
            assets: Assets::default(),
            sale_page: None,
            waiting_page: SalePageConfig::default(),
            connection_config: ConnectionConfig::default(),
        }
    }
}

/// Selects the listener that serves the administration routes and the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorListener {
    /// The listener that also serves buyers.
    PublicListener,
    /// A separate listener that runs [`Gateway::admin_app`](crate::Gateway::admin_app). The public listener
    /// then does not serve these routes.
    AdminListener,
}
