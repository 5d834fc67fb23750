//! Exports traces to an OTLP collector.

use std::time::Duration;

use opentelemetry::{KeyValue, global};
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;

use crate::config::{Config, Traces};

/// Timeout for flushing the remaining spans at shutdown.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// Exports spans in batches from a dedicated thread. Spans are dropped if the collector is slow or down.
pub(super) struct Collector(SdkTracerProvider);

/// Builds a blocking HTTP client that ignores proxy environment variables. It is built on another thread
/// because it must not be created inside a runtime.
fn direct() -> reqwest::blocking::Client {
    let client =
        || reqwest::blocking::Client::builder().no_proxy().build().expect("a client without TLS builds");
    std::thread::spawn(client).join().expect("the thread does not panic")
}

impl Collector {
    /// Starts tracing requests, if a collector is configured.
    pub(super) fn begin(config: &Config, node: u64) -> Result<Option<Collector>, ExporterBuildError> {
        config.traces.as_ref().map(|traces| Collector::open(traces, &config.cluster.name, node)).transpose()
    }

    fn open(traces: &Traces, cluster: &str, node: u64) -> Result<Collector, ExporterBuildError> {
        let exporter =
            SpanExporter::builder().with_http().with_http_client(direct()).with_endpoint(&traces.endpoint);
        let exporter = exporter.build()?;
        let node = [
            KeyValue::new("service.namespace", cluster.to_owned()),
            KeyValue::new("service.instance.id", node.to_string()),
            KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        ];
        let resource = Resource::builder_empty().with_service_name("flashsale").with_attributes(node).build();
        let provider =
            SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource).build();
        global::set_tracer_provider(provider.clone());
        traces::choose(traces.one_in);
        Ok(Collector(provider))
    }

    /// Flushes the remaining spans and stops the exporter.
    pub(super) async fn end(self) {
        traces::choose(0);
        let ended = tokio::task::spawn_blocking(move || self.0.shutdown_with_timeout(LAST_WORDS)).await;
        if !matches!(ended, Ok(Ok(()))) {
            tracing::info!("could not flush the remaining spans to the trace collector");
        }
    }
}
