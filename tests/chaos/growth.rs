//! Adds and removes cluster nodes while customers buy by card, and kills nodes during every such change.
//!
//! For the long version, run `FLASHSALE_CHANGES=100 FLASHSALE_SEED=7 .ci/extended growth`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use cluster::invariants::{check_settled_payments, unknown_outcome_violations};
use cluster::{
    AvailabilityProbe, BackgroundTask, CardPaymentFixture, CheckoutClient, Cluster, ClusterSettings,
    Customer, MachineShare, NodeRole, Product, ReservationAttempt, TestCard, TestRng, env_number,
    if_short_run_else, let_time_pass, wait_until, wait_until_empty,
};
use futures_util::future::join_all;
use serde_json::json;

const STOCK: u64 = 1_000_000;
/// Ids of the nodes that can be added. A cluster never reuses an id, so a long run starts a new cluster after
/// the last of these ids.
const SPARE_NODE_IDS: &[u64] = &[4, 5, 6, 7, 8, 9, 10, 11, 12];
const NODES_MIN: usize = 3;
const NODES_MAX: usize = 6;
const CONCURRENT_CUSTOMERS: usize = 4;
/// Upper bound of the random delay between the start of a change and the kill.
const KILL_DELAY_MS_MAX: u64 = 600;
/// Upper bound of the random time for which killed nodes stay down.
const DOWNTIME_MS_MAX: u64 = 1_500;
const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn purchases_survive_growing_and_shrinking_under_kills() {
    let changes_wanted = env_number("FLASHSALE_CHANGES").unwrap_or(if_short_run_else(2, 8));
    let mut changes_done = 0;
    while changes_done < changes_wanted {
        changes_done += run_membership_changes(changes_done, changes_wanted - changes_done).await;
        eprintln!("{changes_done} of {changes_wanted} changes");
    }
}

