//! The gateway's backend for queues (waiting rooms) and draws (lotteries). It reads their state locally,
//! serves the proofs of draws, and checks signatures of the beacon (the public source of a draw's
//! randomness).

use std::sync::Arc;

use bytes::Bytes;
use draw::Chain;
use engine::access::{BeaconRound, DrawView};
use engine::{LogTime, Query, Refusal, ShardId, ShardResponse};
use futures_util::future::BoxFuture;
use gateway::port::{BeaconError, FairAccess};
use node::Node;

pub(super) struct NodeFairAccess {
    node: Arc<Node>,
}

impl NodeFairAccess {
    pub(super) fn new(node: &Arc<Node>) -> NodeFairAccess {
        NodeFairAccess { node: Arc::clone(node) }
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
        Box::pin(self.node.draw_proof(shard, draw))
    }
}
