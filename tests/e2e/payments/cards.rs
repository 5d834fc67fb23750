//! Tests valid and declined cards, and 3-D Secure challenges that are approved, declined or abandoned.

use std::future::ready;
use std::time::Duration;

use cluster::invariants::check_payments;
use cluster::{
    CardPaymentFixture, Cluster, Customer, HoldState, PRODUCT_ID, PaymentProviderSimulator,
    ReservationAttempt, TestCard, assert_no_violations, wait_until,
};
use simulator::IntentStatus;

const STOCK: u64 = 100;
/// The first buyer of a scenario reserves and pays in two requests. The others do both in one request.
const BUYERS_PER_SCENARIO: usize = 4;
const CANCEL_TIMEOUT: Duration = Duration::from_secs(20);

/// The cards that a buyer tries, and the final status of the reservation.
const SCENARIOS: [(&[TestCard], &str); 8] = [
    (&[TestCard::GOOD], "paid"),
    (&[TestCard::INSUFFICIENT_FUNDS, TestCard::GOOD], "paid"),
    (&[TestCard::AUTH_SUCCEEDS], "paid"),
    (&[TestCard::AUTH_FAILS, TestCard::AUTH_SUCCEEDS], "paid"),
    (&[TestCard::DECLINED_AFTER_AUTH, TestCard::INSUFFICIENT_FUNDS, TestCard::GOOD], "paid"),
    (&[TestCard::INSUFFICIENT_FUNDS, TestCard::INSUFFICIENT_FUNDS, TestCard::INSUFFICIENT_FUNDS], "held"),
    (&[TestCard::AUTH_FAILS], "held"),
    (&[TestCard::AUTH_ABANDONED], "paying"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_granted_reservation_is_paid() {
    let (stock, buyer_count) = (80, 100);
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start(stock, "").await;
    let customer = |number| match number % 2 {
        0 => Customer::new(PRODUCT_ID, number, &[TestCard::GOOD]).paying_when_reserving(),
        _ => Customer::new(PRODUCT_ID, number, &[TestCard::GOOD]),
    };
    let purchase_records = checkout_client.run_all((0..buyer_count).map(customer).collect(), 32).await;
    stock_sampler.stop_and_check().await;
    check_payments(&cluster, &payment_simulator, PRODUCT_ID, &purchase_records).await;
    let paid_count =
        purchase_records.iter().filter(|record| matches!(record.hold_state, HoldState::Paid { .. })).count();
    assert_eq!(paid_count as u64, stock, "every unit is paid");
    assert_eq!(
        payment_simulator.ledger().len() as u64,
        stock,
        "expected one intent per order and none for refused buyers"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn card_outcome_determines_reservation_status() {
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start(STOCK, "").await;
    let customers = (0..BUYERS_PER_SCENARIO * SCENARIOS.len()).map(scenario_customer).collect();
    let purchase_records = checkout_client.run_all(customers, 16).await;
    let mismatches = purchase_records
        .iter()
        .filter(|record| record.expected_status() != Some(scenario_final_status(record)));
    let mismatches =
        mismatches.map(|record| format!("expected {}: {record:?}", scenario_final_status(record)));
    assert_no_violations(&Vec::from_iter(mismatches));
    stock_sampler.stop_and_check().await;
    check_payments(&cluster, &payment_simulator, PRODUCT_ID, &purchase_records).await;
    check_intents(&payment_simulator, &purchase_records).await;
    check_further_payment_refused(&cluster, &purchase_records).await;
}

fn scenario_customer(number: usize) -> Customer {
    let customer = Customer::new(PRODUCT_ID, number, SCENARIOS[number % SCENARIOS.len()].0);
    if number < SCENARIOS.len() { customer } else { customer.paying_when_reserving() }
}

fn scenario_of(record: &ReservationAttempt) -> &'static (&'static [TestCard], &'static str) {
    let number = record.buyer.rsplit('-').next().and_then(|number| number.parse::<usize>().ok());
    &SCENARIOS[number.expect("buyer id ends with a number") % SCENARIOS.len()]
}

fn scenario_final_status(record: &ReservationAttempt) -> &'static str {
    scenario_of(record).1
}

/// Checks that there is one payment intent for each card that a buyer tried, and that failed intents are
/// cancelled so that they cannot be charged later.
async fn check_intents(provider: &PaymentProviderSimulator, purchase_records: &[ReservationAttempt]) {
    for record in purchase_records {
        let (cards, final_status) = scenario_of(record);
        let last_status = match *final_status {
            "paid" => IntentStatus::Succeeded,
            "paying" => IntentStatus::RequiresAction,
            _ => IntentStatus::Canceled,
        };
        let mut expected = vec![IntentStatus::Canceled; cards.len() - 1];
        expected.push(last_status);
        let reservation = record.reservation().expect("reservation is granted");
        let description = format!("the intents of {reservation} are {expected:?}");
        wait_until(&description, CANCEL_TIMEOUT, || {
            let intents = provider.ledger().into_iter().filter(|intent| intent.reservation_id == reservation);
            ready(intents.map(|intent| intent.status).collect::<Vec<_>>() == expected)
        })
        .await;
    }
}

/// Checks that a reservation refuses another card if it has had three payment attempts, or if its status is
/// `paying` or `paid`.
async fn check_further_payment_refused(cluster: &Cluster, purchase_records: &[ReservationAttempt]) {
    let mut refused_count = 0;
    for record in purchase_records {
        let (cards, final_status) = scenario_of(record);
        if cards.len() < 3 && *final_status == "held" {
            continue;
        }
        let reservation = record.reservation().expect("reservation is granted");
        let request =
            cluster::pay_request(reservation, &record.buyer, "one-more", TestCard::GOOD.payment_method);
        let response = cluster.api.call(1, &request).await;
        assert_eq!(
            (response.status, response.str_field("code")),
            (409, "conflict"),
            "{record:?}: {response:?}"
        );
        refused_count += 1;
    }
    let still_held_count =
        purchase_records.iter().filter(|record| record.hold_state == HoldState::Held).count();
    assert_eq!(refused_count, BUYERS_PER_SCENARIO * 7, "{still_held_count} buyers still have a hold");
}
