//! Generates purchases of free products. A free product needs no payment, so a single request creates an
//! order. The clients write raw HTTP to save CPU time, because they share the machine with the nodes under
//! test.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use cluster::{Cluster, RawConnection, let_time_pass};
use engine::OrderId;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

const CONNECTION_COUNT: usize = 256;
/// Timeout of one request. It is longer than the node's own five-second timeout for a shard's answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const PURCHASE_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_DELAY: Duration = Duration::from_millis(50);

pub(super) struct PurchaseLoad {
    addresses: Vec<SocketAddr>,
    products: Vec<String>,
    next_buyer: AtomicUsize,
    fault_is_due: Notify,
}

/// A connection that moves to the next node after each failure.
struct BuyerConnection {
    load: Arc<PurchaseLoad>,
    node_index: usize,
    raw: RawConnection,
}

impl PurchaseLoad {
    pub(super) fn new(cluster: &Cluster, products: &[String]) -> Arc<PurchaseLoad> {
        Arc::new(PurchaseLoad {
            addresses: cluster.nodes.iter().map(|node| node.http_address).collect(),
            products: products.to_vec(),
            next_buyer: AtomicUsize::new(0),
            fault_is_due: Notify::new(),
        })
    }

    fn connection_to(&self, node_index: usize) -> RawConnection {
        RawConnection::new(self.addresses[node_index % self.addresses.len()])
    }

    /// Sells one unit to each of `buyers`, and starts `fault` halfway. Returns the acknowledged orders once
    /// the purchases and `fault` have finished.
    pub(super) async fn sell_during_fault(
        self: &Arc<PurchaseLoad>,
        buyers: Range<usize>,
        fault: impl Future<Output = ()>,
    ) -> Vec<OrderId> {
        assert!(!buyers.is_empty(), "FLASHSALE_ORDERS is too small");
        self.next_buyer.store(buyers.start, Ordering::Relaxed);
        let clients = JoinSet::from_iter((0..CONNECTION_COUNT).map(|node_index| {
            BuyerConnection { load: Arc::clone(self), node_index, raw: self.connection_to(node_index) }
                .run(buyers.clone())
        }));
        let delayed_fault = async {
            self.fault_is_due.notified().await;
            fault.await;
        };
        tokio::join!(clients.join_all(), delayed_fault).0.concat()
    }
}

impl BuyerConnection {
    async fn run(mut self, buyers: Range<usize>) -> Vec<OrderId> {
        let mut orders = Vec::new();
        while let buyer = self.load.next_buyer.fetch_add(1, Ordering::Relaxed)
            && buyer < buyers.end
        {
            if buyer == buyers.start.midpoint(buyers.end) {
                self.load.fault_is_due.notify_one();
            }
            orders.push(self.buy(buyer).await);
        }
        orders
    }

    /// Buys one unit for `buyer`, retrying with the same idempotency key until the purchase succeeds.
    async fn buy(&mut self, buyer: usize) -> OrderId {
        let product = &self.load.products[buyer % self.load.products.len()];
        let request = format!(
            "POST /v1/products/{product}/reservations HTTP/1.1\r\nhost: shop\r\nbuyer-id: buyer-{buyer}\r\n\
             idempotency-key: key-{buyer}\r\ncontent-type: application/json\r\ncontent-length: 14\r\n\r\n\
             {{\"quantity\":1}}"
        );
        let started_at = Instant::now();
        loop {
            let result = timeout(REQUEST_TIMEOUT, self.raw.send(request.as_bytes())).await;
            let response = self.raw.body();
            match result {
                Ok(Ok(201)) => {
                    let id =
                        response.split_once("\"order_id\":\"").and_then(|(_, rest)| rest.split('"').next());
                    return id
                        .and_then(|id| id.parse().ok())
                        .unwrap_or_else(|| panic!("no order: {response}"));
                }
                Ok(Ok(503 | 504) | Err(_)) | Err(_) => {}
                Ok(Ok(_)) => panic!("buyer {buyer} was refused: {response}"),
            }
            assert!(started_at.elapsed() < PURCHASE_TIMEOUT, "buyer {buyer} gave up: {result:?} {response}");
            self.node_index += 1;
            self.raw = self.load.connection_to(self.node_index);
            let_time_pass(RETRY_DELAY).await;
        }
    }
}
