//! Sets up `tracing`. Logs are filtered by `RUST_LOG` and go to stderr; sampled spans go to OpenTelemetry.

use std::fmt;
use std::io::Write as _;

use gateway::RequestId;
use opentelemetry::global::{self, BoxedSpan};
use opentelemetry::trace::{SpanBuilder, Tracer};
pub use telemetry::log_queue::flush;
use telemetry::{log_queue, traces};
use tracing::dispatcher::set_global_default;
use tracing::{Dispatch, Event, Level, Subscriber};
use tracing_subscriber::filter::{FilterExt, filter_fn};
use tracing_subscriber::fmt::format::{self, JsonFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::{EnvFilter, Layer};

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The filter used when `RUST_LOG` is unset.
///
/// openraft's warnings are hidden, because it warns on every failed heartbeat and our Raft transport already
/// logs each outage and recovery once. The payment simulator's `info` lines are hidden, because it logs every
/// injected fault.
const DEFAULT_FILTER: &str = "info,openraft=error,simulator=warn";

/// Installs the global subscriber.
pub fn init(format: LogFormat) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    // Fails only if a subscriber is already installed.
    let _ = set_global_default(build_subscriber(|| log_queue::Stderr, filter, format, is_terminal));
}

/// Prints `text` after the queued log lines. Unlike `eprintln!`, it cannot block a node.
pub fn print_line(text: &str) {
    // A failure to write to stderr cannot be reported anywhere.
    let _ = log_queue::Stderr.write_all(format!("{text}\n").as_bytes());
}

fn build_subscriber<W>(writer: W, filter: EnvFilter, format: LogFormat, use_ansi: bool) -> Dispatch
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let log_layer = tracing_subscriber::fmt::layer().log_internal_errors(true).with_writer(writer);
    let base_formatter = format::format();
    let log_layer = match format {
        LogFormat::Text => log_layer
            .event_format(WithRequestIds { inner: base_formatter.with_ansi(use_ansi), format })
            .boxed(),
        LogFormat::Json => log_layer
            .fmt_fields(JsonFields::new())
            .event_format(WithRequestIds { inner: base_formatter.json(), format })
            .boxed(),
    };

    let span_layer = tracing_opentelemetry::layer()
        .with_tracer(GlobalTracer)
        .with_location(false)
        .with_target(false)
        .with_threads(false)
        .with_tracked_inactivity(false);

    // Each layer has its own filter, so `RUST_LOG` does not affect the spans exported to OpenTelemetry, and
    // those spans are not logged. The level hints let `tracing` skip a disabled log statement cheaply.
    let only_spans =
        filter_fn(|metadata| metadata.target() == traces::SPAN_TARGET).with_max_level_hint(Level::INFO);
    let except_spans =
        filter_fn(|metadata| metadata.target() != traces::SPAN_TARGET).with_max_level_hint(Level::TRACE);
    let log_layer = log_layer.with_filter(filter.and(except_spans));
    tracing_subscriber::registry().with(log_layer).with(span_layer.with_filter(only_spans)).into()
}

/// A tracer that looks up the global tracer provider anew for each span, because the provider is not yet
/// installed when the subscriber is built.
struct GlobalTracer;

impl Tracer for GlobalTracer {
    type Span = BoxedSpan;

    fn build_with_context(&self, builder: SpanBuilder, parent: &opentelemetry::Context) -> BoxedSpan {
        global::tracer("flashsale").build_with_context(builder, parent)
    }
}

/// An event formatter that appends the current request id and trace id.
///
/// A span per request would do the same, but would slow down every request, including requests that log
/// nothing.
struct WithRequestIds<L> {
    inner: L,
    format: LogFormat,
}

