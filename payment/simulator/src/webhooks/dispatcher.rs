//! The Stripe simulator's background task. It fires timers and sends pending webhook deliveries.

use std::sync::Arc;

use tokio::task::JoinSet;

use super::send::WebhookRequest;
use crate::clock::capped_millis;
use crate::options::WebhookOptions;
use crate::shared_state::{ProviderState, SimulatedProvider};
use crate::store::{Change, PendingDelivery};

/// Maximum number of concurrent deliveries. Because it exceeds 1, delivery order is not guaranteed.
const DELIVERIES_IN_FLIGHT_MAX: usize = 16;

/// Runs until the simulator stops. Deliveries in flight at that point are sent again after a restart.
pub(crate) async fn run(provider: Arc<SimulatedProvider>, client: reqwest::Client) {
    let mut in_flight = JoinSet::new();
    loop {
        let (requests, wake_at) =
            collect_due_deliveries(&provider, DELIVERIES_IN_FLIGHT_MAX - in_flight.len());
        if !requests.is_empty() {
            // Send the events only after they are on disk, so that a crash cannot lose one that was sent.
            if provider.ledger.wait_durable(provider.ledger.last_entry_number()).await.is_err() {
                return;
            }
            for request in requests {
                let client = client.clone();
                in_flight.spawn(async move { (request.send(&client).await, request) });
            }
        }
        tokio::select! {
            () = provider.stop.cancelled() => return,
            () = provider.dispatcher_wakeup.notified() => {}
            () = provider.clock.sleep_until(wake_at) => {}
            Some(result) = in_flight.join_next() => match result {
                Ok((is_acknowledged, request)) => record_attempt(&provider, request, is_acknowledged),
                Err(error) => tracing::error!(%error, "webhook delivery task failed"),
            },
        }
    }
}

/// Fires due timers and prepares up to `request_count_max` due deliveries. Also returns the next time to wake
/// up.
fn collect_due_deliveries(
    provider: &SimulatedProvider,
    request_count_max: usize,
) -> (Vec<WebhookRequest>, Option<i64>) {
    let now = provider.clock.now_ms();
    let mut state = provider.lock_state();
    provider.fire_due_timers(&mut state, now);
    let mut requests = Vec::new();
    for account_index in 0..state.stores.len() {
        while requests.len() < request_count_max {
            let Some(delivery) = pop_due_delivery(&mut state, account_index, now) else { break };
            let prepared = state.stores.get(account_index).and_then(|store| {
                WebhookRequest::prepare(account_index, store, &provider.base_url, &delivery, now)
            });
            match prepared {
                Some(request) => requests.push(request),
                None => remove_delivery(provider, &mut state, account_index, delivery.serial, now),
            }
        }
    }
    // At full capacity, wait for a delivery to finish instead of for a due time.
    let wake_at = (requests.len() < request_count_max).then(|| next_due_time(&state)).flatten();
    (requests, wake_at)
}

/// Removes and returns an account's next due delivery. Skips queue entries whose delivery has ended or was
/// rescheduled.
fn pop_due_delivery(state: &mut ProviderState, account_index: usize, now: i64) -> Option<PendingDelivery> {
    let store = state.stores.get_mut(account_index)?;
    while store.delivery_queue.first().is_some_and(|(due_at, _)| *due_at <= now) {
        let (due_at, serial) = store.delivery_queue.pop_first()?;
        if let Some(delivery) =
            store.pending_webhook_deliveries.get(&serial).filter(|delivery| delivery.due == due_at)
        {
            return Some(delivery.clone());
        }
    }
    None
}

fn next_due_time(state: &ProviderState) -> Option<i64> {
    let timers = state.stores.iter().filter_map(|store| store.timers.first().map(|(due_at, _)| *due_at));
    let deliveries =
        state.stores.iter().filter_map(|store| store.delivery_queue.first().map(|(due_at, _)| *due_at));
    timers.chain(deliveries).min()
}

fn record_attempt(provider: &SimulatedProvider, request: WebhookRequest, is_acknowledged: bool) {
    let WebhookRequest { account_index, mut delivery, .. } = request;
    let now = provider.clock.now_ms();
    let mut state = provider.lock_state();
    delivery.failures += 1;
    let retry_at =
        next_attempt_at(&provider.webhook_options, delivery.first_attempt_at, delivery.failures, now)
            .filter(|_| !is_acknowledged);
    match retry_at {
        Some(retry_at) => {
            delivery.due = retry_at;
            let context = provider.internal_context(now);
            provider.transact(&mut state, account_index, &context, |txn| txn.put(Change::Delivery(delivery)));
        }
        None => remove_delivery(provider, &mut state, account_index, delivery.serial, now),
    }
}

fn remove_delivery(
    provider: &SimulatedProvider,
    state: &mut ProviderState,
    account_index: usize,
    serial: u64,
    now: i64,
) {
    let context = provider.internal_context(now);
    provider.transact(state, account_index, &context, |txn| txn.put(Change::Delivered(serial)));
}

/// Returns the time of the next attempt in milliseconds, or `None` to give up. The delay doubles after each
/// failure.
fn next_attempt_at(
    options: &WebhookOptions,
    first_attempt_at: i64,
    failure_count: u32,
    now: i64,
) -> Option<i64> {
    let delay =
        options.first_retry_delay.saturating_mul(2_u32.saturating_pow(failure_count.saturating_sub(1)));
    let retry_at = now.saturating_add(capped_millis(delay));
    (retry_at - first_attempt_at <= capped_millis(options.give_up_after)).then_some(retry_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delay_doubles_for_up_to_three_days() {
        let (mut now, mut failures) = (0, 1);
        while let Some(retry_at) = next_attempt_at(&WebhookOptions::default(), 0, failures, now) {
            assert_eq!(retry_at - now, 10_000 << (failures - 1));
            (now, failures) = (retry_at, failures + 1);
        }
        let hours = now / 3_600_000;
        assert!((36..=72).contains(&hours) && failures > 10, "{hours} h, {failures}");
    }
}
