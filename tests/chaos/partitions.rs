//! Network faults between nodes under load: partitions, delay, loss and connection resets.

use std::time::{Duration, Instant};

use cluster::invariants::{check_all_invariants, grant_order};
use cluster::{
    Api, AvailabilityProbe, BuyerLoad, Cluster, ClusterClient, ClusterSettings, LinkState, LoadProfile,
    Product, ReservationAttempt, ReservationRequest, TestRng, assert_no_violations, count_granted,
    if_short_run_else, let_time_pass, run_one_buyer, shard_of, wait_until,
};
use tokio::task::JoinSet;

/// Initial stock. Each test ends by selling what is left, so that some buyers are refused with `sold_out`.
const INITIAL_STOCK: u64 = 500;
const PRODUCT_ID: &str = "shoe";
/// Duration of a follower's isolation. Spans several election timeouts.
const ISOLATION_TIME: Duration = Duration::from_millis(1_500);
/// Time allowed for a lossy link to inject its faults. The proxy on a link can inject a fault on each chunk
/// of data that it forwards, and heartbeats alone produce thousands of chunks in this time.
const FAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of buyers that keep sending to an isolated leader instead of failing over.
const PINNED_BUYER_COUNT: u64 = 8;

/// Two nodes cannot reach each other, but both can reach the third.
#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn cluster_stays_available_in_bridge_partition() {
    let mut sale = NetworkFaultFixture::start().await;
    for link_state in [LinkState::Blackhole, LinkState::Disconnected] {
        let leader = sale.leader().await;
        let [one, other] = sale.cluster.other_nodes(leader);
        // First separate the two followers, so that the leader is the bridge. Then separate the leader from a
        // follower.
        for (left, right) in [(one, other), (leader, other)] {
            sale.cluster.set_links_between(left, right, link_state);
            sale.assert_recovers().await;
            sale.wait_for_progress().await;
            sale.heal().await;
        }
    }
    sale.sell_out_and_check(Vec::new()).await;
}

