//! At each payment step, kills or pauses the leader after the provider has executed the call but before the
//! result is committed. The next leader repeats the call and continues, and nothing takes effect twice.

use std::future::ready;
use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::json;
use simulator::IntentStatus;

use super::sale::{PRODUCT, Sale};
use cluster::invariants::{Verdict, check_payments, conserved};
use cluster::{ADMIN, Card, Cluster, Customer, Dashboard, Deal, Errand, Fate, Intent, NODES};
use cluster::{until, until_some};

const STOCK: u64 = 10;
/// Delay of the provider's response, which leaves time to inject the fault.
const ANSWERED_AFTER: Duration = Duration::from_secs(5);
const SEEN_WITHIN: Duration = Duration::from_secs(20);
const OVER_WITHIN: Duration = Duration::from_secs(60);

/// A payment step, the provider call that the next leader makes for it, the card that triggers it, and a
/// predicate that detects its execution in the ledger.
struct Moment {
    step: &'static str,
    call: &'static str,
    card: Card,
    is_done: fn(&Intent) -> bool,
}

/// Scenario n applies to the nth intent.
const MOMENTS: [Moment; 6] = [
    Moment { step: "create", call: "create_intent", card: Card::GOOD, is_done: |_| true },
    Moment { step: "confirm", call: "confirm_intent", card: Card::GOOD, is_done: Intent::holds_money },
    Moment {
        step: "capture",
        call: "capture_intent",
        card: Card::GOOD,
        is_done: |intent| intent.captured > 0,
    },
    Moment {
        step: "cancel",
        call: "cancel_intent",
        card: Card::EMPTY,
        is_done: |intent| intent.status == IntentStatus::Canceled,
    },
    Moment { step: "refund", call: "create_refund", card: Card::GOOD, is_done: |intent| intent.refunded > 0 },
    Moment {
        step: COMPENSATE,
        // A full refund first lists the existing refunds.
        call: "list_refunds",
        card: Card::EMPTY,
        is_done: |intent| intent.refunded > 0,
    },
];
/// Refund of a payment that was captured manually while the node's cancel call was in flight.
const COMPENSATE: &str = "compensate";

