//! Logging to stderr, filtered by `RUST_LOG`.

use std::fmt;

use gateway::RequestId;
use tracing::dispatcher::set_global_default;
use tracing::{Dispatch, Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::{self, JsonFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::registry::LookupSpan;

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The filter used when `RUST_LOG` is unset.
///
/// openraft warns on every failed heartbeat, although the peer connections already log each outage and
/// recovery once. The payment simulator logs every injected fault.
const DEFAULT_FILTER: &str = "info,openraft=error,simulator=warn";

/// Installs the global subscriber.
pub(crate) fn init(format: Format) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    // Fails only if a subscriber is already installed.
    let _ = set_global_default(subscriber(std::io::stderr, filter, format, is_terminal));
}

fn subscriber<W>(writer: W, filter: EnvFilter, format: Format, use_ansi: bool) -> Dispatch
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let (builder, inner) =
        (tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer), format::format());
    match format {
        Format::Text => {
            builder.event_format(WithRequestIds { inner: inner.with_ansi(use_ansi), format }).into()
        }
        Format::Json => builder
            .fmt_fields(JsonFields::new())
            .event_format(WithRequestIds { inner: inner.json(), format })
            .into(),
    }
}

/// An event formatter that appends the current request id and trace id.
///
/// A span per request would do the same, but would slow down every refused attempt, even one that logs
/// nothing.
struct WithRequestIds<L> {
    inner: L,
    format: Format,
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
        let request = RequestId::current().map(|request| ("request_id", request.to_string()));
        let trace = telemetry::traces::TraceParent::current().map(|trace| ("trace_id", trace.trace_id()));
        if request.is_none() && trace.is_none() {
            return self.inner.format_event(context, writer, event);
        }
        let mut line = String::new();
        self.inner.format_event(context, Writer::new(&mut line), event)?;
        let (line, end) = match self.format {
            Format::Text => (line.trim_end(), ""),
            Format::Json => (line.trim_end().strip_suffix('}').unwrap_or_default(), "}"),
        };
        write!(writer, "{line}")?;
        // Neither value needs escaping in either format.
        for (name, value) in request.into_iter().chain(trace) {
            match self.format {
                Format::Text => write!(writer, " {name}={value}")?,
                Format::Json => write!(writer, ",\"{name}\":\"{value}\"")?,
            }
        }
        writeln!(writer, "{end}")
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Write};
    use std::sync::{Arc, Mutex};

    use reqwest::header::HeaderMap;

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

    /// Logs one line inside request `cart-7` and one outside it, and returns both.
    async fn capture_logs(format: Format) -> Vec<String> {
        let (buffer, mut headers) = (LogBuffer::default(), HeaderMap::new());
        headers.insert("x-request-id", "cart-7".parse().expect("a header"));
        let writer = buffer.clone();
        let dispatch = subscriber(move || writer.clone(), EnvFilter::new("info"), format, false);
        let _guard = tracing::dispatcher::set_default(&dispatch);
        RequestId::from_headers(&headers).scope(async { tracing::info!(unit = "{}", "sold") }).await;
        tracing::info!("closed");
        let text = String::from_utf8(buffer.0.lock().expect("lock is not poisoned").clone()).expect("text");
        text.lines().map(str::to_owned).collect()
    }

    #[tokio::test]
    async fn log_lines_include_request_id() {
        let text = capture_logs(Format::Text).await;
        assert!(text[0].contains("sold") && text[0].ends_with(" request_id=cart-7"), "{text:?}");
        assert!(text[1].ends_with("closed"), "{text:?}");
        let json: Vec<serde_json::Value> = capture_logs(Format::Json)
            .await
            .iter()
            .map(|line| serde_json::from_str(line).expect("an object"))
            .collect();
        assert_eq!((&json[0]["request_id"], &json[0]["fields"]["unit"]), (&"cart-7".into(), &"{}".into()));
        assert_eq!((&json[1]["request_id"], &json[1]["fields"]["message"]), (&().into(), &"closed".into()));
    }
}
