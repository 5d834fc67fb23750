//! Card payments that run during the random mix, against a provider with its own faults.

use std::time::Duration;

use futures_util::future::BoxFuture;

use cluster::invariants::{charged_once, check_settled, judge};
use cluster::{Bank, Card, Chance, Cluster, Customer, Deal, Fate, NODES, Product, Till, until};

/// Units for card payments in each round.
const STOCK: u64 = 12;
const CUSTOMERS: usize = 16;
/// Number of concurrent customers.
const AT_ONCE: usize = 4;
/// Time allowed for payment tasks to finish. Retry backoff doubles up to one minute.
const THROUGH_WITHIN: Duration = Duration::from_secs(120);

/// Card sequences to choose from. Each ends with a card that passes authentication if challenged.
const WALLETS: [&[Card]; 5] = [
    &[Card::GOOD.approved()],
    &[Card::GOOD.approved()],
    &[Card::EMPTY, Card::GOOD.approved()],
    &[Card::APPROVED],
    &[Card::STOLEN, Card::GOOD.approved()],
];

/// Provider faults as (kind, options, probability per request or event).
const TROUBLES: [(&str, &str, f64); 9] = [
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
pub(crate) struct Payers {
    bank: Bank,
    products: Vec<String>,
    deals: Vec<Deal>,
}

/// The card payments of a round in progress.
pub(crate) type Paying = BoxFuture<'static, Vec<Deal>>;

impl Payers {
    /// Starts the provider simulator. Call this before starting any node.
    pub(crate) async fn prepare(cluster: &Cluster) -> Payers {
        let rule = |(kind, options, probability): (&str, &str, f64)| {
            format!(
                "[[fault]]\nkind = \"{kind}\"\ntimes_per_order = 2\nprobability = {probability}\n{options}\n"
            )
        };
        let script: String = TROUBLES.into_iter().map(rule).collect();
        Payers { bank: Bank::open(cluster, &script).await, products: Vec::new(), deals: Vec::new() }
    }

    /// Creates the round's product and starts its customers.
    pub(crate) async fn come(&mut self, cluster: &Cluster, round: u64) -> Paying {
        let product = Product::new(format!("card-{round}"), STOCK).paid_at_the_bank();
        cluster.api.put(&product).await;
        let mut chance = Chance::new(cluster.seed, (1 << 40) + round);
        let number = usize::try_from(round).expect("few rounds") * CUSTOMERS;
        let customers = (number..number + CUSTOMERS).map(|number| {
            let customer = Customer::new(&product.id, number, chance.pick(&WALLETS));
            if chance.below(2) == 0 { customer.at_once() } else { customer }
        });
        let customers = customers.collect();
        self.products.push(product.id);
        let served = tokio::spawn(Till::open(cluster).serve_all(customers, AT_ONCE));
        Box::pin(async { served.await.expect("buyer task does not panic") })
    }

    /// Waits for the round's customers and for their payments to settle, then checks for duplicate charges.
    /// All nodes must be running.
    pub(crate) async fn leave(&mut self, cluster: &Cluster, paying: Paying) {
        let deals = paying.await;
        let unknown = deals.iter().filter(|deal| deal.fate == Fate::Unknown);
        let mut wrong: Vec<String> =
            unknown.map(|deal| format!("I10: no definite outcome: {deal:?}")).collect();
        self.deals.extend(deals);
        self.bank.settles().await;
        until("no payment tasks remain", THROUGH_WITHIN, || async {
            cluster.api.payment_tasks(&NODES).await == Some(0)
        })
        .await;
        wrong.extend(charged_once::violations(&self.bank.ledger()));
        judge(&self.bank, wrong);
    }

    /// Checks the provider's ledger against every node's orders, for all rounds.
    pub(crate) async fn check(&self, cluster: &Cluster) {
        let products: Vec<&str> = self.products.iter().map(String::as_str).collect();
        check_settled(cluster, &self.bank, &products, &self.deals).await;
        assert!(self.paid() > 0, "no payment succeeded");
        assert!(self.bank.faults_struck().iter().sum::<u64>() > 0, "no provider fault fired");
    }

    /// Formats the totals so far.
    pub(crate) fn told(&self) -> String {
        let troubles: u64 = self.bank.faults_struck().iter().sum();
        format!("{} of {} paid by card, {troubles} provider faults", self.paid(), self.deals.len())
    }

    fn paid(&self) -> usize {
        self.deals.iter().filter(|deal| matches!(deal.fate, Fate::Paid { .. })).count()
    }
}
