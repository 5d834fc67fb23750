//! Applies a node's connection limits, rate limits and load shedding to incoming requests.

use std::hash::Hash;
use std::net::IpAddr;
use std::time::Duration;

use axum::http::HeaderMap;
use engine::{BuyerId, ShardId, SubmitError};
use ipnet::IpNet;
use prometheus_client::metrics::counter::Counter;

use super::backoff::AdaptiveBackoff;
use super::client_concurrency::{ClientPermit, PerClientLimit, client_network};
use super::load_shedder::{LoadShedder, ShardPermit};
use super::payment_priority::{PaymentPriority, PaymentRequestKind};
use super::poll_limits::PollLimits;
use super::rate::Rate;
use super::rate_limit_headers::ceil_secs;
use super::shared_addresses::SharedAddresses;
use super::suspicion_levels::SuspicionTracker;
use super::token_buckets::{RemainingQuota, TokenBuckets};
use super::trusted_proxies::{AddressTrace, TrustedProxies, any_network_contains};
use crate::http::header::Headers;
use crate::http::identity::jwt::TokenDigest;
use crate::http::identity::{ApiTokens, Role};
use crate::http::metrics::Metrics;
use crate::http::problem::{ErrorCode, Problem, ProblemExtension};

/// Name of the per-client connection limit in metrics and error responses.
const CONNECTION_LIMIT_NAME: &str = "connections";

/// Maximum concurrent payment provider webhooks per client address. This is enough for the provider, which
/// sends from about a dozen addresses, completes each request within milliseconds and retries rejected ones.
const WEBHOOKS_PER_CLIENT_MAX: usize = 64;

/// Rate and connection limits. `Default` disables them. The defaults for a real node are set in the
/// configuration schema instead.
#[derive(Clone, Debug)]
pub struct LimiterConfig {
    /// Request rate per IPv4 address or IPv6 /64.
    pub per_ip: Option<Rate>,
    /// Rate of reservation requests per buyer.
    pub per_buyer: Option<Rate>,
    /// Rate of wrong access codes per buyer.
    pub wrong_codes: Option<Rate>,
    /// Rate of declined payments per buyer.
    pub declines: Option<Rate>,
    /// Total request rate of this node.
    pub global: Option<Rate>,
    /// Maximum open connections per client address.
    pub connections_per_ip: usize,
    /// Networks that are exempt from the per-address limits.
    pub exempt_networks: Vec<IpNet>,
    /// Proxies trusted to report the client address.
    pub proxies: TrustedProxies,
    /// Target for the time that requests wait in a shard's queue. Above it, new reservation requests are
    /// shed.
    pub queue_delay_target: Duration,
}

impl Default for LimiterConfig {
    fn default() -> LimiterConfig {
        LimiterConfig {
            per_ip: None,
            per_buyer: None,
            wrong_codes: None,
            declines: None,
            global: None,
            connections_per_ip: usize::MAX,
            exempt_networks: Vec::new(),
            proxies: TrustedProxies::default(),
            queue_delay_target: Duration::from_millis(500),
        }
    }
}

/// Rate limiters, concurrency limits and load shedder of a node.
pub(crate) struct Limiter {
    config: LimiterConfig,
    api_tokens: ApiTokens,
    per_ip: Option<TokenBuckets>,
    per_buyer: Option<TokenBuckets>,
    global_bucket: Option<TokenBuckets>,
    global_backoff: AdaptiveBackoff,
    connection_limit: PerClientLimit,
    /// Tracks how often each client closes a connection without sending a request.
    unused_connection_tracker: Option<SuspicionTracker>,
    connections_refused: Counter,
    stream_limit: PerClientLimit,
    webhook_limit: PerClientLimit,
    shedder: LoadShedder,
    shed_count: Counter,
    suspicion_tracker: Option<SuspicionTracker>,
    pub(crate) poll_limits: PollLimits,
    pub(crate) payment_priority: PaymentPriority,
    pub(crate) shared_addresses: SharedAddresses,
}

/// Client address used for limits, passed to handlers as a request extension.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientAddr(pub(crate) IpAddr);

/// Result of admitting a request.
#[derive(Debug, Default)]
pub(crate) struct AdmittedRequest<'l> {
    /// Client address, or `None` if the client is exempt from limits.
    pub(crate) client: Option<IpAddr>,
    /// Remaining per-address quota, if that limit applies.
    pub(crate) quota: Option<RemainingQuota<'l>>,
    /// Whether the caller may ask for the request to be traced. On an HTTP listener that applies rate limits,
    /// this requires an API token.
    pub(crate) may_request_trace: bool,
}

