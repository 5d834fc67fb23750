//! Loses disks during a sale with card payments, and follows `docs/operate/recovery.md` to a selling cluster.

use std::collections::BTreeSet;
use std::future::ready;

use cluster::invariants::{charged_once, wait_until_caught_up};
use cluster::{
    ApiRequest, CheckoutClient, Cluster, ClusterSettings, Customer, LedgerIntent, PaymentProviderSimulator,
    Product, ProviderApi, TestCard, UNIT_PRICE_CENTS, cancel_reservation_request, list_orders, wait_until,
    wait_until_some,
};
use serde_json::{Value, json};

use super::cluster_loss::{NEW_NODE_IDS, PAYMENT_TIMEOUT, PRODUCT, pay};
use super::scheduled_backups;
use crate::e2e::archive::backdated_sale::id_of;

const STOCK: u64 = 100;
/// Leaves the third payment `paying` in the backup, without an intent. The old cluster then completes it.
const SLOW_PAYMENT: &str =
    "[[fault]]\nkind = 'delay_after'\nstep = 'create'\norder = 3\ntimes = 1\nmilliseconds = 3000\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_disk_is_lost_and_a_scheduled_backup_sells_again() {
    let mut sale = Sale::start(1).await;
    // Stands for the last backup before the loss. The test's short interval would leave nothing to find.
    let backup = scheduled_backups::wait_for_backup(&sale.cluster).await;
    sale.continue_until_disks_are_lost(&[1]).await;
    let source = format!("--from backups --backup {}", id_of(&backup));
    sale.run(&format!("backup verify {source}")).await;
    sale.restore(&source, &[4]).await;
    sale.review_and_resume().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_three_nodes_are_lost_and_the_survivor_sells_again() {
    let mut sale = Sale::start(3).await;
    // The survivor falls behind, so that it lacks acknowledged payments.
    wait_until_caught_up(&sale.cluster).await;
    sale.cluster.kill(&[3]);
    sale.continue_until_disks_are_lost(&[1, 2]).await;
    sale.run("backup --from-data nodes/node-3 --out salvaged").await;
    sale.restore("--from salvaged", &NEW_NODE_IDS).await;
    sale.review_and_resume().await;
}

struct Sale {
    cluster: Cluster,
    provider: PaymentProviderSimulator,
    /// The reservation of customer 0, which the backup has as `held`.
    hold: String,
}

fn customer(number: usize) -> Customer {
    Customer::new(PRODUCT, number, &[TestCard::GOOD])
}

fn is_captured(intent: &LedgerIntent) -> bool {
    intent.net_captured_amount() > 0
}

fn units(intent: &LedgerIntent) -> u64 {
    intent.amount.unsigned_abs() / UNIT_PRICE_CENTS
}

impl Sale {
    async fn start(storage_node_count: u64) -> Sale {
        let settings = ClusterSettings::with_payment_provider();
        let mut cluster =
            Cluster::prepare(ClusterSettings { storage_node_count, spare_nodes: &NEW_NODE_IDS, ..settings });
        if storage_node_count == 1 {
            scheduled_backups::configure(&cluster, "cluster.toml", "url = 'backups'");
        }
        // The recovery comes two hours later, when every hold and payment is overdue.
        (1..=storage_node_count).for_each(|node| cluster.install_clock(node).set_offset_ms(-7_200_000));
        let provider = PaymentProviderSimulator::start(&cluster, SLOW_PAYMENT).await;
        cluster.start_all().await;
        cluster
            .api
            .put_product(&Product {
                max_per_buyer: 3,
                ..Product::new(PRODUCT, STOCK).with_provider_payment()
            })
            .await;
        let hold = cluster.api.call(1, &customer(0).reservation_request()).await.str_field("id").to_owned();
        let sale = Sale { cluster, provider, hold };
        for (number, quantity) in [(1, 1), (2, 2)] {
            assert_eq!(sale.purchase(number, quantity).await["status"], "paying");
        }
        sale.wait_for_captures(2).await;
        sale.purchase(3, 1).await;
        wait_until("the slow payment has an intent", PAYMENT_TIMEOUT, || {
            ready(sale.provider.ledger().len() == 3)
        })
        .await;
        sale
    }

    async fn run(&self, command: &str) {
        self.cluster.run_cli(&self.cluster.running_nodes(), command).await.assert_success();
    }

    async fn send(&self, request: &ApiRequest) -> Value {
        self.cluster.api.call(self.cluster.running_nodes()[0], request).await.body
    }

    async fn purchase(&self, number: usize, quantity: u64) -> Value {
        let body = json!({ "quantity": quantity, "payment_method": TestCard::GOOD.payment_method });
        self.send(&customer(number).paying_when_reserving().reservation_request().body(body)).await
    }

