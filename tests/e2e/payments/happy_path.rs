//! With valid cards and no faults, every granted reservation is paid and captured.

use cluster::invariants::{Violations, check_payments, conservation};
use cluster::{Card, Customer, HoldState};

use crate::payments::sale::{PRODUCT, SaleFixture};

const STOCK: u64 = 80;
const BUYERS: usize = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_granted_reservation_is_paid() {
    let SaleFixture { cluster, provider, checkout, sampler } = SaleFixture::start(STOCK, "").await;
    let customer = |number| match number % 2 {
        0 => Customer::new(PRODUCT, number, &[Card::GOOD]).single_request(),
        _ => Customer::new(PRODUCT, number, &[Card::GOOD]),
    };
    let records = checkout.run_all((0..BUYERS).map(customer).collect(), 32).await;
    Violations::default().add(conservation::violations(&sampler.stop().await, STOCK)).assert_none();
    check_payments(&cluster, &provider, PRODUCT, &records).await;
    let paid = records.iter().filter(|record| matches!(record.hold_state, HoldState::Paid { .. })).count();
    assert_eq!(paid as u64, STOCK, "every unit is paid");
    assert_eq!(
        provider.ledger().len() as u64,
        STOCK,
        "expected one intent per order and none for refused buyers"
    );
}
