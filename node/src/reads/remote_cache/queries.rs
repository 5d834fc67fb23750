//! Sends queries to a replica on another node in batches. A peer connection allows a limited number of
//! concurrent calls. With one call per query, buyers who poll their place in a queue would reach that limit
//! and block the reservation requests that this node forwards.

use std::time::Duration;

use bytes::Bytes;
use engine::{Query, ShardId};
use futures_util::{StreamExt, stream};
use raft::peer::PeerRefusal;
use tokio::sync::{Mutex, mpsc, oneshot};

use super::RemoteShardCache;
use crate::base::peer_call::{Call, call};
use crate::replica::local_reads::{QUEUED_QUERIES_MAX, QueryResult};
use crate::replica::{Replica, local_reads};

/// Maximum calls in flight per shard. The queries that arrive meanwhile form the next batch.
const CONCURRENT_CALLS_MAX: usize = 4;
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

// Sends a batch of queries that the replica answers without a leadership check.
call!(pub(crate) LocalQueriesCall = 27: Vec<Query> => Vec<Option<QueryResult>>);

type QueuedQuery = (Query, oneshot::Sender<QueryResult>);

pub(crate) struct RemoteQueryQueue {
    sender: mpsc::Sender<QueuedQuery>,
    receiver: Mutex<mpsc::Receiver<QueuedQuery>>,
}

impl Default for RemoteQueryQueue {
    fn default() -> RemoteQueryQueue {
        let (sender, receiver) = mpsc::channel(QUEUED_QUERIES_MAX);
        RemoteQueryQueue { sender, receiver: Mutex::new(receiver) }
    }
}

impl RemoteQueryQueue {
    /// Waits for room in the queue and then for the result. Returns `None` if no up-to-date replica answers.
    pub(crate) async fn query(&self, query: Query) -> Option<QueryResult> {
        let (reply_to, result) = oneshot::channel();
        self.sender.send((query, reply_to)).await.ok()?;
        result.await.ok()
    }

    /// Sends the queued queries. Never returns.
    pub(super) async fn run(&self, remote_cache: &RemoteShardCache, shard: ShardId) {
        let mut receiver = self.receiver.lock().await;
        let batches = stream::poll_fn(move |context| {
            let mut batch = Vec::new();
            let count = receiver.poll_recv_many(context, &mut batch, QUEUED_QUERIES_MAX);
            count.map(|count| (count > 0).then_some(batch))
        });
        batches
            .for_each_concurrent(CONCURRENT_CALLS_MAX, |batch| send_batch(remote_cache, shard, batch))
            .await;
    }
}

async fn send_batch(remote_cache: &RemoteShardCache, shard: ShardId, mut batch: Vec<QueuedQuery>) {
    batch.retain(|(_, reply_to)| !reply_to.is_closed());
    if batch.is_empty() {
        return;
    }
    let (queries, reply_senders): (Vec<Query>, Vec<_>) = batch.into_iter().unzip();
    let results = remote_cache.call_replica::<LocalQueriesCall>(shard, &queries, CALL_TIMEOUT).await;
    for (reply_to, result) in reply_senders.into_iter().zip(results.unwrap_or_default()) {
        if let Some(result) = result {
            // The caller may have stopped waiting.
            drop(reply_to.send(result));
        }
    }
}

/// Answers a batch of queries that another node sent in a [`LocalQueriesCall`].
pub(super) async fn handle_queries(replica: &Replica, body: &[u8]) -> Result<Bytes, PeerRefusal> {
    let queries = LocalQueriesCall::request(body)?;
    if queries.len() > QUEUED_QUERIES_MAX {
        return Err(PeerRefusal::failed(format!("a batch has at most {QUEUED_QUERIES_MAX} queries")));
    }
    let results = local_reads::run_queries(replica, queries.len(), move |engine| {
        queries.iter().map(|query| local_reads::answer_query(engine, query)).collect()
    });
    LocalQueriesCall::respond(&results.await.ok_or(PeerRefusal::Stopping)?)
}