/// The fault injected into the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Blow {
    Killed,
    /// Paused until another leader has finished. It then resumes as a stale leader and reads the responses to
    /// its own calls.
    Paused,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_done_and_not_recorded_is_found_by_the_next_leader() {
    all_are_met(Blow::Killed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_leaders_that_carry_out_one_payment_do_it_once() {
    all_are_met(Blow::Paused).await;
}

async fn all_are_met(blow: Blow) {
    let mut sale = Sale::open(STOCK, &script()).await;
    let mut deals = Vec::new();
    for (number, moment) in (1..).zip(&MOMENTS) {
        deals.push(meet(&mut sale, number, moment, blow).await);
    }
    let Sale { cluster, bank, watcher, .. } = sale;
    Verdict::default().add(conserved::violations(&watcher.end().await, STOCK)).holds();
    check_payments(&cluster, &bank, PRODUCT, &deals).await;
    let mut ledger = bank.ledger();
    ledger.sort_by_key(|intent| intent.number);
    let done: Vec<_> = ledger.iter().map(|intent| (intent.status, intent.charges, intent.refunds)).collect();
    let taken = (IntentStatus::Succeeded, 1, 0);
    let expected = [
        taken,
        taken,
        taken,
        (IntentStatus::Canceled, 1, 0),
        (IntentStatus::Succeeded, 1, 1),
        (IntentStatus::Succeeded, 2, 1),
    ];
    assert_eq!(done, expected, "each step must take effect once: {ledger:#?}");
}

/// Returns a fault script that delays the response to each scenario's step. It also drops all webhooks, which
/// would otherwise reveal the result.
fn script() -> String {
    let ms = ANSWERED_AFTER.as_millis();
    let late = (1..).zip(&MOMENTS).map(|(order, Moment { step, .. })| {
        let step = if *step == COMPENSATE { "refund" } else { step };
        format!("[[fault]]\nkind = \"delay_after\"\nstep = \"{step}\"\norder = {order}\ntimes = 1\nmilliseconds = {ms}\n")
    });
    let by_hand = MOMENTS.len();
    let slow = format!(
        "[[fault]]\nkind = \"delay_before\"\nstep = \"cancel\"\norder = {by_hand}\ntimes = 1\nmilliseconds = {ms}\n"
    );
    late.chain([slow, "[[fault]]\nkind = \"webhook_drop\"\n".to_owned()]).collect()
}

/// Runs one payment and injects `fault` into the leader once the ledger shows the step as executed. The other
/// nodes finish the payment before the old leader returns.
async fn meet(sale: &mut Sale, number: u64, moment: &Moment, blow: Blow) -> Deal {
    let Sale { cluster, bank, till, .. } = sale;
    let customer = Customer::new(
        PRODUCT,
        usize::try_from(number).expect("scenario number fits in usize"),
        &[moment.card],
    );
    let served = {
        let (till, api) = (till.clone(), cluster.api.clone());
        let wants_refund = moment.step == "refund";
        tokio::spawn(async move {
            let deal = till.serve(&customer.at_once(), number).await;
            if let (true, Fate::Paid { order }) = (wants_refund, &deal.fate) {
                let path = format!("/v1/orders/{order}/refunds");
                let errand = Errand::new(Method::POST, path).token(ADMIN).key("back");
                api.settle(1, &errand.body(json!({ "restock": false }))).await;
            }
            deal
        })
    };
    if moment.step == COMPENSATE {
        let declined = until_some("the card is declined", SEEN_WITHIN, || {
            let waits = |intent: &Intent| {
                intent.number == number
                    && intent.status == IntentStatus::RequiresPaymentMethod
                    && intent.charges > 0
            };
            ready(bank.ledger().into_iter().find(waits))
        });
        let declined = declined.await;
        Dashboard::of(cluster).take(&declined, "pm_card_visa").await;
    }
    let is_done = || bank.ledger().iter().any(|intent| intent.number == number && (moment.is_done)(intent));
    let mut not_yet = Instant::now();
    until(&format!("the provider has executed the {}", moment.step), SEEN_WITHIN, || {
        let (looked, is_done) = (Instant::now(), is_done());
        if !is_done {
            not_yet = looked;
        }
        ready(is_done)
    })
    .await;
    // Look up the leader only now, because leadership is rebalanced during the first seconds.
    let leader = cluster.leader_of(PRODUCT).await;
    let calls = calls(cluster, leader, moment).await.expect("the other nodes are running");
    match blow {
        Blow::Killed => cluster.kill(&[leader]),
        Blow::Paused => cluster.pause(leader),
    }
    assert!(not_yet.elapsed() < ANSWERED_AFTER, "the {} response arrived before the fault", moment.step);
    goes_on(cluster, leader, moment, calls).await;
    match blow {
        Blow::Killed => cluster.start_node(leader),
        Blow::Paused => cluster.resume(leader),
    }
    let deal = served.await.expect("buyer task does not panic");
    cluster.story.tell(format!("{}: {deal:?}", moment.step));
    cluster.ready().await;
    until("no payment tasks remain", OVER_WITHIN, || async {
        cluster.api.payment_tasks(&NODES).await == Some(0)
    })
    .await;
    assert_eq!(bank.ledger().len() as u64, number, "expected one intent per payment: {:#?}", bank.ledger());
    deal
}

/// Waits until another leader has repeated the call and no payment tasks remain.
async fn goes_on(cluster: &Cluster, dead: u64, moment: &Moment, before: u64) {
    until(&format!("another leader repeats the {}", moment.step), SEEN_WITHIN, || async move {
        calls(cluster, dead, moment).await.is_some_and(|now| now > before)
    })
    .await;
    let others = cluster.others(dead);
    until(&format!("the {} is complete", moment.step), OVER_WITHIN, || async move {
        cluster.api.payment_tasks(&others).await == Some(0)
    })
    .await;
}

/// Returns how many of the scenario's provider calls have completed on nodes other than `old_leader`.
async fn calls(cluster: &Cluster, dead: u64, moment: &Moment) -> Option<u64> {
    let mut calls = 0;
    for node in cluster.others(dead) {
        calls += cluster.api.metric(node, "flashsale_payment_calls_total", moment.call).await?;
    }
    Some(calls)
}
