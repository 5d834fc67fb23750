//! Exports traces to an OTLP collector.

use std::time::Duration;

use opentelemetry::{KeyValue, global};
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;
use rustls::RootCertStore;

use config::Config;
use config::outbound_http;

/// Timeout for flushing the remaining spans at shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Exports spans in batches from a dedicated thread. Spans are dropped if the collector is slow or down.
pub(super) struct TraceExporter(SdkTracerProvider);

/// Builds a blocking client for plain HTTP, without root certificates or proxies. The client is built on
/// another thread, because reqwest forbids building a blocking client inside an async runtime.
fn build_http_client() -> reqwest::blocking::Client {
    let build = || {
        reqwest::blocking::ClientBuilder::from(outbound_http::base_client_builder(outbound_http::tls_config(
            RootCertStore::empty(),
        )))
        .build()
    };
    std::thread::spawn(build).join().expect("the thread does not panic").expect("the client builds")
}

impl TraceExporter {
    /// Starts tracing requests, if a collector is configured.
    pub(super) fn start(config: &Config, node: u64) -> Result<Option<TraceExporter>, ExporterBuildError> {
        let Some(traces_config) = &config.traces else { return Ok(None) };
        let exporter = SpanExporter::builder()
            .with_http()
            .with_http_client(build_http_client())
            .with_endpoint(&traces_config.endpoint);
        let exporter = exporter.build()?;
        let attributes = [
            KeyValue::new("service.namespace", config.cluster.name.clone()),
            KeyValue::new("service.instance.id", node.to_string()),
            KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        ];
        let resource =
            Resource::builder_empty().with_service_name("flashsale").with_attributes(attributes).build();
        let tracer_provider =
            SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource).build();
        global::set_tracer_provider(tracer_provider.clone());
        telemetry::traces::set_sample_interval(traces_config.requests_per_trace);
        Ok(Some(TraceExporter(tracer_provider)))
    }

    /// Flushes the remaining spans and stops the exporter.
    pub(super) async fn shutdown(self) {
        telemetry::traces::set_sample_interval(0);
        let result = tokio::task::spawn_blocking(move || self.0.shutdown_with_timeout(FLUSH_TIMEOUT)).await;
        if !matches!(result, Ok(Ok(()))) {
            tracing::info!("could not flush the remaining spans to the trace collector");
        }
    }
}
