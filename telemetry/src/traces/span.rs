//! Trace spans.

use std::borrow::Cow;

use opentelemetry::trace::{FutureExt, SpanBuilder, SpanKind, Status, TraceContextExt, Tracer};
use opentelemetry::{Context, KeyValue, global};

use crate::traces::parent::TraceParent;

/// A trace span. It ends when its last clone is dropped.
#[derive(Clone, Debug)]
pub struct Span(Context);

impl Span {
    /// Starts a span for an incoming request if it is sampled. The sampled flag in `traceparent` is honored
    /// only if the caller `is_trusted`, so that other clients cannot force every request to be traced.
    pub fn for_request<'a>(traceparent: impl FnOnce() -> Option<&'a str>, is_trusted: bool) -> Option<Span> {
        if !crate::traces::is_enabled() {
            return None;
        }
        let parent = traceparent().and_then(TraceParent::parse);
        let is_sampled = match &parent {
            Some((_, is_sampled)) if is_trusted => *is_sampled,
            _ => crate::traces::sample_next_request(),
        };
        is_sampled.then(|| match parent {
            Some((parent, _)) => Span::with_remote_parent(&parent, "request", SpanKind::Server),
            None => Span::start(&Context::new(), "request", SpanKind::Server),
        })
    }

    /// Starts a span for a request forwarded by another node.
    pub fn for_forwarded(parent: TraceParent, name: &'static str) -> Option<Span> {
        crate::traces::is_enabled().then(|| Span::with_remote_parent(&parent, name, SpanKind::Server))
    }

    /// Starts a span for background work on the entity `id`, if that id is sampled. The id is also the trace
    /// id, so work on successive leaders joins one trace. Its last eight bytes must be random.
    pub fn for_entity(id: [u8; 16], name: &'static str) -> Option<Span> {
        let [.., a, b, c, d, e, f, g, h] = id;
        let random = [a, b, c, d, e, f, g, h];
        let mut parent = [0; 24];
        parent[..16].copy_from_slice(&id);
        parent[16..].copy_from_slice(&random);
        let is_sampled = crate::traces::is_id_sampled(u64::from_be_bytes(random));
        is_sampled.then(|| Span::with_remote_parent(&TraceParent(parent), name, SpanKind::Client))
    }

    fn with_remote_parent(parent: &TraceParent, name: &'static str, kind: SpanKind) -> Span {
        Span::start(&Context::new().with_remote_span_context(parent.span_context()), name, kind)
    }

    fn start(parent: &Context, name: &'static str, kind: SpanKind) -> Span {
        let builder = SpanBuilder::from_name(name).with_kind(kind);
        let span = global::tracer("flashsale").build_with_context(builder, parent);
        Span(parent.with_span(span))
    }

    /// Renames the span.
    pub fn rename(&self, name: impl Into<Cow<'static, str>>) {
        self.0.span().update_name(name);
    }

    /// Sets an attribute.
    pub fn set_attribute(&self, name: &'static str, value: impl Into<opentelemetry::Value>) {
        self.0.span().set_attribute(KeyValue::new(name, value));
    }

    /// Marks the span as failed.
    pub fn set_error(&self) {
        self.0.span().set_status(Status::error(""));
    }

    /// Returns the current span, or `None` if the task is not traced.
    pub fn current() -> Option<Span> {
        let current = || Context::map_current(|context| context.has_active_span().then(|| context.clone()));
        if crate::traces::is_enabled() { current().map(Span) } else { None }
    }
}

/// Runs `work` inside `span`, if there is one.
pub async fn in_span<F: Future>(span: Option<Span>, work: F) -> F::Output {
    match span {
        None => work.await,
        Some(span) => work.with_context(span.0).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_callers_cannot_force_sampling() {
        crate::traces::set_sample_interval(1_000);
        let sampled = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let unsampled = sampled.replace("-01", "-00");
        let traced = |parent: &str, is_trusted| {
            (0..1_000).filter(|_| Span::for_request(|| Some(parent), is_trusted).is_some()).count()
        };
        assert_eq!((traced(sampled, true), traced(&unsampled, true)), (1_000, 0));
        assert_eq!((traced(sampled, false), traced(&unsampled, false)), (1, 1));
    }
}
