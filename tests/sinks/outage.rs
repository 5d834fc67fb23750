//! Runs a whole sale while every event consumer is down. During the sale, leaders are killed and a node is
//! replaced. Once the consumers are back, each must receive every order, in sequence for each product. The
//! environment variable `FLASHSALE_ORDERS` sets the number of orders.

#![allow(clippy::print_stdout, reason = "the campaign prints its times")]

mod destinations;
mod purchase_load;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use cluster::{
    ApiRequest, CliOutput, Cluster, ClusterSettings, MachineShare, Product, env_number, flashsale_binary,
    if_short_run_else, let_time_pass, list_orders, wait_until, wait_until_some,
};
use destinations::{DeliveredOrder, Destinations};
use engine::OrderId;
use purchase_load::PurchaseLoad;
use serde_json::{Value, json};

const SHARD_COUNT: u16 = 3;
const PRODUCTS_PER_SHARD: u16 = 2;
const NEW_NODE_ID: u64 = 4;
const STATUS_POLL_INTERVAL: Duration = Duration::from_millis(200);

fn order_count() -> usize {
    env_number("FLASHSALE_ORDERS").unwrap_or(if_short_run_else(2_000, 100_000))
}

/// Returns the time allowed for each step of the test. It exceeds the longest delay between delivery retries.
fn step_timeout() -> Duration {
    Duration::from_secs(120) + Duration::from_millis(order_count() as u64 / 2)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, and Java and Maven for Kafka"]
async fn consumers_receive_every_order_in_sequence_after_an_outage() {
    let (total_orders, mut destinations) = (order_count(), Destinations::prepare().await);
    let machine_share = if total_orders > 10_000 { MachineShare::Whole } else { MachineShare::Half };
    let mut cluster = Cluster::prepare(ClusterSettings {
        spare_nodes: &[NEW_NODE_ID],
        machine_share,
        ..ClusterSettings::default()
    });
    let consumer_config_sections = destinations.config_sections();
    append_config_sections(&cluster.config_path(), &consumer_config_sections);
    cluster.start_all().await;
    let products = create_products(&cluster, total_orders).await;
    destinations.stop_postgres_once_synced(products.len()).await;
    wait_until("every consumer has its cursors", step_timeout(), async || {
        let sinks = fetch_consumer_statuses(&cluster).await;
        let has_cursors =
            |sink: &Value| (0..SHARD_COUNT).all(|id| sink["shards"][usize::from(id)]["cursor"].is_u64());
        sinks.len() == Destinations::COUNT && sinks.iter().all(has_cursors)
    })
    .await;

    let (load, started_at) = (PurchaseLoad::new(&cluster, &products), Instant::now());
    let mut sold = load.sell_during_fault(0..total_orders / 3, restart_leader(&mut cluster, 0)).await;
    sold.extend(
        load.sell_during_fault(total_orders / 3..total_orders / 3 * 2, restart_leader(&mut cluster, 1)).await,
    );
    sold.extend(
        load.sell_during_fault(
            total_orders / 3 * 2..total_orders,
            replace_leader(&mut cluster, 2, &consumer_config_sections),
        )
        .await,
    );
    println!("sold {total_orders} orders in {:.1?}", started_at.elapsed());
    // Wait until the new node leads a shard, so that it has to deliver events from before it joined.
    let is_leading = async || cluster.api.leaders(NEW_NODE_ID).await.contains(&Some(NEW_NODE_ID));
    wait_until("the new node leads a shard", step_timeout(), is_leading).await;

    let backlogs = wait_until_some("every consumer lacks every order", step_timeout(), async || {
        let lags = consumer_lags(&cluster).await;
        (lags.len() == Destinations::COUNT && lags.values().all(|&lag| lag >= total_orders as u64))
            .then_some(lags)
    })
    .await;
    let catch_up = |name| wait_for_catch_up(&cluster, name, backlogs[name]);
    destinations.start_postgres_and_webhook().await;
    tokio::join!(catch_up("webhook"), catch_up("postgres"), async {
        #[cfg(feature = "kafka")]
        {
            destinations.start_kafka().await;
            catch_up("kafka").await;
        }
    });

    let (listed, received) =
        tokio::join!(list_all_orders(&cluster, &products), destinations.delivered_orders(total_orders));
    let sold = HashSet::<OrderId>::from_iter(sold);
    assert_eq!((sold.len(), listed.len()), (total_orders, total_orders), "distinct orders sold, and listed");
    assert_eq!(sold.iter().find(|order| !listed.contains_key(order)), None, "a sold order is not listed");
    let mut orders_by_consumer = Vec::new();
    for (name, arrivals) in received {
        orders_by_consumer.push((name, check_delivered_orders(name, &arrivals, &listed)));
        println!("{name}: all {total_orders} orders in order, {} duplicates", arrivals.len() - total_orders);
    }
    for (name, history) in &orders_by_consumer {
        assert!(
            *history == orders_by_consumer[0].1,
            "{name} and {} have different sequences",
            orders_by_consumer[0].0
        );
    }
}

fn append_config_sections(path: &Path, sections: &str) {
    let config = fs::read_to_string(path).expect("the configuration is readable");
    fs::write(path, config + sections).expect("the configuration is written");
}

/// Creates products that cost nothing, so that a purchase becomes an order without a payment step.
async fn create_products(cluster: &Cluster, stock: usize) -> Vec<String> {
    let mut ids = Vec::new();
    for number in 0..SHARD_COUNT * PRODUCTS_PER_SHARD {
        let product = Product::on_shard(number % SHARD_COUNT, &format!("ticket{number}"), stock as u64);
        let free = json!({ "payment": "none", "price": { "amount": 0, "currency": "usd" } });
        let response = cluster.api.put_product_with_fields(&product, free).await;
        assert!(response.is_success(), "{response:?}");
        ids.push(product.id);
    }
    ids
}

/// Kills the leader of `shard`, waits for a new leader, and returns the id of the killed node.
async fn kill_leader(cluster: &mut Cluster, shard: u16) -> u64 {
    let leader = cluster.leader_among(shard, &cluster.running_nodes()).await;
    cluster.kill(&[leader]);
    cluster.leader_among(shard, &cluster.running_nodes()).await;
    leader
}

async fn restart_leader(cluster: &mut Cluster, shard: u16) {
    let leader = kill_leader(cluster, shard).await;
    cluster.start_node(leader);
    wait_until("the killed node is ready", step_timeout(), || cluster.api.is_ready(leader)).await;
}

/// Kills the leader of `shard`, deletes its data, and replaces it with a new node.
async fn replace_leader(cluster: &mut Cluster, shard: u16, sections: &str) {
    let old_node = kill_leader(cluster, shard).await;
    fs::remove_dir_all(cluster.data_dir(old_node)).expect("the data directory is removed");
    let (config_path, started_at) = (cluster.write_replacement_config(old_node, NEW_NODE_ID), Instant::now());
    append_config_sections(&config_path, sections);
    cluster.start_node_with_config(NEW_NODE_ID, &config_path);
    let health_check = ApiRequest::get("/healthz");
    let is_up = async || cluster.api.client.send(NEW_NODE_ID, &health_check).await.is_ok();
    wait_until("the new node responds", step_timeout(), is_up).await;

    // Run the CLI directly, because the timeout of `Cluster::cli` is too short to copy a large sale's data to
    // the new node.
    let args = format!(
        "cluster replace --old {old_node} --new {NEW_NODE_ID} --peer {}",
        cluster.ports.peer_address(NEW_NODE_ID)
    );
    let mut command =
        tokio::process::Command::from(cluster.command(flashsale_binary(), &cluster.other_nodes(old_node)));
    let output =
        tokio::time::timeout(step_timeout(), command.args(args.split(' ')).kill_on_drop(true).output());
    CliOutput::from(output.await.expect("the replacement ends").expect("the command starts"))
        .assert_success();
    cluster.api.client.replace_member(old_node, NEW_NODE_ID);
    println!("replaced node {old_node} in {:.1?}", started_at.elapsed());
}

async fn fetch_consumer_statuses(cluster: &Cluster) -> Vec<Value> {
    let status = cluster
        .api
        .try_fetch_json(cluster.running_nodes()[0], &ApiRequest::get("/v1/sinks").with_admin_token())
        .await;
    status.and_then(|status| status["sinks"].as_array().cloned()).unwrap_or_default()
}

/// Returns the number of undelivered events of each consumer.
async fn consumer_lags(cluster: &Cluster) -> BTreeMap<String, u64> {
    let lag = |sink: &Value| {
        assert_eq!(sink["missed_events"], 0, "{sink}");
        (sink["name"].as_str().expect("a name").to_owned(), sink["lag_events"].as_u64().expect("a number"))
    };
    fetch_consumer_statuses(cluster).await.iter().map(lag).collect()
}

/// Waits until a consumer that has just started has no lag, and prints the elapsed time. That time includes
/// the wait for each shard's next delivery retry.
async fn wait_for_catch_up(cluster: &Cluster, name: &str, backlog: u64) {
    let (started_at, mut resumed_after) = (Instant::now(), None);
    loop {
        let_time_pass(STATUS_POLL_INTERVAL).await;
        let (lag, elapsed) =
            (consumer_lags(cluster).await.get(name).copied().unwrap_or(backlog), started_at.elapsed());
        assert!(
            elapsed < step_timeout(),
            "{name} still lags: {:#}",
            json!(fetch_consumer_statuses(cluster).await)
        );
        if lag < backlog {
            let resumed = resumed_after.get_or_insert(elapsed);
            if lag == 0 {
                return println!(
                    "{name}: caught up on {backlog} events in {elapsed:.1?}, resumed after {resumed:.1?}"
                );
            }
        }
    }
}

/// The product and creation time of each order that the cluster lists.
type ListedOrders<'a> = HashMap<OrderId, (&'a str, SystemTime)>;