#[tokio::test]
async fn isolated_leader_serves_nothing_while_others_keep_selling() {
    let mut sale = NetworkFaultFixture::start().await;
    let mut pinned_buyer_requests = Vec::new();
    for (round, link_state) in (0..).zip([LinkState::Blackhole, LinkState::Disconnected]) {
        let leader = sale.leader().await;
        sale.cluster.set_node_links(leader, link_state);
        let pinned_buyers = start_pinned_buyers(&sale.cluster, leader, round);
        sale.assert_recovers().await;
        sale.cluster.leader_among(shard_of(PRODUCT_ID), &sale.cluster.other_nodes(leader)).await;
        sale.wait_for_progress().await;
        let healed_at = Instant::now();
        sale.heal().await;
        for record in pinned_buyers.join_all().await {
            // An isolated node cannot know whether a request committed, so it must not grant or refuse it.
            assert!(record.finished_at > healed_at, "isolated node gave a definite response: {record:?}");
            pinned_buyer_requests.push(record);
        }
        sale.wait_for_progress().await;
    }
    sale.sell_out_and_check(pinned_buyer_requests).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn isolated_follower_rejoins_without_election() {
    let mut sale = NetworkFaultFixture::start_with(ClusterSettings::with_exclusive_machine_use()).await;
    for link_state in [LinkState::Blackhole, LinkState::Disconnected] {
        let leader = sale.leader().await;
        let term = sale.term(leader).await;
        let follower = sale.cluster.other_nodes(leader)[0];
        sale.cluster.set_node_links(follower, link_state);
        sale.assert_recovers().await;
        let_time_pass(ISOLATION_TIME).await;
        sale.wait_for_progress().await;
        sale.heal().await;
        sale.wait_for_progress().await;
        assert_eq!(sale.term(leader).await, term, "the rejoining follower must not force an election");
    }
    sale.sell_out_and_check(Vec::new()).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn invariants_hold_under_delay_loss_and_resets() {
    let mut sale = NetworkFaultFixture::start().await;
    // Each tuple is a link state, then the minimum totals of delayed chunks and of connection resets.
    for (link_state, delayed_min, resets_min) in [
        (LinkState::Delayed(Duration::from_millis(60)), 0, 0),
        (LinkState::Lossy { lost_percent: 30, reset_permille: 0 }, 100, 0),
        (LinkState::Lossy { lost_percent: 5, reset_permille: 10 }, 100, 1),
    ] {
        sale.cluster.set_all_links(link_state);
        sale.wait_for_progress().await;
        sale.wait_for_progress().await;
        // Faults are random, so the waits above may have ended before any fault was injected.
        let has_enough_faults = || async {
            let (delayed, resets) = sale.cluster.link_fault_counts();
            delayed >= delayed_min && resets >= resets_min
        };
        wait_until(&format!("{link_state:?} has injected enough faults"), FAULT_TIMEOUT, has_enough_faults)
            .await;
        sale.heal().await;
    }
    sale.sell_out_and_check(Vec::new()).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn acknowledged_writes_survive_partition_with_restart() {
    let mut sale = NetworkFaultFixture::start().await;
    for link_state in [LinkState::Blackhole, LinkState::Disconnected] {
        let leader = sale.leader().await;
        let [isolated, restarted] = sale.cluster.other_nodes(leader);
        sale.cluster.set_node_links(isolated, link_state);
        sale.wait_for_progress().await;
        sale.cluster.kill(&[restarted]);
        sale.cluster.start_node(restarted);
        sale.assert_recovers().await;
        sale.wait_for_progress().await;
        // The isolated node rejoins without the latest committed entries, and may start an election
        // immediately.
        sale.cluster.kill(&[restarted]);
        sale.cluster.set_node_links(isolated, LinkState::Healthy);
        sale.assert_recovers().await;
        sale.cluster.start_node(restarted);
        sale.heal().await;
        sale.wait_for_progress().await;
    }
    sale.sell_out_and_check(Vec::new()).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn leadership_transfers_under_load_on_slow_links() {
    let mut sale = NetworkFaultFixture::start().await;
    sale.cluster.set_all_links(LinkState::Delayed(Duration::from_millis(20)));
    for _ in 0..if_short_run_else(1, 2) {
        let leader = sale.leader().await;
        let status = sale.cluster.stop(leader).await;
        assert!(status.success(), "{status}");
        sale.assert_recovers().await;
        sale.wait_for_progress().await;
        sale.cluster.start_and_wait(&[leader]).await;
        sale.wait_for_progress().await;
    }
    sale.heal().await;
    sale.sell_out_and_check(Vec::new()).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn leader_with_broken_outgoing_links_is_replaced() {
    check_sale_survives_broken_links(|leader, follower| (leader, follower)).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn sale_continues_when_links_from_followers_to_leader_break() {
    check_sale_survives_broken_links(|leader, follower| (follower, leader)).await;
}

/// Breaks one direction of the link between the leader and each follower. `link_direction` maps `(leader,
/// follower)` to the `(source, destination)` of the direction to break.
async fn check_sale_survives_broken_links(link_direction: fn(u64, u64) -> (u64, u64)) {
    let mut sale = NetworkFaultFixture::start().await;
    // With `OneWay`, the source's requests arrive but it gets no responses. With the other states, it cannot
    // send at all.
    for link_state in [LinkState::Blackhole, LinkState::OneWay, LinkState::Disconnected] {
        let leader = sale.leader().await;
        for follower in sale.cluster.other_nodes(leader) {
            let (from, to) = link_direction(leader, follower);
            sale.cluster.set_link(from, to, link_state);
        }
        sale.assert_recovers().await;
        sale.wait_for_progress().await;
        sale.heal().await;
        sale.wait_for_progress().await;
    }
    sale.sell_out_and_check(Vec::new()).await;
}

/// Starts buyers that never fail over. Each retries one reservation request on `node` with the same
/// idempotency key, and neither pays for nor cancels the reservation.
fn start_pinned_buyers(cluster: &Cluster, node: u64, round: u64) -> JoinSet<ReservationAttempt> {
    let client = ClusterClient::new(vec![(node, cluster.ports.http_address(node))])
        .with_timeout(Duration::from_secs(2));
    let profile = LoadProfile { cancel_percent: 0, pay_percent: 0, ..LoadProfile::default() };
    let buyer = |number| {
        let name = format!("pinned-{round}-{number}");
        let attempt = ReservationRequest::new(PRODUCT_ID, &name, &name);
        let (api, mut rng) = (Api { client: client.clone() }, TestRng::new(cluster.seed, 1_000_000 + number));
        async move { run_one_buyer(&api, attempt, profile, &mut rng).await }
    };
    (0..PINNED_BUYER_COUNT).map(buyer).collect()
}

/// A running sale on a cluster whose nodes connect through fault-injecting proxies.
struct NetworkFaultFixture {
    cluster: Cluster,
    availability_probe: AvailabilityProbe,
    load: BuyerLoad,
}

impl NetworkFaultFixture {
    /// Starts the sale and waits until the first reservations are granted.
    async fn start() -> NetworkFaultFixture {
        NetworkFaultFixture::start_with(ClusterSettings::light_load()).await
    }

    async fn start_with(settings: ClusterSettings) -> NetworkFaultFixture {
        let cluster = Cluster::start_with_proxies(settings).await;
        let availability_probe = AvailabilityProbe::start(&cluster).await;
        // The short timeout makes buyers retry elsewhere when a node is isolated. Buyers never cancel, so
        // stock only falls. The final check can therefore require that no request is granted if it starts
        // after a `sold_out` response.
        let request_timeout = Duration::from_millis(700);
        let delay_between_buyers = Duration::from_millis(100);
        let slow_profile =
            LoadProfile { buyer_count: 8, request_timeout, delay_between_buyers, ..LoadProfile::default() };
        let profile = LoadProfile { cancel_percent: 0, replaces_sold_out_product: false, ..slow_profile };
        let load =
            BuyerLoad::start_with_stock_sampling(&cluster, Product::new(PRODUCT_ID, INITIAL_STOCK), profile)
                .await;
        let sale = NetworkFaultFixture { cluster, availability_probe, load };
        sale.wait_for_progress().await;
        sale
    }

    /// Waits until 20 more reservations are granted.
    async fn wait_for_progress(&self) {
        self.load.wait_for_reserved_units(20).await;
    }

    /// Returns the leader of the product's shard.
    async fn leader(&self) -> u64 {
        self.cluster.leader_of(PRODUCT_ID).await
    }

    /// Returns the term of the product's shard according to `node`.
    async fn term(&self, node: u64) -> u64 {
        self.cluster.shard_state(node, PRODUCT_ID).await.term
    }

    /// Asserts that every shard recovers in time. Call this right after a change that leaves a quorum.
    async fn assert_recovers(&mut self) {
        self.availability_probe.assert_recovers(Instant::now()).await;
    }

    /// Heals all links and asserts that every shard recovers in time.
    async fn heal(&mut self) {
        self.cluster.set_all_links(LinkState::Healthy);
        self.assert_recovers().await;
    }

    /// Sells the remaining stock and checks all invariants. `extra_requests` are reservation requests made
    /// outside the load generator.
    async fn sell_out_and_check(self, extra_requests: Vec<ReservationAttempt>) {
        let NetworkFaultFixture { mut cluster, load, .. } = self;
        cluster.wait_until_ready().await;
        load.disable_delay_between_buyers();
        load.wait_for_total_reserved_units(INITIAL_STOCK - count_granted(&extra_requests)).await;
        let mut request_history = load.stop().await;
        request_history.extend(extra_requests);
        check_all_invariants(&cluster, &request_history).await;
        assert_no_violations(&grant_order::violations(&request_history));
    }
}
