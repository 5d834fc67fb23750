//! Simulated clients: buyers, operators, support staff, a user of the payment provider's dashboard, and the
//! sender of the provider's webhooks.

mod access;
mod after_sale;
mod buyer;
mod carts;
mod catalog;
mod client;
mod cluster_operator;
mod delayed_duplicates;
mod gate;
mod hold_editor;
mod operator_changes;
mod payer;
mod payment_dashboard;
mod sale_settings;
mod shop_operator;
mod stock_lanes;
mod support_staff;
mod webhook_sender;

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

pub(crate) use access::AccessSale;
pub(crate) use after_sale::FinishedSale;
pub(crate) use carts::{CART_GROUP, CartSale, HIDDEN_PRODUCT};
pub(crate) use catalog::{SimCatalog, unit_price};
pub(crate) use client::ClientEnv;
use client::SimClient;
pub(crate) use delayed_duplicates::BACKLOG_GROUP_PREFIX;
use engine::ShardId;
pub(crate) use stock_lanes::LaneSale;
use webhook_sender::WebhookSender;

use crate::rng::SimRng;
use crate::stepped_runtime::SteppedRuntime;

/// Runs all clients in a runtime of their own.
pub(crate) struct ClientDriver {
    runtime: SteppedRuntime,
    env: Rc<ClientEnv>,
    rng: SimRng,
    active_client_count: Rc<Cell<usize>>,
    webhook_sender: Option<Rc<WebhookSender>>,
}

impl ClientDriver {
    /// Spawns the clients. The buyers start after the operator has created the products.
    pub(crate) fn new(env: ClientEnv, buyer_count: u64, rng: SimRng) -> ClientDriver {
        let mut driver = ClientDriver {
            runtime: SteppedRuntime::new(),
            env: Rc::new(env),
            rng,
            active_client_count: Rc::default(),
            webhook_sender: None,
        };
        driver.spawn("operator", shop_operator::run);
        driver.spawn("replays", shop_operator::replay_events);
        for number in 0..buyer_count {
            driver.spawn(&format!("buyer {number}"), |client| buyer::run(client, number));
        }
        driver.spawn("support", support_staff::run);
        driver.spawn("sale settings", sale_settings::run_operator);
        driver.spawn("new sale", sale_settings::create_sale);
        driver.spawn("whole sale", sale_settings::run_sale);
        driver.spawn("accounts", sale_settings::link_accounts);
        driver.spawn("sign-ins", sale_settings::sign_in);
        if let Some(provider) = driver.env.payment_provider.clone() {
            let webhook_sender = WebhookSender::new(driver.new_client("post"), Rc::clone(&provider));
            driver.runtime.spawn(Rc::clone(&webhook_sender).run());
            driver.webhook_sender = Some(webhook_sender);
            driver.runtime.spawn(support_staff::abandon_unknown_refunds(driver.new_client("refund alarms")));
            driver.spawn("dashboard", |client| payment_dashboard::run(client, provider));
        }
        for sale in &driver.env.access_sales {
            driver.spawn("access operator", |client| access::operator::run(client, Rc::clone(sale)));
            for number in 0..access::BUYERS_PER_SALE {
                driver.spawn("access buyer", |client| access::buyer::run(client, Rc::clone(sale), number));
                if sale.kind == access::SaleKind::Queue || number == 0 {
                    driver.spawn("impatient buyer", |client| {
                        access::buyer::run_impatient(client, Rc::clone(sale), number)
                    });
                }
            }
        }
        for sale in &driver.env.lane_sales {
            driver.spawn("lane operator", |client| stock_lanes::run_operator(client, Rc::clone(sale)));
            for number in 0..stock_lanes::BUYERS_PER_PRODUCT {
                driver.spawn("lane buyer", |client| stock_lanes::run_buyer(client, Rc::clone(sale), number));
            }
        }
        if let Some(sale) = &driver.env.cart_sale {
            driver.spawn("cart operator", |client| carts::run_operator(client, Rc::clone(sale)));
            for number in 0..carts::BUYER_COUNT {
                driver.spawn("cart buyer", |client| carts::run_buyer(client, Rc::clone(sale), number));
            }
        }
        driver.spawn("gate", gate::run);
        driver.spawn("operator changes", operator_changes::run);
        driver.spawn("cancellation", operator_changes::cancel_running_sale);
        driver
    }

    /// Spawns a buyer whose attempts wait through the elections that it asks for.
    pub(crate) fn start_delayed_duplicates(&self) {
        self.spawn("delayed duplicates", delayed_duplicates::run);
    }