impl Limiter {
    /// Creates the limiter. Reservation requests above `suspicious_rate` raise the caller's suspicion level,
    /// which triggers anti-bot challenges.
    pub(crate) fn new(
        config: LimiterConfig,
        suspicious_rate: Option<Rate>,
        api_tokens: ApiTokens,
        shard_count: u16,
        metrics: &Metrics,
    ) -> Limiter {
        let buckets = |name, rate: Option<_>, detail| {
            rate.map(|rate| TokenBuckets::new(name, rate, detail, metrics.refusal_counter(name)))
        };
        Limiter {
            per_ip: buckets("ip", config.per_ip, "too many requests from this address"),
            per_buyer: buckets("buyer", config.per_buyer, "too many attempts by this buyer"),
            global_bucket: buckets("global", config.global, "too many requests to this node"),
            global_backoff: AdaptiveBackoff::new(),
            connection_limit: PerClientLimit::new(config.connections_per_ip),
            unused_connection_tracker: config.per_ip.map(SuspicionTracker::with_quick_recovery),
            connections_refused: metrics.refusal_counter(CONNECTION_LIMIT_NAME),
            // A client must not get more streams by multiplexing than by opening separate connections.
            stream_limit: PerClientLimit::new(config.connections_per_ip),
            webhook_limit: PerClientLimit::new(WEBHOOKS_PER_CLIENT_MAX),
            shedder: LoadShedder::new(shard_count, config.queue_delay_target),
            shed_count: metrics.refusal_counter("queue"),
            suspicion_tracker: suspicious_rate.map(SuspicionTracker::new),
            payment_priority: PaymentPriority::new(config.global, api_tokens.clone()),
            poll_limits: PollLimits::new(&config, shard_count, metrics),
            shared_addresses: SharedAddresses::default(),
            api_tokens,
            config,
        }
    }

    /// Admits a connection, unless the client is at its connection limit or recently opened too many
    /// connections without sending a request. Trusted proxies are exempt because they carry many clients.
    pub(crate) fn admit_connection(&self, peer: IpAddr) -> Result<ClientPermit, Problem> {
        if self.is_exempt_peer(peer) {
            return Ok(ClientPermit::default());
        }
        if let Some(wait) = self
            .unused_connection_tracker
            .as_ref()
            .and_then(|tracker| tracker.wait_time(&client_network(peer)))
        {
            let detail = "too many connections from this address sent no request";
            return Err(self.refuse_connection(detail).with_retry_after(ceil_secs(wait)));
        }
        let detail = "too many open connections from this address; the request was not processed";
        self.connection_limit.try_acquire(peer).ok_or_else(|| self.refuse_connection(detail))
    }

    /// Records a connection that closed without a parseable request. Such connections still cost CPU, so
    /// [`Limiter::admit_connection`] refuses a client that opens too many.
    pub(crate) fn record_unused_connection(&self, peer: IpAddr) {
        if let Some(tracker) = self.unused_connection_tracker.as_ref().filter(|_| !self.is_exempt_peer(peer))
        {
            tracker.record_request(&client_network(peer));
        }
    }

    fn refuse_connection(&self, detail: &'static str) -> Problem {
        self.connections_refused.inc();
        Problem::new(ErrorCode::RateLimited, detail)
            .with_extension(ProblemExtension::NamedLimit(CONNECTION_LIMIT_NAME))
            .with_retry_after(1)
    }

    pub(crate) fn limits_addresses(&self) -> bool {
        self.per_ip.is_some()
    }

    pub(crate) fn is_trusted_proxy(&self, peer: IpAddr) -> bool {
        self.config.proxies.is_trusted(peer)
    }

    /// Returns whether `peer` is a trusted proxy or is in one of the exempt networks.
    fn is_exempt_peer(&self, peer: IpAddr) -> bool {
        self.is_exempt_address(peer) || self.config.proxies.is_trusted(peer)
    }

