//! Fixture that runs a sale during network faults and checks the invariants afterward.

use std::time::{Duration, Instant};

use cluster::invariants::{Violations, check_all, grant_order, recovery};
use cluster::{
    AttemptRecord, AvailabilityProbe, BuyerLoad, Cluster, LinkState, LoadProfile, Product, Settings,
    StockSampler, shard_of,
};

/// Initial stock. The remainder is sold at the end, so that some buyers receive `sold_out`.
const STOCK: u64 = 500;
const PRODUCT: &str = "shoe";

/// A sale on a cluster with network proxies.
pub(crate) struct PartitionSale {
    pub(crate) cluster: Cluster,
    probe: AvailabilityProbe,
    load: BuyerLoad,
    sampler: StockSampler,
    outages: Vec<Duration>,
}

impl PartitionSale {
    /// Starts the sale and waits for the first grants.
    pub(crate) async fn start() -> PartitionSale {
        PartitionSale::start_on(Cluster::start_with_proxies(Settings::default()).await).await
    }

    pub(crate) async fn start_on(cluster: Cluster) -> PartitionSale {
        let probe = AvailabilityProbe::start(&cluster.api).await;
        // The short timeout makes buyers retry elsewhere when a node is isolated. No units are released, so
        // the order of grants can be checked.
        let timeout = Duration::from_millis(700);
        let pause = Duration::from_millis(100);
        let slow = LoadProfile { buyers: 8, timeout, pause, ..LoadProfile::default() };
        let profile = LoadProfile { cancel_percent: 0, restock: false, ..slow };
        let load = BuyerLoad::start(&cluster, Product::new(PRODUCT, STOCK), profile).await;
        let sampler = StockSampler::for_load(&cluster, &load);
        let sale = PartitionSale { cluster, probe, load, sampler, outages: Vec::new() };
        sale.wait_for_progress().await;
        sale
    }

    /// Waits for 20 more grants.
    pub(crate) async fn wait_for_progress(&self) {
        self.load.wait_for_grants(20).await;
    }

    pub(crate) fn product(&self) -> &'static str {
        PRODUCT
    }

    /// Returns the leader of the product's shard.
    pub(crate) async fn leader(&self) -> u64 {
        self.cluster.leader_of(PRODUCT).await
    }

    /// Returns the term of the product's shard according to `node`.
    pub(crate) async fn term(&self, node: u64) -> u64 {
        self.cluster.api.shard(node, shard_of(PRODUCT)).await.expect("node responds").term
    }

    /// Waits until `nodes` report one of themselves as the leader.
    pub(crate) async fn wait_for_leader_among(&self, nodes: &[u64]) -> u64 {
        let leader = self.cluster.leader_among(shard_of(PRODUCT), nodes).await;
        self.cluster.timeline.record(format!("{leader} leads"));
        leader
    }

    /// Asserts that every shard recovers in time. Call this right after a change that leaves a quorum.
    pub(crate) async fn assert_recovers(&mut self) {
        let outage = recovery::measure(&mut self.probe, Instant::now()).await;
        // Fail now. If another shard stays down, the load sells out the product and the test would later fail
        // with a misleading timeout.
        Violations::default().add(recovery::violations(&[outage])).assert_none();
        self.outages.push(outage);
    }

    /// Heals all links and asserts that every shard recovers in time.
    pub(crate) async fn heal(&mut self) {
        self.cluster.set_all_links(LinkState::Healthy);
        self.assert_recovers().await;
    }

    /// Sells the remaining stock and checks all invariants. `extra_records` are attempts made outside the
    /// load generator.
    pub(crate) async fn finish(self, extra_records: Vec<AttemptRecord>) {
        let PartitionSale { mut cluster, load, sampler, outages, .. } = self;
        cluster.wait_until_ready().await;
        let extra_grants =
            u64::try_from(extra_records.iter().filter(|record| record.reservation().is_some()).count())
                .expect("count fits in u64");
        load.disable_pauses();
        load.wait_for_total_grants(STOCK - extra_grants).await;
        let (mut records, samples) = (load.stop().await, sampler.stop().await);
        records.extend(extra_records);
        check_all(&cluster, &records, &samples, STOCK, &outages).await;
        Violations::default().add(grant_order::violations(&records)).assert_none();
    }
}
