//! The gateway's backend for local reads of queues and draws, the beacon and proofs.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use draw::Chain;
use engine::access::{BeaconRound, DrawPhase, DrawView, ListId};
use engine::{LogTime, Query, Refusal, ShardId, ShardResponse};
use futures_util::future::BoxFuture;
use gateway::port::{BeaconError, FairAccess};
use node::Node;
use tokio::time::{sleep, timeout};

/// Maximum wait for the local replica to reach the state of a draw that the leader reported.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Limits of the proof cache. A proof takes about 120 bytes per entry. The newest is kept whatever its size.
const CACHE_BYTES_MAX: usize = 256 << 20;
const CACHE_PROOFS_MAX: usize = 1_024;

pub(super) struct NodeFairAccess {
    node: Arc<Node>,
    proofs: Arc<ProofCache>,
    /// Held while a proof is built, which limits public requests to one thread and one copy of the entries.
    building: Arc<tokio::sync::Mutex<()>>,
}

impl NodeFairAccess {
    pub(super) fn new(node: &Arc<Node>) -> NodeFairAccess {
        NodeFairAccess { node: Arc::clone(node), proofs: Arc::default(), building: Arc::default() }
    }

    async fn proof(&self, shard: ShardId, draw: DrawView) -> Option<Bytes> {
        let key = ProofKey { shard, draw: draw.id, is_done: draw.progress.phase == DrawPhase::Done };
        if let Some(document) = self.proofs.get(key) {
            return Some(document);
        }
        timeout(CATCH_UP_TIMEOUT, self.catch_up(shard, &draw)).await.ok()?;
        let building = Arc::clone(&self.building).lock_owned().await;
        if let Some(document) = self.proofs.get(key) {
            return Some(document);
        }
        let snapshot = self.node.inspect(shard, move |engine| engine.draw_snapshot(&draw.group)).await??;
        if snapshot.view.id != key.draw {
            return None;
        }
        let proofs = Arc::clone(&self.proofs);
        // The thread fills the cache itself, because the build can outlast the request.
        let build = tokio::task::spawn_blocking(move || {
            let _building = building;
            let mut proof = node::access::proof(snapshot.read())?;
            if !key.is_done {
                (proof.signature, proof.winners) = (None, None);
            }
            let document = Bytes::from(proof.to_json().into_boxed_slice());
            Some(proofs.insert(key, document))
        });
        build.await.ok()?
    }

    /// Waits until the local replica has the phase of `draw`, or a later state.
    async fn catch_up(&self, shard: ShardId, draw: &DrawView) {
        let wanted = Some((draw.id, draw.progress.phase));
        loop {
            let group = draw.group.clone();
            let local = self.node.inspect(shard, move |engine| engine.access(&group).ok()?.draw).await;
            if local.flatten().map(|local| (local.id, local.progress.phase)) >= wanted {
                return;
            }
            sleep(CATCH_UP_POLL_INTERVAL).await;
        }
    }
}

impl FairAccess for NodeFairAccess {
    fn local_query(
        &self,
        shard: ShardId,
        query: Query,
    ) -> BoxFuture<'_, Option<Result<ShardResponse, Refusal>>> {
        Box::pin(self.node.local_query(shard, query))
    }

    fn beacon_round(&self, time: LogTime) -> BeaconRound {
        let chain = &self.node.beacon().chain;
        let round = chain.round_at_or_after(time.0);
        BeaconRound { chain: chain.hash, round, due_at: LogTime(chain.due_at_ms(round)) }
    }

    fn is_default_beacon(&self) -> bool {
        self.node.beacon().chain == Chain::quicknet()
    }

    fn verify_beacon(
        &self,
        round: BeaconRound,
        signature: [u8; 48],
    ) -> BoxFuture<'_, Result<(), BeaconError>> {
        Box::pin(async move {
            let beacon = self.node.beacon();
            if round.chain != beacon.chain.hash {
                return Err(BeaconError::OtherChain);
            }
            beacon.is_valid(round.round, signature).await.then_some(()).ok_or(BeaconError::WrongSignature)
        })
    }

    fn draw_proof(&self, shard: ShardId, draw: DrawView) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(self.proof(shard, draw))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct ProofKey {
    shard: ShardId,
    draw: ListId,
    is_done: bool,
}

#[derive(Default)]
struct ProofCache(Mutex<Proofs>);

#[derive(Default)]
struct Proofs {
    /// The documents that the cache keeps in memory, oldest first.
    kept: VecDeque<(ProofKey, Arc<Bytes>)>,
    /// Also has the evicted documents that downloads still hold, so that none is in memory twice.
    live: Vec<(ProofKey, Weak<Bytes>)>,
}

/// A download's reference to a document.
struct Download(Arc<Bytes>);

impl AsRef<[u8]> for Download {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl ProofCache {
    fn get(&self, key: ProofKey) -> Option<Bytes> {
        let proofs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, document) = proofs.live.iter().rfind(|(cached, _)| *cached == key)?;
        Some(Bytes::from_owner(Download(document.upgrade()?)))
    }

    /// Adds a document, which replaces the draw's earlier one, and returns it for a download.
    fn insert(&self, key: ProofKey, document: Bytes) -> Bytes {
        let document = Arc::new(document);
        let mut proofs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Proofs { kept, live } = &mut *proofs;
        kept.retain(|(cached, _)| *cached != ProofKey { is_done: false, ..key });
        let mut bytes = document.len() + kept.iter().map(|(_, cached)| cached.len()).sum::<usize>();
        while (bytes > CACHE_BYTES_MAX || kept.len() >= CACHE_PROOFS_MAX)
            && let Some((_, oldest)) = kept.pop_front()
        {
            bytes -= oldest.len();
        }
        kept.push_back((key, Arc::clone(&document)));
        live.retain(|(_, document)| document.strong_count() > 0);
        live.push((key, Arc::downgrade(&document)));
        Bytes::from_owner(Download(document))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_evicts_the_oldest_proofs() {
        let cache = ProofCache::default();
        let key = |draw, is_done| ProofKey { shard: ShardId(0), draw, is_done };
        let large = Bytes::from(vec![0; CACHE_BYTES_MAX + 1]);
        let third = large.slice(..CACHE_BYTES_MAX / 3);
        let cached =
            |is_done| Vec::from_iter((1..=5).filter(|&draw| cache.get(key(draw, is_done)).is_some()));
        (1..=4).for_each(|draw| drop(cache.insert(key(draw, false), third.clone())));
        assert_eq!(cached(false), [2, 3, 4]);
        cache.insert(key(3, true), third);
        assert_eq!((cached(false), cached(true)), (vec![2, 4], vec![3]));
        cache.insert(key(5, true), large);
        assert_eq!((cached(false), cached(true)), (vec![], vec![5]));
    }

    #[test]
    fn evicted_proof_is_reused_while_a_download_holds_it() {
        let cache = ProofCache::default();
        let key = |draw| ProofKey { shard: ShardId(0), draw, is_done: true };
        let large = Bytes::from(vec![0; CACHE_BYTES_MAX]);
        let unsent = cache.insert(key(1), large.clone()).slice(1..);
        cache.insert(key(2), large);
        assert!(cache.get(key(1)).is_some());
        drop(unsent);
        assert!(cache.get(key(1)).is_none());
    }
}
