//! Trace context propagation: the `traceparent` header between services, and 24 bytes between nodes.

use opentelemetry::Context;
use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TraceState};

/// The trace id (16 bytes) and span id (8 bytes) of a parent span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent(pub [u8; 24]);

impl TraceParent {
    /// Returns the ids of the current span, or `None` if it is not sampled.
    pub fn current() -> Option<TraceParent> {
        if !crate::traces::is_enabled() {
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
    pub(crate) fn parse(traceparent: &str) -> Option<(TraceParent, bool)> {
        let (version, rest) = traceparent.split_once('-')?;
        let (ids, flags) = rest.split_at_checked(50)?;
        let is_extension = |suffix: &str| version != "00" && suffix.starts_with('-');
        let (flags, suffix) = flags.split_at_checked(2)?;
        let is_well_formed =
            version.len() == 2 && version != "ff" && (suffix.is_empty() || is_extension(suffix));
        let (trace, span) = ids.strip_suffix('-')?.split_once('-')?;
        let is_hex = |text: &str| text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if !is_well_formed || trace.len() != 32 || ![version, trace, span, flags].into_iter().all(is_hex) {
            return None;
        }
        let (trace, span) = (TraceId::from_hex(trace).ok()?, SpanId::from_hex(span).ok()?);
        let is_sampled = u8::from_str_radix(flags, 16).ok()? & 1 == 1;
        let parent = SpanContext::new(trace, span, TraceFlags::SAMPLED, true, TraceState::NONE);
        parent.is_valid().then(|| (TraceParent::from_span_context(&parent), is_sampled))
    }

    /// Returns the trace id in hexadecimal.
    pub fn trace_id(&self) -> String {
        self.span_context().trace_id().to_string()
    }

    /// Formats a `traceparent` header value.
    pub fn to_header(&self) -> String {
        let parent = self.span_context();
        format!("00-{}-{}-01", parent.trace_id(), parent.span_id())
    }

    pub(crate) fn span_context(&self) -> SpanContext {
        let (trace, span) = self.0.split_at(16);
        let trace = TraceId::from_bytes(trace.try_into().expect("16 of 24 bytes"));
        let span = SpanId::from_bytes(span.try_into().expect("8 of 24 bytes"));
        SpanContext::new(trace, span, TraceFlags::SAMPLED, true, TraceState::NONE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_round_trips() {
        let header = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let (parent, is_sampled) = TraceParent::parse(header).expect("example from the specification");
        assert!(is_sampled && parent.to_header() == header);
        let (_, is_sampled) = TraceParent::parse(&header.replace("-01", "-00")).expect("valid header");
        assert!(!is_sampled);
        assert!(TraceParent::parse(&format!("cc{}-what-the-future-will-be-like", &header[2..])).is_some());
    }

    #[test]
    fn malformed_header_is_rejected() {
        let good = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let zeros = |digits: &str| good.replace(digits, &"0".repeat(digits.len()));
        for invalid in [
            "",
            "00",
            &good[..54],
            &format!("{good}-more"),
            &good.to_uppercase(),
            &good.replace("00-", "ff-"),
            &good.replace('-', "_"),
            &good.replace("0af7", "0xf7"),
            &zeros("0af7651916cd43dd8448eb211c80319c"),
            &zeros("b7ad6b7169203331"),
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b716920333é-01",
        ] {
            assert_eq!(TraceParent::parse(invalid), None, "{invalid}");
        }
    }
}
