//! Background task that samples the current product's stock on every node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::api::Api;
use crate::crowd::Crowd;
use crate::invariants::conserved::Sample;
use crate::local::Cluster;
use crate::shelf::Shelf;

/// Delay between rounds of samples.
const LOOK_EVERY: Duration = Duration::from_millis(25);

/// A running stock sampler.
#[derive(Debug)]
pub struct Watcher {
    closing: Arc<AtomicBool>,
    looking: JoinHandle<Vec<Sample>>,
}

impl Watcher {
    /// Starts sampling the products that `load` buys.
    pub fn begin(cluster: &Cluster, crowd: &Crowd) -> Watcher {
        Watcher::watch(cluster, crowd.shelf())
    }

    /// Starts sampling the current product of `rotation`.
    pub fn watch(cluster: &Cluster, shelf: Shelf) -> Watcher {
        let closing = Arc::new(AtomicBool::new(false));
        let looking = look(cluster.api.clone(), shelf, Arc::clone(&closing));
        Watcher { closing, looking: tokio::spawn(looking) }
    }

    /// Stops sampling and returns the samples.
    pub async fn end(self) -> Vec<Sample> {
        self.closing.store(true, Relaxed);
        self.looking.await.expect("sampler task does not panic")
    }
}

async fn look(api: Api, shelf: Shelf, closing: Arc<AtomicBool>) -> Vec<Sample> {
    let api = Api { door: api.door.answering_within(Duration::from_millis(500)) };
    let mut seen = Vec::new();
    while !closing.load(Relaxed) {
        let product = shelf.current();
        for node in api.door.members() {
            let stock = api.stock(node, &product).await;
            seen.extend(stock.map(|stock| Sample::read(node, &product, &stock)));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    seen
}
