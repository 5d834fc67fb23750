//! Prometheus metrics of the gateway.

mod outcomes;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::StatusCode;
use outcomes::{OutcomeCounters, OutcomeLabel};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Registry, Unit};
use telemetry::metrics::{Histogram, Scale};
use telemetry::traces::Span;

use crate::problem::Code;
use crate::streams::StreamMetrics;

/// The gateway's metrics. All label values come from fixed sets, which bounds cardinality.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    attempts: OutcomeCounters,
    webhooks: Family<OutcomeLabel, Counter>,
    challenges: Family<OutcomeLabel, Counter>,
    requests: Family<RequestLabels, Histogram, fn() -> Histogram>,
    pub(crate) in_flight: Family<ListenerLabels, Gauge>,
    pub(crate) shed: Counter,
    pub(crate) panics: Counter,
    pub(crate) connections: Gauge,
    pub(crate) connections_refused: Counter,
    connections_slow: Family<SlowClientLabels, Counter>,
    limited: Family<LimitLabels, Counter>,
    pub(crate) streams: StreamMetrics,
    handshakes_failed: Family<ReasonLabels, Counter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    reason: &'static str,
}

/// The stage in which a slow client timed out.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct SlowClientLabels {
    with: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    method: &'static str,
    route: &'static str,
    status: &'static str,
}

/// The limit that refused a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LimitLabels {
    limit: &'static str,
}

/// The listener that received a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct ListenerLabels {
    pub(crate) listener: &'static str,
}

impl Metrics {
    /// Creates and registers the metrics.
    pub(crate) fn register(registry: &mut Registry) -> Metrics {
        let registry = registry.sub_registry_with_prefix("flashsale");
        let attempts = Family::default();
        let metrics = Metrics {
            attempts: OutcomeCounters::new(&attempts),
            webhooks: Family::default(),
            challenges: Family::default(),
            requests: Family::new_with_constructor(|| Histogram::new(Scale::LATENCY)),
            in_flight: Family::default(),
            shed: Counter::<u64, AtomicU64>::default(),
            panics: Counter::default(),
            connections: Gauge::default(),
            connections_refused: Counter::default(),
            connections_slow: Family::default(),
            limited: Family::default(),
            streams: StreamMetrics::register(registry),
            handshakes_failed: Family::default(),
        };
        for outcome in ["taken", "unknown", "ignored", "refused", "unavailable"] {
            metrics.webhooks.get_or_create_owned(&OutcomeLabel { outcome });
        }
        for outcome in ["given", "solved", "wrong", "unjudged"] {
            metrics.challenges.get_or_create_owned(&OutcomeLabel { outcome });
        }
        for with in ["answer", "first_request", "next_request"] {
            metrics.connections_slow.get_or_create_owned(&SlowClientLabels { with });
        }
        for reason in ["closed", "failed", "plain", "slow"] {
            metrics.handshakes_failed.get_or_create_owned(&ReasonLabels { reason });
        }
        let build = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
        registry.register("build", "Version of this binary", build);
        registry.register("attempts", "Reservation and purchase attempts, by outcome", attempts);
        registry.register(
            "webhooks",
            "Webhook events received from the payment provider, by outcome",
            metrics.webhooks.clone(),
        );
        let challenges = metrics.challenges.clone();
        registry.register("challenges", "Challenges issued and verified, by outcome", challenges);
        let http = registry.sub_registry_with_prefix("http");
        http.register_with_unit(
            "request_duration",
            "Time from receiving a request's headers to its response",
            Unit::Seconds,
            metrics.requests.clone(),
        );
        http.register(
            "requests_in_flight",
            "Requests in flight, excluding payment provider webhooks",
            metrics.in_flight.clone(),
        );
        http.register("requests_shed", "Requests shed before any work was done", metrics.shed.clone());
        http.register("request_panics", "Requests whose handler panicked", metrics.panics.clone());
        http.register("connections", "Open connections", metrics.connections.clone());
        let refused = metrics.connections_refused.clone();
        http.register("connections_refused", "Connections refused at the connection limit", refused);
        let slow = metrics.connections_slow.clone();
        http.register(
            "connections_slow",
            "Connections closed because the client was too slow, by stage",
            slow,
        );
        http.register("limited", "Requests refused, by the limit that refused them", metrics.limited.clone());
        let failed = metrics.handshakes_failed.clone();
        http.register("tls_handshakes_failed", "Failed TLS handshakes, by reason", failed);
        metrics
    }

    /// Counts a granted attempt or its replay.
    pub(crate) fn granted(&self, replayed: bool) {
        let counter = if replayed { &self.attempts.replayed } else { &self.attempts.granted };
        counter.inc();
    }

    /// Counts a refused or failed attempt.
    pub(crate) fn refused(&self, code: Code) {
        self.attempts.refused(code).inc();
    }

    pub(crate) fn handshake_failed(&self, reason: &'static str) {
        self.handshakes_failed.get_or_create(&ReasonLabels { reason }).inc();
    }

    /// Counts a connection closed because the client was too slow. `with` names the stage that timed out.
    pub(crate) fn slow_client(&self, with: &'static str) {
        self.connections_slow.get_or_create(&SlowClientLabels { with }).inc();
    }

    /// Counts a provider webhook by outcome.
    pub(crate) fn webhook(&self, outcome: &'static str) {
        self.webhooks.get_or_create(&OutcomeLabel { outcome }).inc();
    }

    /// Counts a challenge by outcome.
    pub(crate) fn challenge(&self, outcome: &'static str) {
        self.challenges.get_or_create(&OutcomeLabel { outcome }).inc();
    }

    /// Returns the counter of requests refused by `limit`.
    pub(crate) fn refused_by(&self, limit: &'static str) -> Counter {
        self.limited.get_or_create_owned(&LimitLabels { limit })
    }

    /// Returns the latency histograms of one route.
    pub(crate) fn route(&self, method: &'static str, route: &'static str) -> Arc<RouteMetrics> {
        Arc::new(RouteMetrics { method, route, requests: self.requests.clone(), classes: Default::default() })
    }
}

/// The latency histograms of one route, one per status class, cached after the first lookup.
pub(crate) struct RouteMetrics {
    method: &'static str,
    route: &'static str,
    requests: Family<RequestLabels, Histogram, fn() -> Histogram>,
    classes: [OnceLock<Histogram>; 5],
}

impl RouteMetrics {
    /// Records a response's latency and annotates the current span.
    pub(crate) fn observe(&self, status: StatusCode, elapsed: Duration) {
        if let Some(span) = Span::current() {
            self.annotate_span(&span, status);
        }
        let (class, status) = match status.as_u16() {
            ..200 => (0, "1xx"),
            200..300 => (1, "2xx"),
            300..400 => (2, "3xx"),
            400..500 => (3, "4xx"),
            500.. => (4, "5xx"),
        };
        let labels = RequestLabels { method: self.method, route: self.route, status };
        let histogram = self.classes[class].get_or_init(|| self.requests.get_or_create_owned(&labels));
        histogram.record_duration(elapsed);
    }

    fn annotate_span(&self, span: &Span, status: StatusCode) {
        span.rename(format!("{} {}", self.method, self.route));
        span.set_attribute("http.route", self.route);
        span.set_attribute("http.response.status_code", i64::from(status.as_u16()));
        if status.is_server_error() {
            span.set_error();
        }
    }
}
