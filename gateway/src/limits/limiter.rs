//! All limits of a node, in the order in which they apply to a request.

use std::net::IpAddr;
use std::time::Duration;

use axum::http::HeaderMap;
use engine::{BuyerId, ShardId};
use prometheus_client::metrics::counter::Counter;

use super::address::network;
use super::announce::whole_secs;
use super::backoff::Backoff;
use super::buckets::{Buckets, Taken};
use super::client::contain;
use super::guests::{Guest, Guests};
use super::rate::Rate;
use super::settings::Limits;
use super::suspicion::Suspicion;
use super::valve::{Passage, Valves};
use crate::identity::{Role, Tokens};
use crate::metrics::Metrics;
use crate::port::Unsettled;
use crate::problem::{Code, Member, Problem};

/// Name of the per-client connection limit in metrics and problems.
const CONNECTIONS: &str = "connections";

/// Maximum concurrent inbound webhooks per client. The payment provider sends from about a dozen addresses,
/// completes each request within milliseconds and retries rejected ones.
const EVENTS_PER_CLIENT: usize = 64;

/// Rate limiters, concurrency limits and load shedder of a node.
pub(crate) struct Limiter {
    limits: Limits,
    tokens: Tokens,
    per_ip: Option<Buckets>,
    per_buyer: Option<Buckets>,
    global: Option<Buckets>,
    everybody: Backoff,
    guests: Guests,
    /// Rate of connections that closed without a request.
    vain: Option<Suspicion>,
    turned_away: Counter,
    viewers: Guests,
    callers: Guests,
    valves: Valves,
    shed: Counter,
    suspicion: Option<Suspicion>,
}

/// Client address used for limits, passed to handlers as a request extension.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client(pub(crate) IpAddr);

/// Result of admitting a request.
#[derive(Debug, Default)]
pub(crate) struct Admitted<'l> {
    /// Client address, or `None` if the client is exempt from limits.
    pub(crate) client: Option<IpAddr>,
    /// Remaining per-address quota, if that limit applies.
    pub(crate) taken: Option<Taken<'l>>,
    /// Whether the request carries an API token.
    pub(crate) is_known: bool,
}

impl Limiter {
    /// Creates the limiter. Attempts above `suspicious_rate` raise the caller's suspicion level.
    pub(crate) fn new(
        limits: Limits,
        usual: Option<Rate>,
        tokens: Tokens,
        shards: u16,
        metrics: &Metrics,
    ) -> Limiter {
        let buckets = |name, rate: Option<_>, refusal| {
            rate.map(|rate| Buckets::new(name, rate, refusal, metrics.refused_by(name)))
        };
        Limiter {
            per_ip: buckets("ip", limits.per_ip, "too many requests from this address"),
            per_buyer: buckets("buyer", limits.per_buyer, "too many attempts by this buyer"),
            global: buckets("global", limits.global, "too many requests to this node"),
            everybody: Backoff::new(),
            guests: Guests::new(limits.connections_per_ip),
            vain: limits.per_ip.map(Suspicion::brief),
            turned_away: metrics.refused_by(CONNECTIONS),
            // Multiplexing streams on one connection must not allow more than separate connections would.
            viewers: Guests::new(limits.connections_per_ip),
            callers: Guests::new(EVENTS_PER_CLIENT),
            valves: Valves::new(shards, limits.queue_delay),
            shed: metrics.refused_by("queue"),
            suspicion: usual.map(Suspicion::new),
            tokens,
            limits,
        }
    }

    /// Admits a connection, unless the client is at its connection limit or recently opened too many without
    /// sending a request. Trusted proxies are exempt because they carry many clients.
    pub(crate) fn connect(&self, peer: IpAddr) -> Result<Guest, Problem> {
        if self.is_many(peer) {
            return Ok(Guest::default());
        }
        if let Some(wait) = self.vain.as_ref().and_then(|vain| vain.wait(&network(peer))) {
            let vain = "too many connections from this address sent no request";
            return Err(self.turn_away(vain).retry_after(whole_secs(wait)));
        }
        let full = "too many open connections from this address; the request was not processed";
        self.guests.enter(peer).ok_or_else(|| self.turn_away(full))
    }

    /// Records a connection that closed without a parseable request. Such connections still cost CPU.
    pub(crate) fn asked_nothing(&self, peer: IpAddr) {
        if let Some(vain) = self.vain.as_ref().filter(|_| !self.is_many(peer)) {
            vain.note(&network(peer));
        }
    }

    fn turn_away(&self, why: &'static str) -> Problem {
        self.turned_away.inc();
        Problem::new(Code::RateLimited, why).with(Member::Reached(CONNECTIONS)).retry_after(1)
    }

