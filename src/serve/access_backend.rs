//! Gives the HTTP gateway access to this node's waiting rooms and draws. The gateway can read their state and
//! fetch the proof with which anyone can verify a draw. It can also check a signature of the public
//! randomness beacon that decides draws.

use std::sync::Arc;

use bytes::Bytes;
use draw::BeaconChain;
use engine::access::{BeaconRound, DrawView};
use engine::{Query, Refusal, ShardId, ShardResponse, UnixMillis};
use futures_util::future::BoxFuture;
use gateway::backend_api::{AccessBackend, BeaconError};
use node::Node;

pub(super) struct NodeAccessBackend {
    node: Arc<Node>,
}

impl NodeAccessBackend {
    pub(super) fn new(node: &Arc<Node>) -> NodeAccessBackend {
        NodeAccessBackend { node: Arc::clone(node) }
    }
}

impl AccessBackend for NodeAccessBackend {
    fn local_query(
        &self,
        shard: ShardId,
        query: Query,
    ) -> BoxFuture<'_, Option<Result<ShardResponse, Refusal>>> {
        self.node.remote_cache.local_query(shard, query)
    }

    fn next_beacon_round(&self, time: UnixMillis) -> BeaconRound {
        let chain = &self.node.randomness_beacon.chain;
        let round = chain.round_at_or_after(time.0);
        BeaconRound { chain_hash: chain.hash, round, due_at: UnixMillis(chain.due_at_ms(round)) }
    }

    fn uses_default_beacon(&self) -> bool {
        self.node.randomness_beacon.chain == BeaconChain::quicknet()
    }

    fn verify_beacon_signature(
        &self,
        round: BeaconRound,
        signature: [u8; 48],
    ) -> BoxFuture<'_, Result<(), BeaconError>> {
        Box::pin(async move {
            let beacon = &self.node.randomness_beacon;
            if round.chain_hash != beacon.chain.hash {
                return Err(BeaconError::BeaconMismatch);
            }
            beacon
                .is_valid_signature(round.round, signature)
                .await
                .then_some(())
                .ok_or(BeaconError::WrongSignature)
        })
    }

    fn draw_proof(&self, shard: ShardId, draw: DrawView) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(self.node.remote_cache.draw_proof(shard, draw))
    }
}