    async fn wait_for_captures(&self, count: usize) {
        let captures = || self.provider.ledger().into_iter().filter(is_captured).count();
        wait_until(&format!("{count} payments are captured"), PAYMENT_TIMEOUT, || ready(captures() >= count))
            .await;
    }

    async fn continue_until_disks_are_lost(&mut self, nodes: &[u64]) {
        assert_eq!(pay(&self.cluster, &customer(0), &self.hold).await["status"], "paid");
        self.purchase(4, 3).await;
        self.wait_for_captures(5).await;
        let checkout = CheckoutClient::new(&self.cluster);
        let crowd = tokio::spawn(async move { checkout.run_all((10..60).map(customer).collect(), 6).await });
        self.wait_for_captures(10).await;
        self.cluster.kill(nodes);
        crowd.abort();
        for &node in nodes {
            std::fs::remove_dir_all(self.cluster.data_dir(node)).expect("directory is removed");
        }
    }

    async fn restore(&mut self, source: &str, nodes: &[u64]) {
        let config = self.cluster.write_other_cluster_config("restored", nodes, true);
        for node in nodes {
            self.run(&format!("restore {source} --config restored.toml --node {node}")).await;
        }
        for (old, &new) in (1..).zip(nodes) {
            self.cluster.api.client.replace_member(old, new);
            self.cluster.start_node_with_config(new, &config);
        }
        self.cluster.wait_until_ready().await;
    }

    /// Returns the payments that `reconcile` lists for the product, after checking its total of their units.
    async fn reconcile(&self) -> Vec<LedgerIntent> {
        let output = self.cluster.run_cli(&[4], "reconcile --config restored.toml --json").await;
        output.assert_fails(1, "external and free orders");
        let report = output.json();
        let product = &report["by_product"][0];
        let listed = product["payments"].as_array().expect("a list").iter();
        let listed = Vec::from_iter(
            listed.map(|payment| self.provider.intent(payment["payment_id"].as_str().expect("an id"))),
        );
        assert_eq!(product["product_id"], PRODUCT);
        assert_eq!(product["units"], listed.iter().map(units).sum::<u64>(), "{report}");
        assert_eq!(report["differences"].as_array().map(Vec::len), Some(listed.len()), "{report}");
        listed
    }

    async fn review_and_resume(&self) {
        let Sale { cluster, provider, hold } = self;
        assert_eq!(self.purchase(100, 1).await["code"], "sale_paused");
        for intent in self.reconcile().await.iter().filter(|intent| intent.is_uncaptured()) {
            let path = format!("/v1/payment_intents/{}/cancel", intent.id);
            ProviderApi::new(cluster).post(&intent.secret_key(), &path, "").await.assert_ok();
        }
        assert_eq!(
            self.send(&cancel_reservation_request(hold, &customer(0).buyer)).await["status"],
            "cancelled"
        );
        let lost = self.reconcile().await;
        assert!(lost.len() >= 7 && lost.iter().all(|intent| intent.sequence_number > 3), "{lost:#?}");
        let lost_units: u64 = lost.iter().map(units).sum();
        self.run(&format!("product adjust {PRODUCT} --delta -{lost_units} --reason sold-before-the-restore"))
            .await;
        self.run("cluster resume").await;

        assert_eq!(self.purchase(101, 1).await["status"], "paying");
        let orders =
            wait_until_some("three old payments and the new one have orders", PAYMENT_TIMEOUT, async || {
                let orders = list_orders(&cluster.api, 4, PRODUCT).await?;
                (orders.len() == 4 && orders.iter().all(|order| order.capture_status == "captured"))
                    .then_some(orders)
            })
            .await;
        assert_eq!(self.reconcile().await, lost);
        let ledger = provider.ledger();
        provider.assert_no_violations(&charged_once::violations(&ledger));
        assert!(ledger.iter().all(|intent| intent.refund_count == 0), "{ledger:#?}");
        let captured = Vec::from_iter(ledger.into_iter().filter(is_captured));
        let accounted =
            orders.iter().map(|order| &order.payment_id).chain(lost.iter().map(|intent| &intent.id));
        assert_eq!(BTreeSet::from_iter(accounted), captured.iter().map(|intent| &intent.id).collect());
        let stock = cluster.api.fetch_stock(4, PRODUCT).await.expect("the stock");
        assert_eq!(stock["available"], STOCK - captured.iter().map(units).sum::<u64>(), "{stock}");
        wait_until_caught_up(cluster).await;
        self.run("audit").await;
    }
}
