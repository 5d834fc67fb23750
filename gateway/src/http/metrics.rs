//! Prometheus metrics of the gateway.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::StatusCode;
use engine::UnixMillis;
use engine::types::gate::GateView;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Metric, Registry, Unit};
use telemetry::metrics::{BucketLayout, Histogram};
use telemetry::traces::Span;

use super::problem::ErrorCode;
use super::stream_metrics::StreamMetrics;
use super::time;

type LatencyFamily = Family<RequestLabels, Histogram, fn() -> Histogram>;

const STATUS_CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];

/// The gateway's metrics. Label values come from fixed sets or name a gate, which bounds cardinality.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    /// When the metrics were created. All counters count from this time.
    pub(crate) started_at: UnixMillis,
    reservation_outcomes: ReservationOutcomeCounters,
    webhook_outcomes: Family<OutcomeLabels, Counter>,
    bot_challenge_outcomes: Family<OutcomeLabels, Counter>,
    pub(crate) signatures_skipped: Counter,
    pub(crate) attempts_waited: Counter,
    gate_visitors: Family<GateLabels, Gauge>,
    gate_arrivals: Family<GateNameLabels, Counter>,
    gate_entries: Family<GateNameLabels, Counter>,
    pub(crate) gate_failed_open: Counter,
    latency: LatencyFamily,
    requests_in_flight: Family<ListenerLabels, Gauge>,
    pub(crate) requests_shed: Counter,
    pub(crate) panics: Counter,
    pub(crate) open_connections: Gauge,
    pub(crate) connections_refused: Counter,
    pub(crate) connections_evicted: Counter,
    connections_slow: Family<SlowClientLabels, Counter>,
    connections_aborted: Family<ReasonLabels, Counter>,
    refused_by_limit: Family<LimitLabels, Counter>,
    pub(crate) streams: StreamMetrics,
    handshakes_failed: Family<ReasonLabels, Counter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabels {
    outcome: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    reason: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct GateLabels {
    gate: String,
    status: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct GateNameLabels {
    gate: String,
}

/// `with` is the stage in which a slow client timed out: sending a request or reading a response.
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
struct ListenerLabels {
    listener: &'static str,
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Metrics {
        let registry = registry.sub_registry_with_prefix("flashsale");
        let streams = StreamMetrics::register(registry);
        let build_info = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
        registry.register("build", "Version of this binary", build_info);
        let reservations =
            register_new(registry, "attempts", "Reservation and purchase attempts, by outcome");
        let webhook_outcomes = register_new(
            registry,
            "webhooks",
            "Webhook events received from the payment provider, by outcome",
        );
        let bot_challenge_outcomes =
            register_new(registry, "challenges", "Challenges issued and verified, by outcome");
        let signatures_skipped =
            register_new(registry, "jwt_signatures_skipped", "Attempts refused without a signature check");
        let attempts_waited = register_new(
            registry,
            "jwt_attempts_waited",
            "Attempts that waited for others to take the free units",
        );
        let gate_visitors = register_new(registry, "gate_visitors", "Visitors of a gate, by status");
        let gate_arrivals = register_new(registry, "gate_arrivals", "Visitors who got a place or a pass");
        let gate_entries = register_new(registry, "gate_entries", "Passes that reached their visitors");
        let gate_failed_open = register_new(registry, "gate_failed_open", "Passes issued without a quorum");

        let http = registry.sub_registry_with_prefix("http");
        let latency: LatencyFamily = Family::new_with_constructor(|| Histogram::new(BucketLayout::LATENCY));
        let help = "Time from receiving a request's headers to its response";
        http.register_with_unit("request_duration", help, Unit::Seconds, latency.clone());
        let metrics = Metrics {
            started_at: time::now(),
            reservation_outcomes: ReservationOutcomeCounters::new(&reservations),
            webhook_outcomes,
            bot_challenge_outcomes,
            signatures_skipped,
            attempts_waited,
            gate_visitors,
            gate_arrivals,
            gate_entries,
            gate_failed_open,
            latency,
            requests_in_flight: register_new(
                http,
                "requests_in_flight",
                "Requests in flight, excluding payment provider webhooks",
            ),
            requests_shed: register_new(http, "requests_shed", "Requests shed before any work was done"),
            panics: register_new(http, "request_panics", "Requests whose handler panicked"),
            open_connections: register_new(http, "connections", "Open connections"),
            connections_refused: register_new(
                http,
                "connections_refused",
                "Connections refused at the connection limit",
            ),
            connections_evicted: register_new(
                http,
                "connections_evicted",
                "Connections closed at the connection limit to admit a new client",
            ),
            connections_slow: register_new(
                http,
                "connections_slow",
                "Connections closed because the client was too slow, by stage",
            ),
            connections_aborted: register_new(
                http,
                "connections_aborted",
                "HTTP/2 connections closed because of what the client sent, by reason",
            ),
            refused_by_limit: register_new(
                http,
                "limited",
                "Requests refused, by the limit that refused them",
            ),
            streams,
            handshakes_failed: register_new(
                http,
                "tls_handshakes_failed",
                "Failed TLS handshakes, by reason",
            ),
        };

        for outcome in ["taken", "unknown", "ignored", "refused", "unavailable"] {
            metrics.webhook_outcomes.get_or_create_owned(&OutcomeLabels { outcome });
        }
        for outcome in ["given", "solved", "wrong", "unjudged"] {
            metrics.bot_challenge_outcomes.get_or_create_owned(&OutcomeLabels { outcome });
        }
        for stage in ["answer", "first_request", "next_request"] {
            metrics.connections_slow.get_or_create_owned(&SlowClientLabels { with: stage });
        }
        for reason in ["flood", "protocol_error"] {
            metrics.connections_aborted.get_or_create_owned(&ReasonLabels { reason });
        }
        for reason in ["closed", "failed", "plain", "slow"] {
            metrics.handshakes_failed.get_or_create_owned(&ReasonLabels { reason });
        }
        metrics
    }

    /// Counts a successful reservation request. `replayed` means that it repeated an earlier idempotency key.
    pub(crate) fn record_reservation_granted(&self, replayed: bool) {
        let counter =
            if replayed { &self.reservation_outcomes.replayed } else { &self.reservation_outcomes.granted };
        counter.inc();
    }

    /// Counts a refused or failed reservation request.
    pub(crate) fn record_reservation_refused(&self, code: ErrorCode) {
        self.reservation_outcomes.refused(code).inc();
    }

    pub(crate) fn record_handshake_failure(&self, reason: &'static str) {
        self.handshakes_failed.get_or_create(&ReasonLabels { reason }).inc();
    }

    pub(crate) fn record_aborted_connection(&self, reason: &'static str) {
        self.connections_aborted.get_or_create(&ReasonLabels { reason }).inc();
    }

    /// Returns the counter of connections and HTTP/2 streams that were closed because the client timed out in `stage`.
    pub(crate) fn slow_clients(&self, stage: &'static str) -> Counter {
        self.connections_slow.get_or_create_owned(&SlowClientLabels { with: stage })
    }

    pub(crate) fn record_webhook(&self, outcome: &'static str) {
        self.webhook_outcomes.get_or_create(&OutcomeLabels { outcome }).inc();
    }

    pub(crate) fn record_challenge(&self, outcome: &'static str) {
        self.bot_challenge_outcomes.get_or_create(&OutcomeLabels { outcome }).inc();
    }

    pub(crate) fn set_gate_visitors(&self, gate: &GateView) {
        for (status, count) in [
            ("waiting", gate.queue.waiting_count),
            ("absent", gate.extension.absent_count),
            ("active", gate.queue.active_count),
            ("active_by_code", gate.code_pass_count),
        ] {
            let labels = GateLabels { gate: gate.name.to_string(), status };
            if gate.is_deleted {
                self.gate_visitors.remove(&labels);
            } else {
                self.gate_visitors.get_or_create(&labels).set(count.into());
            }
        }

        let labels = GateNameLabels { gate: gate.name.to_string() };
        for (family, total) in
            [(&self.gate_arrivals, gate.extension.arrived_total), (&self.gate_entries, gate.entered_total())]
        {
            if gate.is_deleted {
                family.remove(&labels);
            } else {
                family.get_or_create(&labels).inner().store(total, std::sync::atomic::Ordering::Relaxed);
            }
        }
    }

    /// Returns the counter of requests refused by `limit`.
    pub(crate) fn refusal_counter(&self, limit: &'static str) -> Counter {
        self.refused_by_limit.get_or_create_owned(&LimitLabels { limit })
    }

    /// Returns the number of requests that `limit` has refused, without creating its series.
    pub(crate) fn refusal_count(&self, limit: &'static str) -> u64 {
        self.refused_by_limit.get(&LimitLabels { limit }).map_or(0, |counter| counter.get())
    }

    /// Returns the number of reservation and purchase requests with each outcome.
    pub(crate) fn reservation_outcome_counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let counters = &self.reservation_outcomes;
        let refused = ErrorCode::ALL.into_iter().map(|code| (code.as_str(), counters.refused(code).get()));
        [("granted", counters.granted.get()), ("replayed", counters.replayed.get())]
            .into_iter()
            .chain(refused)
    }

    /// Returns a route's latency histogram for each status class that has occurred.
    pub(crate) fn latency_histograms(&self, method: &'static str, route: &'static str) -> Vec<Histogram> {
        let histogram =
            |status| self.latency.get(&RequestLabels { method, route, status }).as_deref().cloned();
        STATUS_CLASSES.into_iter().filter_map(histogram).collect()
    }

    /// Returns the gauge of requests in flight on `listener`.
    pub(crate) fn in_flight_gauge(&self, listener: &'static str) -> Gauge {
        self.requests_in_flight.get_or_create_owned(&ListenerLabels { listener })
    }

    /// Returns the latency histograms of one route.
    pub(crate) fn route_metrics(&self, method: &'static str, route: &'static str) -> Arc<RouteMetrics> {
        Arc::new(RouteMetrics {
            method,
            route,
            latency: self.latency.clone(),
            by_status_class: Default::default(),
        })
    }
}

fn register_new<M: Metric + Clone + Default>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register(name, help, metric.clone());
    metric
}

