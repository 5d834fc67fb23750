mod deletion;
mod shard_moves;

use engine::ShardId;
use raft::types::{LeaderId, LogId};

const SHARD: ShardId = ShardId(0);

fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: 1 }, index }
}
