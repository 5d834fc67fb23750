//! Caches the proofs of draws. A proof is a JSON document with which anyone can verify the result. A node
//! builds a proof from its replica, or fetches it from another node.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::ShardId;
use engine::access::{AccessListId, DrawPhase, DrawView};
use raft::peer::PeerRefusal;
use tokio::time::{sleep, timeout};

use super::draw_proof::build_proof;
use crate::base::peer_call::{Call, call};
use crate::reads::remote_cache::RemoteShardCache;
use crate::replica::Replica;

/// Maximum wait for the local replica to catch up with the draw phase that the shard's leader reported.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Limits of the proof cache. A proof takes about 120 bytes per draw entry. The newest proof is kept whatever
/// its size.
const CACHE_BYTES_MAX: usize = 256 << 20;
const CACHE_PROOFS_MAX: usize = 1_024;
const CHUNK_BYTES: usize = 1 << 20;
/// Timeout for fetching one chunk. For the first chunk, it must also cover building the document.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct ProofCache {
    documents: Mutex<CachedProofs>,
    /// Allows one build at a time. Anyone can request a proof, and each build takes a thread and a copy of
    /// the draw's entries.
    build_lock: Arc<tokio::sync::Mutex<()>>,
    /// Held while a proof is fetched. It is separate from `build_lock`, because with a single lock two nodes
    /// that fetch from each other could deadlock.
    fetch_lock: Arc<tokio::sync::Mutex<()>>,
}

// Fetches a chunk of the document with which anyone can verify a draw.
call!(pub(crate) DrawProofCall = 29: ProofChunkRequest => Vec<u8>);

#[derive(Encode, Decode)]
pub(crate) struct ProofChunkRequest {
    draw: DrawView,
    offset: usize,
}

impl RemoteShardCache {
    /// Returns the proof of `draw` as of its current phase, or `None` if the proof is not available yet. The
    /// draw must have reached [`DrawPhase::Committed`], in which its entries are final.
    pub async fn draw_proof(&self, shard: ShardId, draw: DrawView) -> Option<Bytes> {
        match self.replicas.get_serving(shard) {
            Some(replica) => self.draw_proofs.get_or_build(&replica, draw).await,
            None => fetch_proof(self.clone(), shard, draw).await,
        }
    }
}

impl ProofCache {
    /// Handles [`DrawProofCall`]. A chunk that is shorter than [`CHUNK_BYTES`] is the last.
    pub(crate) async fn handle_chunk_request(
        self: &Arc<Self>,
        replica: &Replica,
        body: &[u8],
    ) -> Result<Bytes, PeerRefusal> {
        let request = DrawProofCall::request(body)?;
        let document = self.get_or_build(replica, request.draw).await;
        let document =
            document.ok_or_else(|| PeerRefusal::failed("the replica does not have the draw's proof"))?;
        let rest = document
            .get(request.offset..)
            .ok_or_else(|| PeerRefusal::failed("the offset is past the end"))?;
        DrawProofCall::respond(&rest[..rest.len().min(CHUNK_BYTES)].to_vec())
    }

    async fn get_or_build(self: &Arc<Self>, replica: &Replica, draw: DrawView) -> Option<Bytes> {
        let key = ProofKey::new(replica.shard, &draw);
        if let Some(document) = self.get(key) {
            return Some(document);
        }
        timeout(CATCH_UP_TIMEOUT, wait_for_draw_phase(replica, &draw)).await.ok()?;
        let build_guard = Arc::clone(&self.build_lock).lock_owned().await;
        if let Some(document) = self.get(key) {
            return Some(document);
        }
        let snapshot = replica.inbox.inspect(move |core| core.engine().draw_snapshot(&draw.group)).await??;
        if snapshot.view.id != key.draw_id {
            return None;
        }
        let cache = Arc::clone(self);
        // The thread fills the cache itself, because the build can outlast the request.
        let build = tokio::task::spawn_blocking(move || {
            let _build_guard = build_guard;
            let mut proof = build_proof(snapshot.into_contents())?;
            if !key.is_draw_done {
                proof.signature = None;
                proof.winners = None;
            }
            Some(cache.insert(key, Bytes::from(proof.to_json().into_boxed_slice())))
        });
        build.await.ok()?
    }
}

/// Waits until the replica has reached the phase of `draw`, a later phase, or a later draw.
async fn wait_for_draw_phase(replica: &Replica, draw: &DrawView) {
    let target_phase = Some((draw.id, draw.progress.phase));
    loop {
        let group = draw.group.clone();
        let local = replica.inbox.inspect(move |core| core.engine().group_access(&group).ok()?.draw).await;
        if local.flatten().map(|local| (local.id, local.progress.phase)) >= target_phase {
            return;
        }
        sleep(CATCH_UP_POLL_INTERVAL).await;
    }
}

