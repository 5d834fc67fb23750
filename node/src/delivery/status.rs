//! The state of this node's delivery loops, which peers read for `GET /v1/sinks`.

use bytes::Bytes;
use engine::ShardId;
use raft::peer::Refusal;

/// Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct DeliveryStatus {}

impl DeliveryStatus {
    /// Handles [`crate::call::DELIVERY_STATUS`].
    pub(crate) fn handle_call(&self, _shard: ShardId, _body: &[u8]) -> Result<Bytes, Refusal> {
        Err(Refusal::UnknownCallKind)
    }
}
