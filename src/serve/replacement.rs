//! Maps node replacement between the gateway's types and the node's.

use gateway::port::{Replacement, ReplacementError, ReplacementShard, ReplacementStage, ReplacementStatus};
use node::{Node, ReplaceError, ReplaceStage, Replacement as NodeReplacement};

/// Advances a replacement and returns its progress.
pub(super) async fn advance(
    node: &Node,
    replacement: Replacement,
) -> Result<ReplacementStatus, ReplacementError> {
    let Replacement { old, new, peer } = replacement;
    let result = node.replace(&NodeReplacement { old, new, address: peer }).await;
    let progress = result.map_err(|error| match error {
        ReplaceError::Refused(reason) => ReplacementError::Refused(reason),
        ReplaceError::WrongNode => ReplacementError::WrongNode,
    })?;
    let shards = progress
        .shards
        .into_iter()
        .map(|(shard, stage)| ReplacementShard { id: shard.0, stage: map_stage(stage) });
    Ok(ReplacementStatus {
        old,
        new,
        done: progress.done,
        shards: shards.collect(),
        waiting: progress.waiting,
    })
}

fn map_stage(stage: ReplaceStage) -> ReplacementStage {
    match stage {
        ReplaceStage::Done => ReplacementStage::Done,
        ReplaceStage::Adding => ReplacementStage::Adding,
        ReplaceStage::CatchingUp(behind) => ReplacementStage::CatchingUp { behind },
        ReplaceStage::TransferringLeadership => ReplacementStage::HandingOver,
        ReplaceStage::Swapping => ReplacementStage::Swapping,
        ReplaceStage::Waiting(reason) | ReplaceStage::Refused(reason) => ReplacementStage::Waiting { reason },
    }
}
