//! Fixture that runs a sale during network faults and checks the invariants afterward.

use std::time::{Duration, Instant};

use cluster::invariants::{Verdict, back, check_all, in_order};
use cluster::{Cluster, Crowd, Deal, Manners, Product, Pulse, Settings, Watcher, Weather, shard_of};

/// Initial stock. The remainder is sold at the end, so that some buyers receive `sold_out`.
const STOCK: u64 = 500;
const NAME: &str = "shoe";

/// A sale on a cluster with network proxies.
pub(crate) struct Sale {
    pub(crate) cluster: Cluster,
    pulse: Pulse,
    crowd: Crowd,
    watcher: Watcher,
    outages: Vec<Duration>,
}

impl Sale {
    /// Starts the sale and waits for the first grants.
    pub(crate) async fn open() -> Sale {
        Sale::open_on(Cluster::wired(Settings::default()).await).await
    }

    pub(crate) async fn open_on(cluster: Cluster) -> Sale {
        let pulse = Pulse::begin(&cluster.api).await;
        // The short timeout makes buyers retry elsewhere when a node is isolated. No units are released, so
        // the order of grants can be checked.
        let patience = Duration::from_millis(700);
        let pause = Duration::from_millis(100);
        let slow = Manners { buyers: 8, patience, pause, ..Manners::default() };
        let manners = Manners { cancel_percent: 0, restocked: false, ..slow };
        let crowd = Crowd::enter(&cluster, Product::new(NAME, STOCK), manners).await;
        let watcher = Watcher::begin(&cluster, &crowd);
        let sale = Sale { cluster, pulse, crowd, watcher, outages: Vec::new() };
        sale.goes_on().await;
        sale
    }

    /// Waits for 20 more grants.
    pub(crate) async fn goes_on(&self) {
        self.crowd.buys(20).await;
    }

    pub(crate) fn product(&self) -> &'static str {
        NAME
    }

    /// Returns the leader of the product's shard.
    pub(crate) async fn leader(&self) -> u64 {
        self.cluster.leader_of(NAME).await
    }

    /// Returns the term of the product's shard according to `node`.
    pub(crate) async fn term(&self, node: u64) -> u64 {
        self.cluster.api.shard(node, shard_of(NAME)).await.expect("node responds").term
    }

    /// Waits until `nodes` report one of themselves as the leader.
    pub(crate) async fn led_by(&self, nodes: &[u64]) -> u64 {
        let leader = self.cluster.leader_within(shard_of(NAME), nodes).await;
        self.cluster.story.tell(format!("{leader} leads"));
        leader
    }

    /// Asserts that every shard recovers in time. Call this right after a change that leaves a quorum.
    pub(crate) async fn is_back(&mut self) {
        let outage = back::look(&mut self.pulse, Instant::now()).await;
        // Fail now. If another shard stays down, the load sells out the product and the test would later fail
        // with a misleading timeout.
        Verdict::default().add(back::violations(&[outage])).holds();
        self.outages.push(outage);
    }

    /// Heals all links and asserts that every shard recovers in time.
    pub(crate) async fn heal(&mut self) {
        self.cluster.weather_everywhere(Weather::Fair);
        self.is_back().await;
    }

    /// Sells the remaining stock and checks all invariants. `extra_records` are attempts made outside the
    /// load generator.
    pub(crate) async fn close(self, more: Vec<Deal>) {
        let Sale { mut cluster, crowd, watcher, outages, .. } = self;
        cluster.ready().await;
        let own = u64::try_from(more.iter().filter(|deal| deal.reservation().is_some()).count())
            .expect("count fits in u64");
        crowd.hurry();
        crowd.reaches(STOCK - own).await;
        let (mut deals, samples) = (crowd.leave().await, watcher.end().await);
        deals.extend(more);
        check_all(&cluster, &deals, &samples, STOCK, &outages).await;
        Verdict::default().add(in_order::violations(&deals)).holds();
    }
}
