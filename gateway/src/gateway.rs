//! Builds the HTTP services of a node from its configuration and backend.

use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use prometheus_client::registry::Registry;
use tokio::sync::Semaphore;

use crate::app::fast_path::FastPath;
use crate::app::routes::router;
use crate::app::{App, AppState};
use crate::backend_api::backend::Backend;
use crate::config::{Config, OperatorListener};
use crate::gates::local::LocalGates;
use crate::gates::sync;
use crate::handler::bot_challenge::ChallengeEnforcer;
use crate::handler::context::{DrainFlag, HandlerContext, HandlerState};
use crate::handler::decline_tracker::DeclineTracker;
use crate::handler::download::Downloads;
use crate::handler::group_status_cache::GroupStatusCache;
use crate::handler::route_table::RouteSet;
use crate::handler::stream_ticket::StreamTicketKeys;
use crate::handler::streams::StreamHub;
use crate::http::cors::CorsPolicy;
use crate::http::identity::{ApiTokens, Authenticator, BuyerAuth};
use crate::http::limits::{AdaptiveBackoff, BatchCapacity, Limiter, SignInLimit, WrongCodeLimit};
use crate::http::metrics::Metrics;
use crate::http::server::ConnectionConfig;
use crate::reservations::attempt_counters::ReservationAttemptCounters;
use crate::reservations::webhooks::CONCURRENT_WEBHOOKS_MAX;
use crate::sale_page::SalePageState;

/// How often a node updates its copies of what shard 0 holds for the whole cluster.
const COPY_INTERVAL: Duration = Duration::from_millis(500);

/// The HTTP API of a node.
pub struct Gateway {
    context: HandlerContext,
    gates: Arc<LocalGates>,
    sale_pages: Arc<SalePageState>,
    operator_listener: OperatorListener,
    in_flight_requests_max: usize,
    cors: CorsPolicy,
    connection_config: ConnectionConfig,
}

impl Gateway {
    /// Creates a gateway and registers its metrics in `metrics_registry`. `/metrics` reads the registry on
    /// each request, so other components can register their metrics before or after this call.
    pub fn new(config: Config, backend: Backend, metrics_registry: Arc<Mutex<Registry>>) -> Gateway {
        let metrics = Metrics::register(&mut metrics_registry.lock().unwrap_or_else(PoisonError::into_inner));
        let api_tokens = config.api_tokens.for_cluster(&config.cluster_name);
        let wrong_code_limit =
            config.limiter_config.wrong_codes.map(|rate| WrongCodeLimit::new(rate, &metrics));
        let decline_tracker = config.limiter_config.declines.map(|rate| DeclineTracker::new(rate, &metrics));
        let limiter = Arc::new(Limiter::new(
            config.limiter_config,
            config.challenges.suspicious_rate,
            api_tokens.clone(),
            backend.shard_client.shard_count(),
            &metrics,
        ));

        let sale_pages = Arc::new(SalePageState::new(config.sale_page.as_ref(), &config.assets));
        let context = HandlerContext::new(HandlerState {
            cluster_name: config.cluster_name,
            stream_ticket_keys: StreamTicketKeys::new(backend.shard_client.shard_count()),
            streams: StreamHub::new(config.streams_max, metrics.streams.clone()),
            group_status_cache: GroupStatusCache::default(),
            sale_page: config.sale_page,
            waiting_page: config.waiting_page,
            storefront: RwLock::default(),
            image_lookup: Default::default(),
            backend,
            assets: config.assets,
            is_tls: config.connection_config.tls.is_some(),
            limiter,
            wrong_code_limit,
            decline_tracker,
            batch_capacity: BatchCapacity::new(config.in_flight_max, config.memory_limit_bytes, &metrics),
            challenge_enforcer: ChallengeEnforcer::new(config.challenges, metrics.clone()),
            sign_in_limit: config
                .email_sign_in
                .as_ref()
                .and_then(|email| Some(SignInLimit::new(email.per_ip?, &metrics))),
            authenticator: Authenticator::new(config.buyer_auth, api_tokens, config.email_sign_in),
            mail_interval: config.mail_interval,
            has_test_keys: config.has_test_keys,
            languages: config.languages,
            metrics,
            metrics_registry,
            scrape_permit: Arc::new(Semaphore::new(1)),
            drain_flag: DrainFlag::default(),
            downloads: Downloads::new(config.export_dir),
            request_timeout: config.request_timeout,
            body_bytes_max: config.body_bytes_max,
            webhook_permits: Semaphore::new(CONCURRENT_WEBHOOKS_MAX),
            stock_lines: Default::default(),
            import_permit: Arc::new(Semaphore::new(1)),
        });

        Gateway {
            context,
            gates: Arc::default(),
            sale_pages,
            operator_listener: config.operator_listener,
            in_flight_requests_max: config.in_flight_max,
            cors: config.cors,
            connection_config: config.connection_config,
        }
    }

