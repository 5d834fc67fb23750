//! Metrics of this node's payment saga and provider calls.

use std::sync::{Arc, Weak};

use payment::saga::{Leg, Saga};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;

use super::sheet::{Sheet, Written};

/// Registers the saga's metrics.
pub(in crate::serve) fn register(registry: &mut Registry, saga: &Arc<Saga>) {
    registry.register_collector(Box::new(SagaMetrics(Arc::downgrade(saga))));
}

#[derive(Debug)]
struct SagaMetrics(Weak<Saga>);

impl Collector for SagaMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Written {
        let Some(saga) = self.0.upgrade() else { return Ok(()) };
        write(&mut Sheet(&mut encoder), &saga)
    }
}

fn write(sheet: &mut Sheet<'_, '_>, saga: &Saga) -> Written {
    let now = saga.metrics();
    let calls = now
        .calls
        .iter()
        .map(|((endpoint, result), &count)| ([("endpoint", endpoint.name()), ("result", *result)], count));
    let help = "Calls to the payment provider, by endpoint and result";
    sheet.counters("flashsale_payment_calls", help, calls)?;
    let times = now.latencies.into_iter().map(|(endpoint, times)| ([("endpoint", endpoint.name())], times));
    let help = "Latency of calls to the payment provider";
    sheet.histograms("flashsale_payment_call_duration_seconds", help, times)?;
    let waiting =
        now.waiting.iter().map(|(account, &count)| ([("account", account.to_string())], count as u64));
    let help = "Calls queued by the payment provider's rate limit";
    sheet.gauges("flashsale_payment_waiting_calls", help, waiting)?;
    let help = "Pending payment tasks of the shards that this node leads";
    sheet.gauge("flashsale_payment_tasks", help, now.tasks as u64)?;
    let age = |leg| now.ages.get(&leg).map_or(0.0, std::time::Duration::as_secs_f64);
    let ages = Leg::ALL.into_iter().map(|leg| ([("leg", leg.name())], age(leg)));
    let help = "Age of the oldest pending payment task, or 0 if there is none";
    sheet.gauges("flashsale_payment_oldest_task_age_seconds", help, ages)?;
    let help = "Succeeded refunds that are rechecked in case the bank returns them";
    sheet.gauge("flashsale_payment_rechecks", help, now.rechecks as u64)?;
    let reports = [("recorded", now.reports), ("unrecorded", now.unrecorded)];
    let reports = reports.map(|(result, count)| ([("result", result)], count));
    let help = "Results from the payment provider, by whether they were recorded in the log";
    sheet.counters("flashsale_payment_reports", help, reports)?;
    let help = "Times that a payment needed an operator's attention";
    sheet.counter("flashsale_payment_troubles", help, now.alarms)
}