impl<S, N, L> FormatEvent<S, N> for WithRequestIds<L>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    L: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let request_id_field = RequestId::current().map(|request| ("request_id", request.to_string()));
        let trace_id_field = traces::TraceParent::current().map(|trace| ("trace_id", trace.trace_id()));
        if request_id_field.is_none() && trace_id_field.is_none() {
            return self.inner.format_event(context, writer, event);
        }

        let mut line = String::new();
        self.inner.format_event(context, Writer::new(&mut line), event)?;
        let (line, suffix) = match self.format {
            LogFormat::Text => (line.trim_end(), ""),
            LogFormat::Json => (line.trim_end().strip_suffix('}').unwrap_or_default(), "}"),
        };

        write!(writer, "{line}")?;
        // Neither value needs escaping in either format.
        for (name, value) in request_id_field.into_iter().chain(trace_id_field) {
            match self.format {
                LogFormat::Text => write!(writer, " {name}={value}")?,
                LogFormat::Json => write!(writer, ",\"{name}\":\"{value}\"")?,
            }
        }
        writeln!(writer, "{suffix}")
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Write};
    use std::sync::{Arc, Mutex};

    use opentelemetry::KeyValue;
    use opentelemetry::trace::{SpanKind, Status};
    use opentelemetry_sdk::error::OTelSdkResult;
    use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
    use reqwest::header::HeaderMap;
    use traces::{Span, TraceParent};

    use super::*;

    #[derive(Clone, Default)]
    struct LogBuffer(Arc<Mutex<Vec<u8>>>);

    impl Write for LogBuffer {
        fn write(&mut self, text: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("lock is not poisoned").write(text)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Runs `work` and returns the lines that it logs.
    async fn capture_logs(filter: &str, format: LogFormat, work: impl Future<Output = ()>) -> Vec<String> {
        let buffer = LogBuffer::default();
        let writer = buffer.clone();
        let dispatch = build_subscriber(move || writer.clone(), EnvFilter::new(filter), format, false);
        let _guard = tracing::dispatcher::set_default(&dispatch);
        work.await;
        let text = String::from_utf8(buffer.0.lock().expect("lock is not poisoned").clone()).expect("text");
        text.lines().map(str::to_owned).collect()
    }

    /// Logs one line inside request `cart-7` and one outside it.
    async fn log_inside_and_outside_request() {
        let mut headers = HeaderMap::new();
        headers.insert("x-request-id", "cart-7".parse().expect("a header"));
        RequestId::from_headers(&headers).scope(async { tracing::info!(unit = "{}", "sold") }).await;
        tracing::info!("closed");
    }

    #[tokio::test]
    async fn log_lines_include_request_id() {
        let text = capture_logs("info", LogFormat::Text, log_inside_and_outside_request()).await;
        assert!(text[0].contains("sold") && text[0].ends_with(" request_id=cart-7"), "{text:?}");
        assert!(text[1].ends_with("closed"), "{text:?}");
        let json: Vec<serde_json::Value> =
            capture_logs("info", LogFormat::Json, log_inside_and_outside_request())
                .await
                .iter()
                .map(|line| serde_json::from_str(line).expect("an object"))
                .collect();
        assert_eq!((&json[0]["request_id"], &json[0]["fields"]["unit"]), (&"cart-7".into(), &"{}".into()));
        assert_eq!((&json[1]["request_id"], &json[1]["fields"]["message"]), (&().into(), &"closed".into()));
    }

    #[derive(Debug)]
    struct ChannelSpanExporter(std::sync::mpsc::Sender<Vec<SpanData>>);

    impl SpanExporter for ChannelSpanExporter {
        async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
            self.0.send(batch).expect("the test is running");
            Ok(())
        }
    }

    #[tokio::test]
    async fn spans_are_exported_regardless_of_log_filter_and_are_not_logged() {
        let (sender, exported) = std::sync::mpsc::channel();
        global::set_tracer_provider(
            SdkTracerProvider::builder().with_simple_exporter(ChannelSpanExporter(sender)).build(),
        );
        traces::set_sample_interval(1);
        let parent = TraceParent([7; 24]);
        for (filter, line_count) in [("info", 1), ("off", 0)] {
            let work = async {
                let span = Span::current().expect("the task is traced");
                span.rename("renamed");
                span.set_attribute("unit", "shoe");
                span.set_error();
                tracing::info!("sold");
            };
            let traced = async { traces::in_span(Span::for_forwarded_request(parent, "lead"), work).await };
            let lines = capture_logs(filter, LogFormat::Text, traced).await;
            let expected_suffix = format!(" INFO {}: sold trace_id={}", module_path!(), parent.trace_id());
            assert!(
                lines.len() == line_count && lines.iter().all(|line| line.ends_with(&expected_suffix)),
                "{lines:?}"
            );
            let span = exported.try_recv().expect("the span is exported").remove(0);
            assert_eq!(
                (&*span.name, span.span_kind, span.status),
                ("renamed", SpanKind::Server, Status::error(""))
            );
            assert_eq!(span.attributes, [KeyValue::new("unit", "shoe")]);
            assert_eq!((span.parent_span_id.to_bytes(), span.events.len()), ([7; 8], 0));
        }
        traces::set_sample_interval(0);
    }
}
