//! Records each step of healing in the activity log, and counts it.

use engine::operator::Activity;
use engine::{ActivityId, ActivityText, ShardId};
use raft::types::NodeId;
use tracing::info;

use super::records::Cure;
use crate::cluster::membership::change_requests::ChangeError;
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::membership::layout::ClusterLayout;
use crate::replica::shard::clock::ClockReading;

/// Stands in the activity log where an operator's change has the name of a token.
const OPERATOR: &str = "(cluster)";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HealingStep {
    Retire,
    Admit,
    Evacuate,
    Readmit,
    Finish,
}

impl From<Cure> for HealingStep {
    fn from(cure: Cure) -> HealingStep {
        match cure {
            Cure::Rejoin => HealingStep::Retire,
            Cure::Evacuate => HealingStep::Evacuate,
            Cure::Readmit => HealingStep::Readmit,
        }
    }
}

impl HealingStep {
    pub const ALL: [HealingStep; 5] =
        [Self::Retire, Self::Admit, Self::Evacuate, Self::Readmit, Self::Finish];

    /// Returns the action in the activity log, which is also the label of the metric.
    pub fn name(self) -> &'static str {
        match self {
            HealingStep::Retire => "retire_directory",
            HealingStep::Admit => "admit_directory",
            HealingStep::Evacuate => "evacuate_node",
            HealingStep::Readmit => "readmit_node",
            HealingStep::Finish => "finish_healing",
        }
    }

    fn summary(self) -> &'static str {
        match self {
            HealingStep::Retire => "Retire a node's data directory",
            HealingStep::Admit => "Admit a node with a new data directory",
            HealingStep::Evacuate => "Move the replicas of an unreachable node",
            HealingStep::Readmit => "Give replicas to a node that has returned",
            HealingStep::Finish => "Finish healing a node",
        }
    }

    fn to_activity(self, node: NodeId) -> Activity {
        let text = |text: &str| text.parse::<ActivityText>().expect("the text is short and printable");
        let random = uuid::Uuid::new_v4().as_u64_pair().1;

        Activity {
            id: ActivityId::new(ShardId(0), ClockReading::now().wall_ms, random),
            operator: text(OPERATOR),
            action: text(self.name()),
            summary: text(self.summary()),
            object: Some(text(&node.to_string())),
            detail: None,
            amount: None,
        }
    }
}

impl MembershipCoordinator {
    /// Like [`MembershipCoordinator::write_layout`]. The same command records the step, so neither exists without the other.
    pub(crate) async fn write_healing_step(
        &self,
        version: u64,
        layout: &mut ClusterLayout,
        step: HealingStep,
        node: NodeId,
    ) -> Result<bool, ChangeError> {
        let is_stored =
            self.write_register(version, Some(layout), None, Some(step.to_activity(node))).await?;

        if is_stored {
            info!(node, step = step.name(), "healing the cluster");
            *self.lock_healing().step_counts.entry(step).or_default() += 1;
        }
        Ok(is_stored)
    }
}
