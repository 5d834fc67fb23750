//! A simulated client that changes payments directly at the payment provider. It acts as a merchant who uses
//! the provider's dashboard, and as a buyer's bank that opens disputes.

use std::rc::Rc;

use engine::MAX_STATE_MACHINE_VERSION;
use engine::limits::DISPUTES_PER_ORDER_MAX;
use simulator::{AuditedIntent, IntentStatus};

use super::client::SimClient;
use crate::invariant_checks;
use crate::payment_provider::SimPaymentProvider;
use crate::rng::SimRng;

/// The path and form-encoded body of a request to the provider.
type ProviderRequest = (String, String);

/// Makes random changes to payments until the simulation stops its clients.
pub(super) async fn run(client: SimClient, payment_provider: Rc<SimPaymentProvider>) {
    while client.may_start_work() {
        client.sleep_random_ms(50, 400).await;
        let ledger = payment_provider.ledger();
        let account = client.rng.choose(&ledger.accounts);
        let action = choose_capture_or_cancel(&client.rng, &payment_provider, &account.intents)
            .or_else(|| choose_refund_or_dispute(&client, &account.intents));
        if let Some((path, form)) = action {
            payment_provider.post(Some(&account.account), &path, form).await;
        }
        if let Some(intent) = choose_for_many_disputes(&client, &account.intents) {
            for _ in 0..=DISPUTES_PER_ORDER_MAX {
                let (path, form) = open_dispute(&client.rng, intent);
                payment_provider.post(Some(&account.account), &path, form).await;
            }
        }
    }
}

/// Captures or cancels a payment that still awaits its capture or 3-D Secure authentication.
fn choose_capture_or_cancel(
    rng: &SimRng,
    payment_provider: &SimPaymentProvider,
    intents: &[AuditedIntent],
) -> Option<ProviderRequest> {
    intents.iter().find_map(|intent| {
        let path = |verb| format!("/v1/payment_intents/{}/{verb}", intent.id);
        match intent.status {
            IntentStatus::RequiresCapture
                if payment_provider.plan.has_dashboard_captures && rng.percent_chance(70) =>
            {
                Some((path("capture"), format!("amount_to_capture={}", random_part_of(rng, intent.amount))))
            }
            IntentStatus::RequiresCapture if rng.percent_chance(30) => Some((path("cancel"), String::new())),
            IntentStatus::RequiresAction if rng.percent_chance(1) => Some((path("cancel"), String::new())),
            _ => None,
        }
    })
}

/// Refunds a captured payment, or opens or answers a dispute.
fn choose_refund_or_dispute(client: &SimClient, intents: &[AuditedIntent]) -> Option<ProviderRequest> {
    let rng = &client.rng;
    let captured: Vec<_> = intents.iter().filter(|intent| intent.status == IntentStatus::Succeeded).collect();
    let intent = client.choose_recent(&captured)?;
    if let Some(dispute) = intent
        .disputes
        .iter()
        .find(|dispute| invariant_checks::is_dispute_open(dispute) && rng.percent_chance(50))
    {
        let evidence = rng.choose(&["winning", "winning", "losing", "escalate_inquiry"]);
        return Some((
            format!("/v1/disputes/{}", dispute.id),
            format!("evidence[uncategorized_text]={evidence}_evidence"),
        ));
    }
    match rng.below(20) {
        0..=4 => {
            let amount = random_part_of(rng, intent.captured - intent.refunded);
            Some(("/v1/refunds".to_owned(), format!("payment_intent={}&amount={amount}", intent.id)))
        }
        // Dispute only payments that have an order. The cluster must refund a captured payment that has no
        // order, and a dispute would prevent that refund.
        5..=6 if has_order(client, intent) => Some(open_dispute(rng, intent)),
        _ => None,
    }
}

/// Rarely returns a payment that is to get more disputes than its order can record. Older rules drop the newest.
fn choose_for_many_disputes<'a>(
    client: &SimClient,
    intents: &'a [AuditedIntent],
) -> Option<&'a AuditedIntent> {
    let checker = client.env.checker.borrow();
    let is_upgraded = checker
        .reference_shards()
        .all(|(_, shard)| shard.state().state_machine_version() == MAX_STATE_MACHINE_VERSION);
    if !is_upgraded || !client.rng.percent_chance(2) {
        return None;
    }
    intents.iter().rfind(|intent| {
        intent.status == IntentStatus::Succeeded && intent.disputes.is_empty() && has_order(client, intent)
    })
}

fn open_dispute(rng: &SimRng, intent: &AuditedIntent) -> ProviderRequest {
    let path = format!("/_simulator/payment_intents/{}/dispute", intent.id);
    (path, format!("inquiry={}", rng.percent_chance(30)))
}

fn has_order(client: &SimClient, intent: &AuditedIntent) -> bool {
    let reservation = intent.metadata.get("reservation").and_then(|id| id.parse().ok());
    client
        .env
        .known_orders
        .borrow()
        .iter()
        .any(|(_, paid_reservation)| Some(*paid_reservation) == reservation)
}

/// Returns a part or all of `amount`, and at least 1.
fn random_part_of(rng: &SimRng, amount: i64) -> i64 {
    (amount / rng.choose(&[1, 2, 3, 5])).max(1)
}