/// Fetches a proof in chunks. Every replica builds the same bytes, so the chunks can come from different
/// replicas.
async fn fetch_proof(remote_cache: RemoteShardCache, shard: ShardId, draw: DrawView) -> Option<Bytes> {
    let key = ProofKey::new(shard, &draw);
    if let Some(document) = remote_cache.draw_proofs.get(key) {
        return Some(document);
    }
    let fetch_guard = Arc::clone(&remote_cache.draw_proofs.fetch_lock).lock_owned().await;
    if let Some(document) = remote_cache.draw_proofs.get(key) {
        return Some(document);
    }
    // The transfer runs in its own task, because it can outlast the request. It stops at the first failed
    // call.
    let transfer = tokio::spawn(async move {
        let _fetch_guard = fetch_guard;
        let mut document = Vec::new();
        loop {
            let request = ProofChunkRequest { draw: draw.clone(), offset: document.len() };
            let chunk = remote_cache.call_replica::<DrawProofCall>(shard, &request, CHUNK_TIMEOUT).await?;
            document.extend_from_slice(&chunk);
            if chunk.len() < CHUNK_BYTES {
                return Some(remote_cache.draw_proofs.insert(key, Bytes::from(document.into_boxed_slice())));
            }
        }
    });
    transfer.await.ok()?
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct ProofKey {
    shard: ShardId,
    draw_id: AccessListId,
    is_draw_done: bool,
}

impl ProofKey {
    fn new(shard: ShardId, draw: &DrawView) -> ProofKey {
        ProofKey { shard, draw_id: draw.id, is_draw_done: draw.progress.phase == DrawPhase::Done }
    }
}

#[derive(Default)]
struct CachedProofs {
    /// The documents that the cache keeps in memory, oldest first.
    retained: VecDeque<(ProofKey, Arc<Bytes>)>,
    /// All documents in memory: those in `retained`, and evicted documents that a download still holds.
    /// Reusing an evicted document avoids a second copy in memory.
    in_memory: Vec<(ProofKey, Weak<Bytes>)>,
}

/// A download's reference to a document.
struct DocumentRef(Arc<Bytes>);

impl AsRef<[u8]> for DocumentRef {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl ProofCache {
    fn get(&self, key: ProofKey) -> Option<Bytes> {
        let proofs = self.documents.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, document) = proofs.in_memory.iter().rfind(|(cached, _)| *cached == key)?;
        Some(Bytes::from_owner(DocumentRef(document.upgrade()?)))
    }

    /// Adds a document and returns a reference to it. Evicts any proof of the same draw that was built before
    /// the draw was done.
    fn insert(&self, key: ProofKey, document: Bytes) -> Bytes {
        let document = Arc::new(document);
        let mut proofs = self.documents.lock().unwrap_or_else(PoisonError::into_inner);
        let CachedProofs { retained, in_memory } = &mut *proofs;
        retained.retain(|(cached, _)| *cached != ProofKey { is_draw_done: false, ..key });
        let mut total_bytes = document.len() + retained.iter().map(|(_, cached)| cached.len()).sum::<usize>();
        while (total_bytes > CACHE_BYTES_MAX || retained.len() >= CACHE_PROOFS_MAX)
            && let Some((_, oldest)) = retained.pop_front()
        {
            total_bytes -= oldest.len();
        }
        retained.push_back((key, Arc::clone(&document)));
        in_memory.retain(|(_, document)| document.strong_count() > 0);
        in_memory.push((key, Arc::downgrade(&document)));
        Bytes::from_owner(DocumentRef(document))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_evicts_the_oldest_proofs() {
        let cache = ProofCache::default();
        let key = |draw_id, is_draw_done| ProofKey { shard: ShardId(0), draw_id, is_draw_done };
        let large = Bytes::from(vec![0; CACHE_BYTES_MAX + 1]);
        let third = large.slice(..CACHE_BYTES_MAX / 3);
        let cached_draw_ids =
            |is_done| Vec::from_iter((1..=5).filter(|&draw| cache.get(key(draw, is_done)).is_some()));
        (1..=4).for_each(|draw| drop(cache.insert(key(draw, false), third.clone())));
        assert_eq!(cached_draw_ids(false), [2, 3, 4]);
        cache.insert(key(3, true), third);
        assert_eq!((cached_draw_ids(false), cached_draw_ids(true)), (vec![2, 4], vec![3]));
        cache.insert(key(5, true), large);
        assert_eq!((cached_draw_ids(false), cached_draw_ids(true)), (vec![], vec![5]));
    }

    #[test]
    fn evicted_proof_is_reused_while_a_download_holds_it() {
        let cache = ProofCache::default();
        let key = |draw_id| ProofKey { shard: ShardId(0), draw_id, is_draw_done: true };
        let large = Bytes::from(vec![0; CACHE_BYTES_MAX]);
        let download_in_progress = cache.insert(key(1), large.clone()).slice(1..);
        cache.insert(key(2), large);
        assert!(cache.get(key(1)).is_some());
        drop(download_in_progress);
        assert!(cache.get(key(1)).is_none());
    }
}
