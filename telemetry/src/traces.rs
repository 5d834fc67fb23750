//! Sampled distributed tracing. This module lets the `gateway`, `node` and `payment` crates add spans to one
//! trace without depending on each other or on an exporter.
//!
//! Tracing is off until [`set_sample_interval`] is called. While it is off, requesting a span costs one
//! atomic load.

use std::borrow::Cow;
use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

use opentelemetry::Context;
use opentelemetry::trace::{SpanContext, SpanId, Status, TraceContextExt, TraceFlags, TraceId, TraceState};
use tracing::Instrument;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// The `tracing` target of sampled spans. The subscriber must pass spans with this target to a
/// `tracing-opentelemetry` layer.
pub const SPAN_TARGET: &str = "telemetry::traces";

/// One in this many requests is traced. 0 disables tracing.
static SAMPLE_INTERVAL: AtomicU64 = AtomicU64::new(0);

/// Traces one in `interval` requests, plus those that a trusted caller marks as sampled. 0 disables tracing.
pub fn set_sample_interval(interval: u64) {
    SAMPLE_INTERVAL.store(interval, Ordering::Relaxed);
}

fn is_enabled() -> bool {
    SAMPLE_INTERVAL.load(Ordering::Relaxed) != 0
}

/// Counts a request on this thread and returns whether it is sampled.
fn sample_next_request() -> bool {
    thread_local! {
        static REQUEST_COUNT: Cell<u64> = const { Cell::new(0) };
    }
    let interval = SAMPLE_INTERVAL.load(Ordering::Relaxed);
    let count = REQUEST_COUNT.replace(REQUEST_COUNT.get().wrapping_add(1));
    interval != 0 && count.is_multiple_of(interval)
}

/// Returns whether an id with these `random_bits` is sampled. Nodes with the same sample interval sample the
/// same ids.
fn is_id_sampled(random_bits: u64) -> bool {
    let interval = SAMPLE_INTERVAL.load(Ordering::Relaxed);
    interval != 0 && random_bits.is_multiple_of(interval)
}

/// A trace span. It ends when its last clone is dropped.
#[derive(Clone, Debug)]
pub struct Span(tracing::Span);

impl Span {
    /// Starts a span for an incoming request if it is sampled. The sampled flag in `traceparent` is honored
    /// only if the caller `is_trusted`, so that other clients cannot force every request to be traced.
    pub fn for_request<'a>(traceparent: impl FnOnce() -> Option<&'a str>, is_trusted: bool) -> Option<Span> {
        if !is_enabled() {
            return None;
        }
        let parent = traceparent().and_then(TraceParent::parse);
        let is_sampled = match &parent {
            Some((_, is_sampled)) if is_trusted => *is_sampled,
            _ => sample_next_request(),
        };
        is_sampled.then(|| Span::start(parent.map(|(parent, _)| parent), "request", "server"))
    }

    /// Starts a span for a request forwarded by another node.
    pub fn for_forwarded_request(parent: TraceParent, name: &'static str) -> Option<Span> {
        is_enabled().then(|| Span::start(Some(parent), name, "server"))
    }

    /// Starts a span for background work on the entity `id`, such as a reservation, if that id is sampled.
    /// The id is also the trace id, so the work of all nodes joins one trace. The id's last eight bytes must
    /// be random.
    pub fn for_entity(id: [u8; 16], name: &'static str) -> Option<Span> {
        let [.., a, b, c, d, e, f, g, h] = id;
        let random_bits = [a, b, c, d, e, f, g, h];
        let mut parent = [0; 24];
        parent[..16].copy_from_slice(&id);
        parent[16..].copy_from_slice(&random_bits);
        let is_sampled = is_id_sampled(u64::from_be_bytes(random_bits));
        is_sampled.then(|| Span::start(Some(TraceParent(parent)), name, "client"))
    }

    fn start(remote_parent: Option<TraceParent>, name: &'static str, kind: &'static str) -> Span {
        let span = tracing::info_span!(target: SPAN_TARGET, parent: None, "sampled", otel.name = name, otel.kind = kind);
        if let Some(parent) = remote_parent {
            // Ignore the error, which occurs only if no layer exports the span.
            let _ = span.set_parent(Context::new().with_remote_span_context(parent.span_context()));
        }
        Span(span)
    }

    pub fn rename(&self, name: impl Into<Cow<'static, str>>) {
        // Use OpenTelemetry directly: tracing-opentelemetry ignores a new `otel.name` on an entered span.
        self.0.context().span().update_name(name);
    }

    pub fn set_attribute(&self, name: &'static str, value: impl Into<opentelemetry::Value>) {
        self.0.set_attribute(name, value);
    }

    pub fn set_error(&self) {
        self.0.set_status(Status::error(""));
    }

    /// Returns the current span, or `None` if the task is not traced.
    pub fn current() -> Option<Span> {
        (is_enabled() && Context::map_current(Context::has_active_span))
            .then(|| Span(tracing::Span::current()))
    }
}