    /// Applies the per-address and global rate limits, before the request body is read.
    pub(crate) fn admit_request(
        &self,
        peer: Option<IpAddr>,
        headers: &impl Headers,
    ) -> Result<AdmittedRequest<'_>, Problem> {
        let role = self.api_tokens.role_from_headers(headers);
        let client = self.limited_client(peer, role, headers.all());
        let quota = self.take_rate_tokens(client, role)?;
        Ok(AdmittedRequest { client, quota, may_request_trace: role.is_some() })
    }

    /// Counts an HTTP request, or one item of a batch request, against the per-address and global rate
    /// limits. Returns the remaining per-address quota.
    pub(crate) fn take_rate_tokens(
        &self,
        client: Option<IpAddr>,
        role: Option<Role>,
    ) -> Result<Option<RemainingQuota<'_>>, Problem> {
        let quota = self.take_address_token(client)?;
        self.take_global_token(role)?;
        Ok(quota)
    }

    fn take_address_token(&self, client: Option<IpAddr>) -> Result<Option<RemainingQuota<'_>>, Problem> {
        self.per_ip.as_ref().zip(client).map(|(buckets, client)| buckets.take_token(&client)).transpose()
    }

    fn take_global_token(&self, role: Option<Role>) -> Result<(), Problem> {
        if let Some(global) = self.global_bucket.as_ref().filter(|_| role != Some(Role::Admin)) {
            // Add a jittered backoff to `Retry-After`. If clients waited only until the token bucket refills,
            // they would all retry at the same moment.
            global.take_shared_token().map_err(|problem| {
                problem.with_retry_after_at_least(self.global_backoff.record_rejection())
            })?;
            self.global_backoff.record_served();
        }
        Ok(())
    }

    /// Admits a request that is part of paying for a reservation. The request skips the global rate limit if
    /// [`PaymentPriority`] exempts it.
    pub(crate) fn admit_payment(
        &self,
        kind: PaymentRequestKind,
        peer: Option<IpAddr>,
        headers: &HeaderMap,
    ) -> Result<AdmittedRequest<'_>, Problem> {
        let admitted = self.admit_poll(peer, headers);
        let quota = self.take_address_token(admitted.client)?;
        if !(self.payment_priority.applies_to(admitted.client, headers)
            && self.payment_priority.take_node_token(kind))
        {
            self.take_global_token(self.api_tokens.role_from_headers(headers))?;
        }
        Ok(AdmittedRequest { quota, ..admitted })
    }

    /// Admits a poll: a read that a buyer repeats while waiting in a queue, waitlist or draw. Its handler
    /// applies [`PollLimits`] instead of the per-address and global rate limits.
    pub(crate) fn admit_poll(&self, peer: Option<IpAddr>, headers: &HeaderMap) -> AdmittedRequest<'_> {
        let role = self.api_tokens.role_from_headers(headers);
        AdmittedRequest {
            client: self.limited_client(peer, role, headers),
            quota: None,
            may_request_trace: role.is_some(),
        }
    }

    /// Returns the client address, unless the address or the caller's role is exempt from limits.
    fn limited_client(
        &self,
        peer: Option<IpAddr>,
        role: Option<Role>,
        headers: &HeaderMap,
    ) -> Option<IpAddr> {
        peer.filter(|_| role < Some(Role::Service)).and_then(|peer| self.client_address(peer, headers))
    }

    /// Resolves the client address without applying rate limits. Used for the payment provider's webhooks.
    pub(crate) fn admit_webhook(&self, peer: Option<IpAddr>, headers: &HeaderMap) -> AdmittedRequest<'_> {
        AdmittedRequest {
            client: peer.and_then(|peer| self.client_address(peer, headers)),
            ..AdmittedRequest::default()
        }
    }

    /// Acquires a permit for a server-sent event stream. A client may have as many streams as connections.
    pub(crate) fn acquire_stream_permit(&self, client: Option<IpAddr>) -> Option<ClientPermit> {
        client.map_or_else(|| Some(ClientPermit::default()), |client| self.stream_limit.try_acquire(client))
    }

    /// Acquires a permit for an inbound webhook. Concurrency is limited because anyone can keep such a
    /// request open: its signature can only be checked after the whole body has arrived.
    pub(crate) fn acquire_webhook_permit(&self, client: Option<IpAddr>) -> Option<ClientPermit> {
        client.map_or_else(|| Some(ClientPermit::default()), |client| self.webhook_limit.try_acquire(client))
    }

    /// Returns the client address, or `None` if it is exempt from limits.
    fn client_address(&self, peer: IpAddr, headers: &HeaderMap) -> Option<IpAddr> {
        let client = self.config.proxies.client_address(peer, headers);
        (!self.is_exempt_address(client)).then(|| client_network(client))
    }

    /// Returns the exact address of a trusted proxy's client. Another proxy's address would stand for all its clients.
    pub(crate) fn proxied_client(&self, peer: Option<IpAddr>, headers: &HeaderMap) -> Option<IpAddr> {
        let proxies = &self.config.proxies;
        peer.filter(|&peer| proxies.is_trusted(peer)).map(|peer| proxies.client_address(peer, headers))
    }

    pub(crate) fn trace_address(&self, peer: IpAddr, headers: &HeaderMap) -> AddressTrace {
        self.config.proxies.trace(peer, headers)
    }

    pub(crate) fn trusts_any_proxy(&self) -> bool {
        !self.config.proxies.networks.is_empty()
    }

    /// Applies the per-buyer rate limit. `buyer` is an authenticated id, or the digest of an unverified JWT.
    pub(crate) fn admit_buyer(&self, buyer: &impl Hash) -> Result<Option<RemainingQuota<'_>>, Problem> {
        self.per_buyer.as_ref().map(|buckets| buckets.take_token(buyer)).transpose()
    }

    /// Charges `buyer` with the attempts that their JWT made before it was verified. One of them has `waited` since it was
    /// counted, and is charged in full. A bot could otherwise hold back each body until its attempt had drained away.
    pub(crate) fn charge_buyer(&self, token: TokenDigest, buyer: &BuyerId, waited: Duration) {
        if let Some(buckets) = &self.per_buyer {
            buckets.move_taken(&token, buyer, waited);
        }
        if let Some(suspicion) = &self.suspicion_tracker {
            suspicion.move_requests(&token, buyer, waited);
        }
    }

    /// Like [`Limiter::admit_buyer`], for an attempt that [`Limiter::charge_buyer`] has counted already.
    pub(crate) fn readmit_buyer(&self, buyer: &BuyerId) -> Result<Option<RemainingQuota<'_>>, Problem> {
        if let Some(buckets) = &self.per_buyer {
            buckets.return_token(buyer);
        }
        self.admit_buyer(buyer)
    }

    pub(crate) fn suspicion_level(&self, buyer: &BuyerId) -> u32 {
        self.suspicion_tracker.as_ref().map_or(0, |suspicion| suspicion.level(buyer))
    }

    /// Records a reservation request and returns the higher of the buyer's and the client address's suspicion
    /// levels. A level measures how far the caller exceeds the `suspicious_rate` given to [`Limiter::new`].
    pub(crate) fn track_suspicion(&self, buyer: Option<&impl Hash>, client: Option<IpAddr>) -> u32 {
        let Some(suspicion) = &self.suspicion_tracker else { return 0 };
        let buyer_level = buyer.map_or(0, |buyer| suspicion.record_request(buyer));
        buyer_level.max(client.map_or(0, |client| suspicion.record_request(&client)))
    }

    /// Checks that `shard` has capacity now, so that a reservation request can be shed before its body is
    /// read.
    pub(crate) fn check_shard_capacity(
        &self,
        shard: ShardId,
        queue_delay: impl FnOnce() -> Duration,
    ) -> Result<(), Problem> {
        self.shedder.check_capacity(shard, queue_delay).map_err(|retry_secs| self.shed_request(retry_secs))
    }

    /// Acquires a permit to send a reservation request to `shard`. `queue_delay` returns the shard's recent
    /// queue delay.
    pub(crate) fn acquire_shard_permit(
        &self,
        shard: ShardId,
        queue_delay: impl FnOnce() -> Duration,
    ) -> Result<ShardPermit<'_>, Problem> {
        self.acquire_shard_permits(shard, 1, queue_delay).ok_or_else(|| self.shed(shard))
    }

    /// Acquires one permit for as many of `count` requests as fit. Call [`Limiter::shed`] for each of the others.
    pub(crate) fn acquire_shard_permits(
        &self,
        shard: ShardId,
        count: usize,
        queue_delay: impl FnOnce() -> Duration,
    ) -> Option<ShardPermit<'_>> {
        self.shedder.try_acquire(shard, count, queue_delay)
    }

    /// Counts a request that got no permit, and returns its error.
    pub(crate) fn shed(&self, shard: ShardId) -> Problem {
        self.shed_request(self.shedder.record_rejection(shard))
    }

    fn shed_request(&self, retry_secs: u64) -> Problem {
        self.shed_count.inc();
        Problem::from(SubmitError::Overloaded).with_retry_after(retry_secs)
    }

    /// Converts `submit_error` to an error response. If the shard is overloaded, adds an adaptive
    /// `Retry-After`.
    pub(crate) fn submit_error_problem(&self, shard: ShardId, submit_error: SubmitError) -> Problem {
        let problem = Problem::from(submit_error);
        match submit_error {
            SubmitError::Overloaded => problem.with_retry_after(self.shedder.record_rejection(shard)),
            SubmitError::Unavailable | SubmitError::OutcomeUnknown => problem,
        }
    }

    /// Returns whether the request has a viewer, support or admin token. Service tokens do not count, because a
    /// merchant's backend uses them to send requests on behalf of buyers.
    pub(crate) fn has_operator_token(&self, headers: &HeaderMap) -> bool {
        matches!(self.api_tokens.role_from_headers(headers), Some(Role::Viewer | Role::Support | Role::Admin))
    }

    pub(crate) fn is_exempt_address(&self, address: IpAddr) -> bool {
        any_network_contains(&self.config.exempt_networks, address)
    }
}