async fn list_all_orders<'a>(cluster: &Cluster, products: &'a [String]) -> ListedOrders<'a> {
    let mut listed = ListedOrders::new();
    for product in products {
        // Ask the leader, because a follower's list may be behind.
        let list = async || list_orders(&cluster.api, cluster.leader_of(product).await, product).await;
        for order in wait_until_some("the orders are listed", step_timeout(), list).await {
            listed.insert(order.id.parse().expect("an order id"), (product, order.created_at));
        }
    }
    listed
}

/// Asserts that exactly the `listed` orders arrived. Ignoring duplicates, each product's orders must have
/// arrived sorted by both event sequence number and creation time. Returns each product's arrivals without
/// duplicates.
fn check_delivered_orders<'a>(
    name: &str,
    arrivals: &[DeliveredOrder],
    listed: &ListedOrders<'a>,
) -> BTreeMap<&'a str, Vec<DeliveredOrder>> {
    let (mut sequences, mut by_product) = (HashMap::new(), BTreeMap::<_, Vec<DeliveredOrder>>::new());
    for &arrival in arrivals {
        let Some(&(product, created_at)) = listed.get(&arrival.order) else {
            panic!("{name} has an order that the cluster lacks: {arrival:?}");
        };
        if let Some(sequence) = sequences.insert(arrival.order, arrival.sequence) {
            assert_eq!(sequence, arrival.sequence, "{name}: a duplicate has another event id");
            continue;
        }
        let history = by_product.entry(product).or_default();
        if let Some(last) = history.last() {
            let is_in_order = last.sequence < arrival.sequence && listed[&last.order].1 <= created_at;
            assert!(is_in_order, "{name}: {arrival:?} of {product} arrived after {last:?}");
        }
        history.push(arrival);
    }
    let missing = Vec::from_iter(listed.keys().filter(|order| !sequences.contains_key(order)));
    assert!(missing.is_empty(), "{name} lacks {} orders, such as {}", missing.len(), missing[0]);
    by_product
}