    /// Returns whether `peer` is a trusted proxy or an unlimited address.
    fn is_many(&self, peer: IpAddr) -> bool {
        self.is_unlimited(peer) || self.limits.proxies.trust(peer)
    }

    /// Applies the per-address and global rate limits, before the request body is read.
    pub(crate) fn admit(&self, peer: Option<IpAddr>, headers: &HeaderMap) -> Result<Admitted<'_>, Problem> {
        let role = self.tokens.role_in(headers);
        let client = peer.filter(|_| role < Some(Role::Service)).and_then(|peer| self.client(peer, headers));
        let taken = match (&self.per_ip, client) {
            (Some(buckets), Some(client)) => Some(buckets.take(&client)?),
            _ => None,
        };
        if let Some(global) = self.global.as_ref().filter(|_| role != Some(Role::Admin)) {
            // The bucket's own delay would make all rejected clients retry at the same moment.
            global.take(&()).map_err(|refusal| refusal.not_before(self.everybody.turn_away()))?;
            self.everybody.serve();
        }
        Ok(Admitted { client, taken, is_known: role.is_some() })
    }

    /// Resolves the client address without applying rate limits. Used for the payment provider's webhooks.
    pub(crate) fn recognize(&self, peer: Option<IpAddr>, headers: &HeaderMap) -> Admitted<'_> {
        Admitted { client: peer.and_then(|peer| self.client(peer, headers)), ..Admitted::default() }
    }

    /// Acquires a stream permit. A client may have as many streams as connections.
    pub(crate) fn watch(&self, client: Option<IpAddr>) -> Option<Guest> {
        client.map_or_else(|| Some(Guest::default()), |client| self.viewers.enter(client))
    }

    /// Acquires a permit for an inbound webhook. The limit is needed because the signature can only be
    /// checked after the whole body has arrived.
    pub(crate) fn hear(&self, client: Option<IpAddr>) -> Option<Guest> {
        client.map_or_else(|| Some(Guest::default()), |client| self.callers.enter(client))
    }

    /// Returns the client address, or `None` if it is exempt from limits.
    fn client(&self, peer: IpAddr, headers: &HeaderMap) -> Option<IpAddr> {
        let client = self.limits.proxies.client(peer, headers);
        (!self.is_unlimited(client)).then(|| network(client))
    }

    /// Applies the per-buyer rate limit. `buyer` must be authenticated.
    pub(crate) fn attempt(&self, buyer: &BuyerId) -> Result<Option<Taken<'_>>, Problem> {
        self.per_buyer.as_ref().map(|buckets| buckets.take(buyer)).transpose()
    }

    /// Records an attempt and returns the higher of the buyer's and the client's suspicion levels.
    pub(crate) fn suspect(&self, buyer: Option<&BuyerId>, client: Option<IpAddr>) -> u32 {
        let Some(suspicion) = &self.suspicion else { return 0 };
        let of_buyer = buyer.map_or(0, |buyer| suspicion.note(buyer));
        of_buyer.max(client.map_or(0, |client| suspicion.note(&client)))
    }

    /// Checks that `shard` would accept an attempt now, so that it can be shed before its body is read.
    pub(crate) fn expect_room(
        &self,
        shard: ShardId,
        waits: impl FnOnce() -> Duration,
    ) -> Result<(), Problem> {
        self.valves.look(shard, waits).map_err(|secs| self.shed(secs))
    }

    /// Acquires a permit to send an attempt to `shard`. `queue_delay` returns the shard's recent queue delay.
    pub(crate) fn enter(
        &self,
        shard: ShardId,
        waits: impl FnOnce() -> Duration,
    ) -> Result<Passage<'_>, Problem> {
        self.valves.enter(shard, waits).map_err(|secs| self.shed(secs))
    }

    fn shed(&self, secs: u64) -> Problem {
        self.shed.inc();
        Problem::from(Unsettled::Overloaded).retry_after(secs)
    }

    /// Converts a shard's submit error to a problem. If the shard's inbox was full, adds an adaptive
    /// `Retry-After`.
    pub(crate) fn unsettled(&self, shard: ShardId, unsettled: Unsettled) -> Problem {
        let problem = Problem::from(unsettled);
        match unsettled {
            Unsettled::Overloaded => problem.retry_after(self.valves.turn_away(shard)),
            Unsettled::Unavailable | Unsettled::OutcomeUnknown => problem,
        }
    }

    /// Returns whether the request has a viewer or admin token. Service tokens do not count, because they
    /// carry buyer traffic.
    pub(crate) fn knows_operator(&self, headers: &HeaderMap) -> bool {
        matches!(self.tokens.role_in(headers), Some(Role::Viewer | Role::Admin))
    }

    fn is_unlimited(&self, address: IpAddr) -> bool {
        contain(&self.limits.unlimited, address)
    }
}