/// Starts a cluster, makes up to `changes_max` membership changes, and checks its payments and events.
/// Returns the number of changes made.
async fn run_membership_changes(rng_stream: u64, changes_max: u64) -> u64 {
    let settings = ClusterSettings {
        spare_nodes: SPARE_NODE_IDS,
        has_payment_provider: true,
        machine_share: MachineShare::Half,
        ..ClusterSettings::with_small_log()
    };
    let CardPaymentFixture { mut cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start_with(settings, STOCK, |_| String::new()).await;
    let mut products = vec![cluster::PRODUCT_ID.to_owned()];
    for shard in (0..cluster.shard_count()).filter(|&shard| shard != cluster.shard_of(cluster::PRODUCT_ID)) {
        let product = Product::on_shard(shard, "boot", STOCK).with_provider_payment();
        cluster.api.put_product(&product).await;
        products.push(product.id);
    }
    let mut probe = AvailabilityProbe::start(&cluster).await;
    let mut rng = TestRng::new(cluster.seed, u64::MAX - rng_stream);
    let customer_count = Arc::new(AtomicUsize::new(0));
    let purchases = start_purchases(checkout_client, products.clone(), Arc::clone(&customer_count));

    let (mut spare_nodes, mut change_count) = (SPARE_NODE_IDS, 0);
    while change_count < changes_max && !spare_nodes.is_empty() {
        let target_customer_count = customer_count.load(Relaxed) + 2 * CONCURRENT_CUSTOMERS;
        wait_until("purchases continue", TIMEOUT, || {
            std::future::ready(customer_count.load(Relaxed) >= target_customer_count)
        })
        .await;
        let member_count = cluster.api.client.members().len();
        // Growing and shrinking mostly alternate, so that even a run with only two changes does both.
        if member_count == NODES_MIN || (member_count < NODES_MAX && change_count % 2 == 0) {
            let added_count = rng.pick(&[1, 2]).min(NODES_MAX - member_count).min(spare_nodes.len());
            let added;
            (added, spare_nodes) = spare_nodes.split_at(added_count);
            add_nodes_with_kill(&mut cluster, &mut probe, &mut rng, added).await;
        } else {
            remove_node_with_kill(&mut cluster, &mut probe, &mut rng).await;
        }
        change_count += 1;
    }

    let request_history = purchases.stop().await;
    stock_sampler.stop_and_check().await;
    payment_simulator.assert_no_violations(&unknown_outcome_violations(&request_history));
    payment_simulator.wait_until_settled().await;
    let products: Vec<&str> = products.iter().map(String::as_str).collect();
    check_settled_payments(&cluster, &payment_simulator, &products, &request_history).await;
    check_order_events(&cluster, &request_history).await;
    change_count
}

/// Starts a task that buys `products` in turn, and increments `customer_count` for each purchase.
fn start_purchases(
    checkout: CheckoutClient,
    products: Vec<String>,
    customer_count: Arc<AtomicUsize>,
) -> BackgroundTask<Vec<ReservationAttempt>> {
    BackgroundTask::spawn(|stop| async move {
        let buy_repeatedly = |_| async {
            let mut request_history = Vec::new();
            while !stop.is_set() {
                let number = customer_count.fetch_add(1, Relaxed);
                let customer = Customer::new(&products[number % products.len()], number, &[TestCard::GOOD]);
                let customer =
                    if number.is_multiple_of(2) { customer.paying_when_reserving() } else { customer };
                request_history.push(checkout.run(&customer, number as u64).await);
            }
            request_history
        };
        join_all((0..CONCURRENT_CUSTOMERS).map(buy_repeatedly)).await.concat()
    })
}

async fn add_nodes_with_kill(
    cluster: &mut Cluster,
    probe: &mut AvailabilityProbe,
    rng: &mut TestRng,
    added_nodes: &[u64],
) {
    cluster.start_joining_nodes(added_nodes, NodeRole::Storage).await;
    cluster.start_adding_nodes(added_nodes).await;
    kill_and_restart(cluster, probe, rng).await;
    cluster.api.client.set_members([cluster.api.client.members().as_slice(), added_nodes].concat());
    cluster.wait_for_cluster_change().await;
}

async fn remove_node_with_kill(cluster: &mut Cluster, probe: &mut AvailabilityProbe, rng: &mut TestRng) {
    let members = cluster.api.client.members();
    let removed = rng.pick(&members);
    cluster.api.client.set_members(members.into_iter().filter(|&node| node != removed));
    let is_killed_before_removal = rng.next_below(3) == 0;
    if is_killed_before_removal {
        cluster.kill(&[removed]);
    }
    cluster.start_cluster_change(json!({ "type": "remove_node", "node": removed })).await;
    kill_and_restart(cluster, probe, rng).await;
    cluster.wait_for_cluster_change().await;
    if !is_killed_before_removal {
        let status = cluster.node(removed).wait_for_exit().await;
        assert_eq!(status.code(), Some(1), "node {removed} should exit after its removal: {status}");
    }
}

/// Kills and restarts the leader of shard 0 (40% chance), a random node (40%) or all nodes (20%). The leader
/// of shard 0 is the node that carries out membership changes.
async fn kill_and_restart(cluster: &mut Cluster, probe: &mut AvailabilityProbe, rng: &mut TestRng) {
    let_time_pass(Duration::from_millis(rng.next_below(KILL_DELAY_MS_MAX))).await;
    let running = cluster.running_nodes();
    let victims = match rng.next_below(5) {
        0 | 1 => vec![cluster.leader_among(0, &running).await],
        2 | 3 => vec![rng.pick(&running)],
        _ => running,
    };
    cluster.kill(&victims);
    let_time_pass(Duration::from_millis(rng.next_below(DOWNTIME_MS_MAX))).await;
    victims.into_iter().for_each(|victim| cluster.start_node(victim));
    probe.assert_recovers(Instant::now()).await;
}

/// Checks that every node serves an event for every order. This shows that a shard's stored events are copied
/// when its replica moves to another node.
async fn check_order_events(cluster: &Cluster, request_history: &[ReservationAttempt]) {
    let orders: Vec<&str> = request_history.iter().filter_map(ReservationAttempt::order).collect();
    assert!(!orders.is_empty(), "nothing was sold");
    for node in cluster.api.client.members() {
        wait_until_empty(&format!("node {node} serves an event for these orders"), TIMEOUT, || async {
            let events = cluster.fetch_all_events(node).await.unwrap_or_default();
            let ids: BTreeSet<&str> =
                events.iter().filter_map(|event| event["data"]["id"].as_str()).collect();
            orders.iter().filter(|&&order| !ids.contains(order)).map(|&order| order.to_owned()).collect()
        })
        .await;
    }
}