/// The latency histograms of one route, one per status class, cached after the first lookup.
pub(crate) struct RouteMetrics {
    method: &'static str,
    route: &'static str,
    latency: LatencyFamily,
    by_status_class: [OnceLock<Histogram>; 5],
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
        let histogram = self.by_status_class[class].get_or_init(|| self.latency.get_or_create_owned(&labels));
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

/// One counter per outcome of a reservation or purchase request. Most requests in a sale are refused, so for
/// speed the refusal counters are indexed by error code instead of looked up by label.
#[derive(Clone, Debug)]
struct ReservationOutcomeCounters {
    granted: Counter,
    replayed: Counter,
    refused: [Counter; ErrorCode::ALL.len()],
}

impl ReservationOutcomeCounters {
    /// Creates all series of `family` up front, because Prometheus's `rate()` needs an initial sample.
    fn new(family: &Family<OutcomeLabels, Counter>) -> ReservationOutcomeCounters {
        let counter = |outcome| family.get_or_create_owned(&OutcomeLabels { outcome });
        let refused = |code: ErrorCode| {
            if code.is_request_error() { counter(code.as_str()) } else { Counter::default() }
        };
        ReservationOutcomeCounters {
            granted: counter("granted"),
            replayed: counter("replayed"),
            refused: ErrorCode::ALL.map(refused),
        }
    }

    fn refused(&self, code: ErrorCode) -> &Counter {
        &self.refused[code as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_code_has_its_own_counter() {
        let family = Family::default();
        let outcomes = ReservationOutcomeCounters::new(&family);
        for code in ErrorCode::ALL.into_iter().filter(|code| code.is_request_error()) {
            outcomes.refused(code).inc();
            assert_eq!(family.get_or_create(&OutcomeLabels { outcome: code.as_str() }).get(), 1, "{code:?}");
        }
    }
}
