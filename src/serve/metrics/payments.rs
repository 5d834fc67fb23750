//! Metrics of this node's calls to the payment provider, and of the saga that drives payments and refunds.

use std::sync::{Arc, Weak};

use node::jobs::payments::PaymentWorker;
use node::jobs::provider_events::PollerStats;
use payment::saga::PaymentPhase;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;

use super::writer::{MetricWriter, WriteResult};

pub(crate) fn register(registry: &mut Registry, worker: &Arc<PaymentWorker>) {
    registry.register_collector(Box::new(PaymentMetrics(Arc::downgrade(worker))));
}

#[derive(Debug)]
struct PaymentMetrics(Weak<PaymentWorker>);

impl Collector for PaymentMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> WriteResult {
        let Some(worker) = self.0.upgrade() else { return Ok(()) };
        write_payment_metrics(&mut MetricWriter(&mut encoder), &worker)
    }
}

fn write_payment_metrics(writer: &mut MetricWriter<'_, '_>, worker: &PaymentWorker) -> WriteResult {
    let metrics = worker.provider_handle.provider.metrics();
    let saga_stats = worker.saga.stats();

    let calls = metrics
        .call_counts
        .iter()
        .map(|((endpoint, result), &count)| ([("endpoint", endpoint.name()), ("result", *result)], count));
    let help = "Calls to the payment provider, by endpoint and result";
    writer.write_labeled_counter("flashsale_payment_calls", help, calls)?;
    let latencies = metrics
        .latencies
        .into_iter()
        .map(|(endpoint, latencies)| ([("endpoint", endpoint.name())], latencies));
    let help = "Latency of calls to the payment provider";
    writer.write_labeled_histogram("flashsale_payment_call_duration_seconds", help, latencies)?;
    let waiting_calls = metrics
        .waiting_call_counts
        .iter()
        .map(|(account, &count)| ([("account", account.to_string())], count as u64));
    let help = "Calls queued by the payment provider's rate limit";
    writer.write_labeled_gauge("flashsale_payment_waiting_calls", help, waiting_calls)?;

    let help = "Pending payment tasks of the shards that this node leads";
    writer.write_gauge("flashsale_payment_tasks", help, saga_stats.pending_task_count as u64)?;
    let age = |phase| worker.saga.oldest_task_age(phase).as_secs_f64();
    // The label for the payment phase is named `leg` for compatibility with earlier releases.
    let ages = PaymentPhase::ALL.into_iter().map(|phase| ([("leg", phase.name())], age(phase)));
    let help = "Age of the oldest pending payment task, or 0 if there is none";
    writer.write_labeled_gauge("flashsale_payment_oldest_task_age_seconds", help, ages)?;
    let help = "Succeeded refunds that are rechecked in case the bank returns them";
    writer.write_gauge("flashsale_payment_rechecks", help, saga_stats.refund_recheck_count as u64)?;

    let reports =
        [("recorded", saga_stats.recorded_report_count), ("unrecorded", saga_stats.failed_report_count)];
    let reports = reports.map(|(result, count)| ([("result", result)], count));
    let help = "Results from the payment provider, by whether they were recorded in the log";
    writer.write_labeled_counter("flashsale_payment_reports", help, reports)?;
    let help = "Payment attempts that the bank or the provider declined because of the buyer's card or input";
    writer.write_counter("flashsale_payment_declines", help, saga_stats.decline_count)?;
    let help = "Payment requests that the provider refused because of the request or the shop's account";
    writer.write_counter(
        "flashsale_payment_request_failures",
        help,
        saga_stats.rejected_payment_request_count,
    )?;
    let help = "Payments declined for an unknown payment method, or for a real card with test keys";
    writer.write_counter("flashsale_payment_key_mismatches", help, saga_stats.key_mismatch_count)?;

    let PollerStats { completed_polls, failed_polls } = worker.event_poller.stats();
    let polls = [([("result", "completed")], completed_polls), ([("result", "failed")], failed_polls)];
    let help = "Polls of one provider account's refund and dispute events, by result";
    writer.write_labeled_counter("flashsale_payment_event_polls", help, polls)?;

    let help = "Times that a payment needed an operator's attention";
    // This metric is named `troubles` instead of `alarms` for compatibility with earlier releases.
    writer.write_counter("flashsale_payment_troubles", help, saga_stats.alarm_count)
}
