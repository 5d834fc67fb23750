//! Worker that feeds a node's payment tasks to the saga.

use std::sync::Arc;

use engine::LogTime;
use engine::saga::SagaTasks;
use payment::saga::Saga;
use raft::desk::{Desk, News};
use raft::node::Node;
use raft::process;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::journal::NodeJournal;
use super::till::Till;

/// Runs the payment saga for one node. Its background tasks stop on [`PaymentWorker::shutdown`].
pub struct Cashier {
    till: Till,
    saga: Arc<Saga>,
    end: CancellationToken,
    carrying: JoinHandle<()>,
}

impl Cashier {
    /// Starts executing payment tasks for the shards that `node` leads. Requires a tokio runtime.
    pub fn employ(till: Till, node: &Arc<Node>) -> Cashier {
        let clock = {
            let node = Arc::downgrade(node);
            Arc::new(move |shard| node.upgrade().map_or(LogTime(0), |node| node.log_time(shard)))
        };
        let journal = NodeJournal(Arc::downgrade(node));
        let seed = Uuid::new_v4().as_u64_pair().0;
        let saga = Saga::start(Arc::clone(till.provider()), journal, clock, till.rhythm, seed);
        let (saga, end) = (Arc::new(saga), CancellationToken::new());
        let carrying = tokio::spawn(carry(Arc::clone(node.desk()), Arc::clone(&saga), end.clone()));
        Cashier { till, saga, end, carrying }
    }

    /// Returns the provider handle.
    pub fn till(&self) -> &Till {
        &self.till
    }

    /// Returns the saga executor.
    pub fn saga(&self) -> &Arc<Saga> {
        &self.saga
    }

    /// Stops all work. The next leader picks up any unfinished tasks.
    pub async fn dismiss(self) {
        self.end.cancel();
        if self.carrying.await.is_err() {
            tracing::warn!("payment task dispatcher did not stop cleanly");
        }
        self.saga.shutdown().await;
        self.till.provider().shutdown().await;
    }
}

/// Passes task updates to the saga until `shutdown` is cancelled.
///
/// Exits the process if the saga stops first. Otherwise this node would keep leading its shards while no node
/// processes their payments.
async fn carry(desk: Arc<Desk>, saga: Arc<Saga>, end: CancellationToken) {
    loop {
        let news = tokio::select! {
            biased;
            () = end.cancelled() => return,
            () = saga.over() => process::fail("payment saga stopped unexpectedly: exiting"),
            news = desk.take() => news,
        };
        for (shard, News { afresh, leads, sagas }) in news {
            match (afresh, leads) {
                (true, true) => saga.took(shard, sagas.into_values().flatten().collect()),
                (true, false) => saga.lost(shard),
                (false, _) => {
                    let saga_of = |(reservation, tasks)| SagaTasks { reservation, tasks };
                    saga.offer(shard, sagas.into_iter().map(saga_of).collect());
                }
            }
        }
    }
}
