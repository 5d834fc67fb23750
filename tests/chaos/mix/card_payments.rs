//! Runs card payments during each round of the chaos test that mixes random faults. The simulated payment
//! provider injects further faults of its own.

use std::time::Duration;

use cluster::invariants::{charged_once, check_settled_payments, unknown_outcome_violations};
use cluster::{
    CheckoutClient, Cluster, Customer, HoldState, NODE_IDS, PaymentProviderSimulator, Product,
    ReservationAttempt, TestCard, TestRng,
};
use tokio::task::JoinHandle;

/// Stock of the product that each round creates.
const STOCK: u64 = 12;
const CUSTOMERS_PER_ROUND: usize = 16;
const CONCURRENT_CUSTOMERS: usize = 4;
/// Time allowed for payment tasks to finish. It is long because their retry backoff grows to one minute.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(120);

/// Each customer tries the cards of one of these sequences in order. The last card of each sequence passes
/// 3-D Secure authentication if challenged.
const CARD_SEQUENCES: [&[TestCard]; 5] = [
    &[TestCard::GOOD.passing_challenge()],
    &[TestCard::GOOD.passing_challenge()],
    &[TestCard::INSUFFICIENT_FUNDS, TestCard::GOOD.passing_challenge()],
    &[TestCard::AUTH_SUCCEEDS],
    &[TestCard::AUTH_FAILS, TestCard::GOOD.passing_challenge()],
];

/// Provider faults as (kind, options, probability per request or event).
const PROVIDER_FAULTS: [(&str, &str, f64); 9] = [
    ("reset_before", "", 0.03),
    ("reset_after", "", 0.05),
    ("conflict", "", 0.02),
    ("rate_limit", "", 0.02),
    ("error_before", "", 0.02),
    ("error_after", "", 0.03),
    ("delay_before", "milliseconds = 700", 0.03),
    ("delay_after", "milliseconds = 700", 0.03),
    ("webhook_drop", "event = \"*\"", 0.3),
];

/// The provider simulator and the results of all card payments.
pub(crate) struct CardPayments {
    payment_simulator: PaymentProviderSimulator,
    products: Vec<String>,
    checkout_records: Vec<ReservationAttempt>,
}

/// The card payments of a round in progress.
pub(crate) type PendingPayments = JoinHandle<Vec<ReservationAttempt>>;

impl CardPayments {
    /// Starts the provider simulator. Call this before starting any node.
    pub(crate) async fn prepare(cluster: &Cluster) -> CardPayments {
        let rule = |(kind, options, probability): (&str, &str, f64)| {
            format!(
                "[[fault]]\nkind = \"{kind}\"\ntimes_per_order = 2\nprobability = {probability}\n{options}\n"
            )
        };
        let script: String = PROVIDER_FAULTS.into_iter().map(rule).collect();
        CardPayments {
            payment_simulator: PaymentProviderSimulator::start(cluster, &script).await,
            products: Vec::new(),
            checkout_records: Vec::new(),
        }
    }

    /// Creates the round's product and starts its customers.
    pub(crate) async fn start_round(
        &mut self,
        cluster: &Cluster,
        round: u64,
        hold_seconds: u64,
    ) -> PendingPayments {
        let product = Product::new(format!("card-{round}"), STOCK)
            .with_provider_payment()
            .with_hold_seconds(hold_seconds);
        cluster.api.put_product(&product).await;
        let mut rng = TestRng::new(cluster.seed, (1 << 40) + round);
        let first_number = usize::try_from(round).expect("few rounds") * CUSTOMERS_PER_ROUND;
        let customers = (first_number..first_number + CUSTOMERS_PER_ROUND).map(|number| {
            let customer = Customer::new(&product.id, number, rng.pick(&CARD_SEQUENCES));
            if rng.next_below(2) == 0 { customer.paying_when_reserving() } else { customer }
        });
        let customers = customers.collect();
        self.products.push(product.id);
        tokio::spawn(CheckoutClient::new(cluster).run_all(customers, CONCURRENT_CUSTOMERS))
    }

    /// Waits for the round's customers and for their payments to settle, then checks for duplicate charges.
    /// All nodes must be running.
    pub(crate) async fn finish_round(&mut self, cluster: &Cluster, pending: PendingPayments) {
        let round_records = pending.await.expect("buyer task does not panic");
        let mut violations = unknown_outcome_violations(&round_records);
        self.checkout_records.extend(round_records);
        self.payment_simulator.wait_until_settled().await;
        cluster.api.wait_for_payment_tasks(&NODE_IDS, 0, SETTLE_TIMEOUT).await;
        violations.extend(charged_once::violations(&self.payment_simulator.ledger()));
        self.payment_simulator.assert_no_violations(&violations);
    }

    /// Checks the provider's ledger against every node's orders, for all rounds.
    pub(crate) async fn check_ledger_against_orders(&self, cluster: &Cluster) {
        let products: Vec<&str> = self.products.iter().map(String::as_str).collect();
        check_settled_payments(cluster, &self.payment_simulator, &products, &self.checkout_records).await;
        assert!(
            self.has_seen_payment_and_fault(),
            "no payment succeeded, or no provider fault fired: {}",
            self.summary()
        );
    }

    /// Returns whether a payment has succeeded and a provider fault has fired.
    pub(crate) fn has_seen_payment_and_fault(&self) -> bool {
        self.paid_count() > 0 && self.payment_simulator.fault_counts().iter().any(|&count| count > 0)
    }

    /// Formats the numbers of payments and provider faults so far.
    pub(crate) fn summary(&self) -> String {
        let faults: u64 = self.payment_simulator.fault_counts().iter().sum();
        format!(
            "{} of {} paid by card, {faults} provider faults",
            self.paid_count(),
            self.checkout_records.len()
        )
    }

    fn paid_count(&self) -> usize {
        self.checkout_records
            .iter()
            .filter(|record| matches!(record.hold_state, HoldState::Paid { .. }))
            .count()
    }
}