    pub fn public_app(&self) -> App {
        match self.operator_listener {
            OperatorListener::PublicListener => self.build_app(RouteSet::All, "public", self.cors.clone()),
            OperatorListener::AdminListener => self.build_app(RouteSet::Public, "public", self.cors.clone()),
        }
    }

    /// Returns the service for the admin listener. The service has its own limit on in-flight requests, so
    /// load on the public listener does not affect it. It has no rate limits and allows no cross-origin
    /// requests.
    pub fn admin_app(&self) -> App {
        self.build_app(RouteSet::Admin, "admin", CorsPolicy::default())
    }

    /// Returns the flag that makes `/readyz` fail. [`serve`](crate::serve) sets the flag on the shutdown
    /// signal. A caller can set it earlier.
    pub fn drain_flag(&self) -> DrainFlag {
        self.context.drain_flag.clone()
    }

    /// Returns a handle to the counters of reservation and purchase requests.
    pub fn attempt_counters(&self) -> ReservationAttemptCounters {
        ReservationAttemptCounters(self.context.metrics.clone())
    }

    /// Keeps this node's copies of the shards' state current, until the future is dropped. Without it, no gate's pass
    /// is renewed or ends, and the limit on declines learns no payment's outcome.
    pub fn follow_shards(&self) -> BoxFuture<'static, ()> {
        let context = self.context.clone();
        let gates = Arc::clone(&self.gates);
        Box::pin(async move {
            let storefront = async {
                loop {
                    context.copy_storefront().await;
                    tokio::time::sleep(COPY_INTERVAL).await;
                }
            };
            let staff_tokens = async {
                loop {
                    context.copy_staff_tokens().await;
                    tokio::time::sleep(COPY_INTERVAL).await;
                }
            };
            tokio::join!(
                sync::follow_gates(&context, &gates),
                storefront,
                staff_tokens,
                context.follow_payments()
            );
        })
    }

    /// Samples requests until the future is dropped. Calls `report` with a warning when nearly all buyers share an
    /// address, and with `None` when they no longer do.
    pub fn watch_addresses(
        &self,
        report: impl Fn(Option<String>) + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        let limiter = Arc::clone(&self.context.limiter);
        Box::pin(async move { limiter.shared_addresses.watch(report).await })
    }

    pub fn api_tokens(&self) -> &ApiTokens {
        self.context.authenticator.api_tokens()
    }

    /// Returns the buyer authentication mode, including the JWT verifier if one is configured.
    pub fn buyer_auth(&self) -> &BuyerAuth {
        self.context.authenticator.buyer_auth()
    }

    fn build_app(&self, route_set: RouteSet, listener_name: &'static str, cors: CorsPolicy) -> App {
        let is_public = route_set != RouteSet::Admin;
        App::new(AppState {
            router: router(&self.context, &self.gates, &self.sale_pages, route_set),
            fast_path: is_public.then(|| FastPath::new(self.context.clone(), Arc::clone(&self.gates))),
            rate_limiter: is_public.then(|| Arc::clone(&self.context.limiter)),
            metrics: self.context.metrics.clone(),
            in_flight: self.context.metrics.in_flight_gauge(listener_name),
            in_flight_max: i64::try_from(self.in_flight_requests_max).unwrap_or(i64::MAX),
            retry_backoff: AdaptiveBackoff::for_cpu_overload(),
            drain_flag: self.context.drain_flag.clone(),
            cors,
            ignores_cookies: route_set == RouteSet::Public,
            connection_config: self.connection_config.clone(),
            context: self.context.clone(),
        })
    }
}