/// Runs `work` inside `span`, if there is one.
pub async fn in_span<F: Future>(span: Option<Span>, work: F) -> F::Output {
    match span {
        None => work.await,
        Some(span) => work.instrument(span.0).await,
    }
}

/// The trace id (16 bytes) and span id (8 bytes) of a parent span, as sent between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent(pub [u8; 24]);

impl TraceParent {
    /// Returns the ids of the current span, or `None` if it is not sampled.
    pub fn current() -> Option<TraceParent> {
        if !is_enabled() {
            return None;
        }
        Context::map_current(|context| {
            let span = context.span();
            let span = span.span_context();
            span.is_sampled().then(|| TraceParent::from_span_context(span))
        })
    }

    fn from_span_context(span: &SpanContext) -> TraceParent {
        let mut bytes = [0; 24];
        bytes[..16].copy_from_slice(&span.trace_id().to_bytes());
        bytes[16..].copy_from_slice(&span.span_id().to_bytes());
        TraceParent(bytes)
    }

    /// Parses a `traceparent` header (W3C Trace Context, section 3.2) and also returns its sampled flag.
    /// Returns `None` if it is malformed.
    fn parse(traceparent: &str) -> Option<(TraceParent, bool)> {
        let (version, rest) = traceparent.split_once('-')?;
        let (ids, flags) = rest.split_at_checked(50)?;
        let is_extension = |suffix: &str| version != "00" && suffix.starts_with('-');
        let (flags, suffix) = flags.split_at_checked(2)?;
        let is_well_formed =
            version.len() == 2 && version != "ff" && (suffix.is_empty() || is_extension(suffix));
        let (trace_id, span_id) = ids.strip_suffix('-')?.split_once('-')?;
        let is_hex = |text: &str| text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if !is_well_formed
            || trace_id.len() != 32
            || ![version, trace_id, span_id, flags].into_iter().all(is_hex)
        {
            return None;
        }
        let trace_id = TraceId::from_hex(trace_id).ok()?;
        let span_id = SpanId::from_hex(span_id).ok()?;
        let is_sampled = u8::from_str_radix(flags, 16).ok()? & 1 == 1;
        let parent = SpanContext::new(trace_id, span_id, TraceFlags::SAMPLED, true, TraceState::NONE);
        parent.is_valid().then(|| (TraceParent::from_span_context(&parent), is_sampled))
    }

    /// Returns the trace id in hexadecimal.
    pub fn trace_id(&self) -> String {
        self.span_context().trace_id().to_string()
    }

    pub fn to_header(&self) -> String {
        let parent = self.span_context();
        format!("00-{}-{}-01", parent.trace_id(), parent.span_id())
    }

    fn span_context(&self) -> SpanContext {
        let (trace_id, span_id) = self.0.split_at(16);
        let trace_id = TraceId::from_bytes(trace_id.try_into().expect("16 of 24 bytes"));
        let span_id = SpanId::from_bytes(span_id.try_into().expect("8 of 24 bytes"));
        SpanContext::new(trace_id, span_id, TraceFlags::SAMPLED, true, TraceState::NONE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_callers_cannot_force_sampling() {
        set_sample_interval(1_000);
        let sampled = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let unsampled = sampled.replace("-01", "-00");
        let count_traced = |parent: &str, is_trusted| {
            (0..1_000).filter(|_| Span::for_request(|| Some(parent), is_trusted).is_some()).count()
        };
        assert_eq!((count_traced(sampled, true), count_traced(&unsampled, true)), (1_000, 0));
        assert_eq!((count_traced(sampled, false), count_traced(&unsampled, false)), (1, 1));
    }

    #[test]
    fn traceparent_header_round_trips() {
        let header = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let (parent, is_sampled) = TraceParent::parse(header).expect("example from the specification");
        assert!(is_sampled && parent.to_header() == header);
        let (_, is_sampled) = TraceParent::parse(&header.replace("-01", "-00")).expect("valid header");
        assert!(!is_sampled);
        assert!(TraceParent::parse(&format!("cc{}-what-the-future-will-be-like", &header[2..])).is_some());
    }

    #[test]
    fn malformed_header_is_rejected() {
        let valid = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let zeros = |digits: &str| valid.replace(digits, &"0".repeat(digits.len()));
        for invalid in [
            "",
            "00",
            &valid[..54],
            &format!("{valid}-more"),
            &valid.to_uppercase(),
            &valid.replace("00-", "ff-"),
            &valid.replace('-', "_"),
            &valid.replace("0af7", "0xf7"),
            &zeros("0af7651916cd43dd8448eb211c80319c"),
            &zeros("b7ad6b7169203331"),
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b716920333é-01",
        ] {
            assert_eq!(TraceParent::parse(invalid), None, "{invalid}");
        }
    }
}
