//! Sends and handles [`OrderArchiveCall`], the RPC between nodes about a shard's archive. A replicated
//! manifest lists its files.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::archive::ArchiveFileId;
use engine::{ProductId, ShardId};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use raft::peer::{self, PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::time::{Instant, timeout};

use crate::base::peer_call::{Call, PerVariant, Reply, call};
use crate::cluster::view::ClusterView;
use crate::replica::Replica;
use crate::storage::order_archive::{Archive, ArchiveView, file_name, files_to_verify, verify_stored_file};

const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the remaining nodes once a quorum has stored a file. A node that misses the file
/// fetches it later.
const STRAGGLER_WAIT: Duration = Duration::from_millis(200);
/// Time that a replica spends verifying files in one audit. The next audit continues where this one stopped.
const AUDIT_TIME_BUDGET: Duration = Duration::from_secs(4);

// Stores, fetches or lists the replica's archive files.
call!(pub(crate) OrderArchiveCall = 11: ArchiveRequest => PerVariant);

/// Variant order is part of the peer protocol: add new variants at the end.
#[derive(Encode, Decode)]
pub(crate) enum ArchiveRequest {
    /// Writes a file and syncs it to disk. The response is empty.
    Store(ArchiveFileId, Vec<u8>),
    /// The response is the file's bytes, not encoded.
    Fetch(ArchiveFileId),
    HasAll(Vec<ArchiveFileId>, Reply<bool>),
    /// Verifies one product's files, or all files if `None`.
    Audit(Option<ProductId>, Reply<Option<DamageReport>>),
}

/// The files in the manifest that a replica lacks or found damaged.
#[derive(Encode, Decode)]
pub(crate) struct DamageReport {
    file_count: u64,
    first_file: ArchiveFileId,
}

impl Archive {
    /// Handles [`OrderArchiveCall`].
    pub(crate) async fn handle_call(&self, replica: &Replica, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let shard = replica.shard;
        match OrderArchiveCall::request(body)? {
            ArchiveRequest::Store(id, bytes) => {
                let stored = self.run_blocking(shard, move |shard, _| shard.files.write(id, &bytes)).await;
                stored.map(|()| Bytes::new()).map_err(PeerRefusal::failed)
            }
            ArchiveRequest::Fetch(id) => {
                let bytes = self.run_blocking(shard, move |shard, _| shard.files.read_bytes(id)).await;
                bytes.map(Bytes::from).map_err(PeerRefusal::failed)
            }
            ArchiveRequest::HasAll(ids, reply) => {
                reply.with(&ids.iter().all(|&id| self.shard(shard).files.has_intact_file(id)))
            }
            ArchiveRequest::Audit(product, reply) => {
                reply.with(&self.audit(replica, product.as_ref()).await.ok_or(PeerRefusal::Stopping)?)
            }
        }
    }

    /// Returns whether `node` has all of the shard's archive files. `node` may be this node. A file is
    /// ignored if it is lost, which means that neither this node nor a reachable peer has it.
    pub(crate) async fn is_copied_to(&self, replica: &Replica, peers: &PeerPool, node: NodeId) -> bool {
        let Some(view) = archive_view(replica).await else { return false };
        let files = &self.shard(replica.shard).files;
        let (stored_ids, missing_ids): (Vec<_>, Vec<_>) =
            view.manifest.files().map(|file| file.id).partition(|&id| files.has_intact_file(id));
        let has_all = async |node, ids| {
            let request = |reply| ArchiveRequest::HasAll(ids, reply);
            let deadline = Instant::now() + CALL_TIMEOUT;
            OrderArchiveCall::ask(peers, node, replica.shard, request, deadline).await == Ok(true)
        };
        // If a peer has a file that this node lacks, return `false` until this node has fetched it. A lost
        // file is ignored, because the caller would otherwise wait for it forever before moving a replica to
        // `node`.
        for id in missing_ids {
            for peer in peers.connected_nodes() {
                if has_all(peer, vec![id]).await {
                    return false;
                }
            }
        }
        stored_ids.is_empty() || node == *replica.raft.node_id() || has_all(node, stored_ids).await
    }

    /// Verifies files for up to [`AUDIT_TIME_BUDGET`], and returns the damage found, if any. The outer
    /// `Option` is `None` if the node is stopping.
    async fn audit(&self, replica: &Replica, product: Option<&ProductId>) -> Option<Option<DamageReport>> {
        let view_at_start = archive_view(replica).await?;
        let started_at = Instant::now();
        let mut damaged_ids = BTreeSet::new();
        for file in files_to_verify(self.shard(replica.shard), &view_at_start) {
            if started_at.elapsed() >= AUDIT_TIME_BUDGET {
                break;
            }
            if product.is_none_or(|product| *product == file.product)
                && verify_stored_file(self, replica.shard, &file).await.is_err()
            {
                damaged_ids.insert(file.id);
            }
        }

        // Ignore manifest changes during the audit: a replaced file is not missing, and an added file may not
        // have arrived yet.
        let view_at_end = archive_view(replica).await?;
        let files = &self.shard(replica.shard).files;
        let is_still_in_manifest =
            |id: &ArchiveFileId| view_at_end.manifest.file(id.number).is_some_and(|file| file.id == *id);
        let selected_files = view_at_start
            .manifest
            .files()
            .filter(|file| product.is_none_or(|product| *product == file.product));
        damaged_ids.extend(selected_files.map(|file| file.id).filter(|&id| !files.has_intact_file(id)));
        damaged_ids.retain(is_still_in_manifest);

        Some(
            damaged_ids
                .first()
                .map(|&first_file| DamageReport { file_count: damaged_ids.len() as u64, first_file }),
        )
    }

    /// Makes every reachable replica of `shard` verify its archive files, or only those of `product`. Returns
    /// a message for each replica that has a missing or damaged file.
    pub async fn audit_archive(
        &self,
        cluster_view: &ClusterView,
        shard: ShardId,
        product: Option<&ProductId>,
    ) -> Vec<String> {
        let replica = cluster_view.replicas.get_serving(shard);
        let replica = replica.as_deref();
        if let Some(replica) = replica
            && archive_view(replica).await.is_none_or(|view| view.is_empty())
        {
            return Vec::new();
        }

        let request = |reply| ArchiveRequest::Audit(product.cloned(), reply);
        let deadline = Instant::now() + CALL_TIMEOUT;
        let audit_node = |node: NodeId| async move {
            let DamageReport { file_count, first_file } = if node == cluster_view.config.node {
                self.audit(replica?, product).await??
            } else {
                OrderArchiveCall::ask(&cluster_view.peers, node, shard, request, deadline).await.ok()??
            };
            Some(format!(
                "shard {shard} on node {node}: {file_count} archive files are missing or damaged, such as {}; the \
                     node fetches them if another node has a good copy",
                file_name(first_file)
            ))
        };

        join_all(cluster_view.members(shard).all_voters().into_iter().map(audit_node))
            .await
            .into_iter()
            .flatten()
            .collect()
    }
}

/// Sends a file to all members of the shard. Returns once this node and a quorum of voters have synced it to
/// disk.
pub(crate) async fn store_on_quorum(
    archive: &Archive,
    peers: &PeerPool,
    replica: &Replica,
    id: ArchiveFileId,
    bytes: Vec<u8>,
) -> io::Result<()> {
    let shard = replica.shard;
    let own_id = *replica.raft.node_id();
    let members = replica.membership.get();
    let request = OrderArchiveCall::body(&ArchiveRequest::Store(id, bytes.clone()));
    archive.run_blocking(shard, move |shard, _| shard.files.write(id, &bytes)).await?;

    let store_on_node = |node| {
        let response = send_request(peers, node, shard, request.clone());
        async move { response.await.map(|_| node) }
    };
    let mut calls: FuturesUnordered<_> =
        members.nodes().filter(|&node| node != own_id).map(store_on_node).collect();

    let mut nodes_with_file = BTreeSet::from([own_id]);
    let mut errors = Vec::new();
    while !members.is_quorum(&nodes_with_file) {
        match calls.next().await {
            Some(Ok(node)) => drop(nodes_with_file.insert(node)),
            Some(Err(error)) => errors.push(error.to_string()),
            None => {
                return Err(io::Error::other(format!("no quorum stored the file: {}", errors.join("; "))));
            }
        }
    }

    drop(timeout(STRAGGLER_WAIT, calls.count()).await);
    Ok(())
}

pub(crate) async fn fetch_file(
    peers: &PeerPool,
    node: NodeId,
    shard: ShardId,
    id: ArchiveFileId,
) -> Result<Bytes, peer::Error> {
    send_request(peers, node, shard, OrderArchiveCall::body(&ArchiveRequest::Fetch(id))).await
}

/// Returns the replica's current archive, or `None` if the node is stopping.
pub(crate) async fn archive_view(replica: &Replica) -> Option<ArchiveView> {
    replica.inbox.inspect(|core| ArchiveView::from_shard(core.engine())).await
}

async fn send_request(
    peers: &PeerPool,
    node: NodeId,
    shard: ShardId,
    request: Bytes,
) -> Result<Bytes, peer::Error> {
    peers.call(node, shard.0, OrderArchiveCall::KIND, request, Instant::now() + CALL_TIMEOUT).await
}