    /// Spawns an operator for each shard, who resumes it.
    pub(crate) fn resume_shards(&self) {
        for shard in (0..self.env.shard_count).map(ShardId) {
            self.spawn("resume", |client| shop_operator::resume_shard(client, shard));
        }
    }

    /// Spawns an operator that changes the cluster until the clients are stopped.
    pub(crate) fn start_cluster_changes(
        &self,
        may_reduce_redundancy: bool,
        auto_heal_after: Option<Duration>,
    ) {
        self.spawn("cluster operator", |client| {
            cluster_operator::run(client, may_reduce_redundancy, auto_heal_after)
        });
    }

    /// For each product whose stock is split over several shards (lanes), spawns a client that takes the
    /// remaining units.
    pub(crate) fn sell_remaining_lane_stock(&self) {
        for sale in &self.env.lane_sales {
            self.spawn("remainder", |client| {
                stock_lanes::check_last_units_can_be_reserved(client, Rc::clone(sale))
            });
        }
    }

    /// Spawns the clients that act after a sale has ended: they archive products, read and change orders, and
    /// erase buyers' data. The earlier clients must have finished.
    pub(crate) fn start_after_sale(&self, sale: FinishedSale) {
        let sale = Rc::new(sale);
        self.env.may_start_work.set(true);
        self.spawn("archiving", after_sale::archive_products);
        for _ in 0..3 {
            self.spawn("reads", |client| after_sale::read_orders(client, Rc::clone(&sale)));
        }
        self.spawn("changes", |client| after_sale::change_orders(client, Rc::clone(&sale)));
        self.spawn("cancellations", operator_changes::cancel_finished_sales);
        self.spawn("erasures", |client| after_sale::erase_buyers(client, sale));
        if let Some(provider) = self.env.payment_provider.clone() {
            self.spawn("dashboard", |client| payment_dashboard::run(client, provider));
        }
    }

    fn new_client(&self, name: &str) -> SimClient {
        SimClient { env: Rc::clone(&self.env), rng: self.rng.fork(name) }
    }

    fn spawn<F: Future<Output = ()> + 'static>(&self, name: &str, run: impl FnOnce(SimClient) -> F) {
        let (task, active_count) = (run(self.new_client(name)), Rc::clone(&self.active_client_count));
        active_count.set(active_count.get() + 1);
        self.runtime.spawn(async move {
            task.await;
            active_count.set(active_count.get() - 1);
        });
    }

    /// Advances time by one millisecond.
    pub(crate) fn step(&mut self) {
        self.runtime.step();
    }

    /// Starts one probe for each node and shard. A probe queries the shard through the node until the shard
    /// responds. Returns a counter of the probes that are still pending.
    pub(crate) fn start_probes(&self, shard_count: u16) -> Rc<Cell<usize>> {
        let pending_probe_count = Rc::new(Cell::new(0));
        let layout = self.env.layout.borrow();
        for &node in layout.nodes.iter().filter(|node| !layout.rejoining_nodes.contains(node)) {
            for shard in (0..shard_count).map(ShardId) {
                pending_probe_count.set(pending_probe_count.get() + 1);
                let (pending, env) = (Rc::clone(&pending_probe_count), Rc::clone(&self.env));
                self.runtime.spawn(async move {
                    client::wait_until_shard_answers(&env, node, shard).await;
                    pending.set(pending.get() - 1);
                });
            }
        }
        pending_probe_count
    }

    /// Like [`Self::start_probes`], but each probe creates a product, and only `nodes` are probed.
    pub(crate) fn start_write_probes(&self, nodes: &[u64]) -> Rc<Cell<usize>> {
        let pending_count = Rc::new(Cell::new(nodes.len() * usize::from(self.env.shard_count)));
        for &node in nodes {
            for shard in (0..self.env.shard_count).map(ShardId) {
                let pending = Rc::clone(&pending_count);
                self.spawn("write probe", |client| async move {
                    client.write_through(node, shard).await;
                    pending.set(pending.get() - 1);
                });
            }
        }
        pending_count
    }

    pub(crate) fn stop_new_work(&self) {
        self.env.may_start_work.set(false);
    }

    /// Returns whether the webhook sender has no provider events left to deliver.
    pub(crate) fn are_webhooks_delivered(&self) -> bool {
        self.webhook_sender.as_ref().is_none_or(|webhooks| webhooks.is_done())
    }

    /// Returns the number of clients, other than the webhook sender, that are still running.
    pub(crate) fn active_client_count(&self) -> usize {
        self.active_client_count.get()
    }
}
