//! Records each event from the payment provider in the Raft log of the shard that owns the payment. Events
//! arrive by webhook. In case a webhook is lost, [`EventPoller`] also polls for those that change an order.
//!
//! Duplicates are harmless: an event makes the shard's leader fetch the payment's current state, and adds only
//! marks whose order does not matter.

mod poller;

use engine::command::{PaymentChanged, ProviderEvent};
use engine::{AccountName, Command, CommandResult, IntentId, ReservationId};
use payment::Provider;
use payment::client::{CallOutcome, ProviderCall, ProviderObject};
use payment::webhook::{ProviderEventKind, VerifiedEvent};
pub use poller::{EventPoller, PollerStats};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::reads::orders::Orders;
use crate::replica::shard::request::ShardOp;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventOutcome {
    Recorded,
    /// An event for an order was recorded for a payment that has none. The order may still be created.
    RecordedWithoutOrder,
    /// The event is not about a payment of this cluster.
    UnknownPayment,
    /// Events of this type need no action.
    Ignored,
}

/// A failure to record an event. The event might not be in the log, so it must be delivered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordEventError {
    #[error("the payment intent could not be read from the provider")]
    IntentLookupFailed,
    #[error("the shard of the payment is unavailable")]
    ShardUnavailable,
}

/// Commits `event` to the log of its payment's shard.
///
/// # Errors
/// Returns a [`RecordEventError`] if the event is not known to be committed by `deadline`.
pub async fn record_event(
    orders: &Orders,
    provider: &Provider,
    event: &VerifiedEvent,
    deadline: Instant,
) -> Result<EventOutcome, RecordEventError> {
    if event.kind == ProviderEventKind::Other {
        return Ok(EventOutcome::Ignored);
    }

    let is_about_intent = event.kind == ProviderEventKind::Intent;
    let reservation = match (event.reservation, &event.intent) {
        // Disputes, Radar's objects and refunds made in the provider's dashboard carry no reservation id. Read the
        // id from the metadata of their payment intent.
        (None, Some(intent)) if !is_about_intent => {
            let lookup = find_reservation(provider, event.account.as_ref(), intent);
            timeout_at(deadline, lookup).await.unwrap_or(Err(RecordEventError::IntentLookupFailed))?
        }
        (reservation, _) => reservation,
    };
    let Some(reservation) = reservation.filter(|id| id.shard().0 < orders.config.shard_count) else {
        debug!(event = %event.id, "provider event does not reference a reservation of this cluster");
        return Ok(EventOutcome::UnknownPayment);
    };

    let submit_command = async |command| match orders
        .request_with_archive(reservation.shard(), ShardOp::Command(command, None), None, deadline)
        .await
    {
        Ok(result) => Ok(matches!(result, CommandResult::Done { .. })),
        Err(_) => Err(RecordEventError::ShardUnavailable),
    };
    let provider_event_command = |refund| {
        Command::ProviderEvent(ProviderEvent {
            event: event.id.clone(),
            reservation,
            intent: event.intent.clone(),
            refund,
        })
    };

    if event.operator_refund.is_some()
        && submit_command(provider_event_command(event.operator_refund)).await?
    {
        return Ok(EventOutcome::Recorded);
    }

    if let Some(intent) = event.intent.clone().filter(|_| !is_about_intent) {
        let marks = event.kind.marks();
        let changed = PaymentChanged { event: event.id.clone(), reservation, marks, intent };
        if submit_command(Command::PaymentChanged(Box::new(changed))).await? {
            return Ok(EventOutcome::Recorded);
        }
    }

    if event.kind == ProviderEventKind::Dispute {
        warn!(%reservation, intent = ?event.intent, "a dispute could not be recorded on an order; review it at the provider");
    }
    Ok(match submit_command(provider_event_command(None)).await? {
        true if is_about_intent => EventOutcome::Recorded,
        true => EventOutcome::RecordedWithoutOrder,
        false if event.kind == ProviderEventKind::Refund => {
            warn!(%reservation, "a refund changed, but could not be recorded; run `flashsale reconcile`");
            EventOutcome::UnknownPayment
        }
        false => EventOutcome::UnknownPayment,
    })
}

/// Reads the reservation id from an intent's metadata. Tries every provider account if `account` is `None`.
async fn find_reservation(
    provider: &Provider,
    account: Option<&AccountName>,
    intent: &IntentId,
) -> Result<Option<ReservationId>, RecordEventError> {
    let account_names = provider.accounts().iter().map(|account| &account.name);
    let mut fallback_result = Ok(None);
    for name in account_names.filter(|name| account.is_none_or(|account| account == *name)) {
        match provider.call(&ProviderCall::get_intent(name, intent), None, &CancellationToken::new()).await {
            CallOutcome::Success(ProviderObject::Intent(intent)) => {
                return Ok(intent.metadata("reservation").and_then(|id| id.parse().ok()));
            }
            CallOutcome::Refused(refused) if refused.status == 404 => {}
            _ => fallback_result = Err(RecordEventError::IntentLookupFailed),
        }
    }
    fallback_result
}
