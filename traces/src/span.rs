//! Trace spans.

use std::borrow::Cow;

use opentelemetry::trace::{FutureExt, SpanBuilder, SpanKind, Status, TraceContextExt, Tracer};
use opentelemetry::{Context, KeyValue, global};

use crate::parent::Carried;

/// A trace span. It ends when its last clone is dropped.
#[derive(Clone, Debug)]
pub struct Span(Context);

impl Span {
    /// Starts a span for an incoming request if it is sampled. The sampled flag in `traceparent` is honored
    /// only if the caller `is_trusted`, so that other clients cannot force every request to be traced.
    pub fn of_request<'a>(traceparent: impl FnOnce() -> Option<&'a str>, believed: bool) -> Option<Span> {
        if !crate::is_on() {
            return None;
        }
        let parent = traceparent().and_then(Carried::read);
        let is_traced = match &parent {
            Some((_, is_traced)) if believed => *is_traced,
            _ => crate::is_next(),
        };
        is_traced.then(|| match parent {
            Some((parent, _)) => Span::within(&parent, "request", SpanKind::Server),
            None => Span::begin(&Context::new(), "request", SpanKind::Server),
        })
    }

    /// Starts a span for a request forwarded by another node.
    pub fn from_afar(parent: Carried, name: &'static str) -> Option<Span> {
        crate::is_on().then(|| Span::within(&parent, name, SpanKind::Server))
    }

    /// Starts a span for background work on the entity `id`, if that id is sampled. The id is also the trace
    /// id, so work on successive leaders joins one trace. Its last eight bytes must be random.
    pub fn of_thing(id: [u8; 16], name: &'static str) -> Option<Span> {
        let [.., a, b, c, d, e, f, g, h] = id;
        let random = [a, b, c, d, e, f, g, h];
        let mut parent = [0; 24];
        parent[..16].copy_from_slice(&id);
        parent[16..].copy_from_slice(&random);
        let is_chosen = crate::is_chosen(u64::from_be_bytes(random));
        is_chosen.then(|| Span::within(&Carried(parent), name, SpanKind::Client))
    }

    fn within(parent: &Carried, name: &'static str, kind: SpanKind) -> Span {
        Span::begin(&Context::new().with_remote_span_context(parent.parent()), name, kind)
    }

    fn begin(parent: &Context, name: &'static str, kind: SpanKind) -> Span {
        let builder = SpanBuilder::from_name(name).with_kind(kind);
        let span = global::tracer("flashsale").build_with_context(builder, parent);
        Span(parent.with_span(span))
    }

    /// Renames the span.
    pub fn rename(&self, name: impl Into<Cow<'static, str>>) {
        self.0.span().update_name(name);
    }

    /// Sets an attribute.
    pub fn note(&self, name: &'static str, value: impl Into<opentelemetry::Value>) {
        self.0.span().set_attribute(KeyValue::new(name, value));
    }

    /// Marks the span as failed.
    pub fn fail(&self) {
        self.0.span().set_status(Status::error(""));
    }

    /// Returns the current span, or `None` if the task is not traced.
    pub fn current() -> Option<Span> {
        let current = || Context::map_current(|context| context.has_active_span().then(|| context.clone()));
        if crate::is_on() { current().map(Span) } else { None }
    }
}

/// Runs `work` inside `span`, if there is one.
pub async fn during<F: Future>(span: Option<Span>, work: F) -> F::Output {
    match span {
        None => work.await,
        Some(span) => work.with_context(span.0).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_crowd_that_wants_to_be_traced_only_its_share_is() {
        crate::choose(1_000);
        let wanted = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let unwanted = wanted.replace("-01", "-00");
        let traced = |parent: &str, believed| {
            (0..1_000).filter(|_| Span::of_request(|| Some(parent), believed).is_some()).count()
        };
        assert_eq!((traced(wanted, true), traced(&unwanted, true)), (1_000, 0));
        assert_eq!((traced(wanted, false), traced(&unwanted, false)), (1, 1));
    }
}
