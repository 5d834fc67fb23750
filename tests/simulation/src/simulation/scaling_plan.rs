//! Chooses which scaling features a simulation run uses: more nodes than replicas, membership changes, and
//! lanes.

use clap::ValueEnum;

use crate::rng::SimRng;

/// Forces a run to use the given features. By default, the random seed selects them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RunFocus {
    /// Every node holds every shard, the nodes stay the same, and no product has lanes
    Basic,
    /// An operator adds, removes and replaces nodes
    Membership,
    /// Some products have lanes
    Lanes,
    /// Like basic, and duplicates of refused attempts wait through elections
    Duplicates,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ScalePlan {
    /// How many more storage nodes than replicas per shard the cluster starts with.
    pub(crate) extra_node_count: u64,
    pub(crate) gateway_count: u64,
    /// Whether an operator adds, removes and replaces nodes during the run.
    pub(crate) has_membership_changes: bool,
    pub(crate) has_lanes: bool,
}

/// Percentage of runs with more nodes than replicas and no membership changes.
const EXTRA_NODES_PERCENT: u64 = 10;
/// Percentage of runs with membership changes.
const MEMBERSHIP_CHANGES_PERCENT: u64 = 20;
/// Percentage of runs with lanes. This is chosen independently of extra nodes and membership changes.
const LANES_PERCENT: u64 = 25;
/// The largest replica count at which a run may get extra nodes, because each node slows a run down.
/// [`RunFocus::Membership`] overrides this limit.
const REPLICAS_MAX_FOR_EXTRA_NODES: u64 = 3;

impl ScalePlan {
    pub(super) fn random(rng: &SimRng, replica_count: u64, focus: Option<RunFocus>) -> ScalePlan {
        let (random_percent, has_lanes) = (rng.below(100), rng.percent_chance(LANES_PERCENT));
        let is_small = replica_count <= REPLICAS_MAX_FOR_EXTRA_NODES;
        let has_membership_changes = focus
            .map_or(is_small && random_percent < MEMBERSHIP_CHANGES_PERCENT, |focus| {
                focus == RunFocus::Membership
            });
        let (extra_node_count, gateway_count) = if has_membership_changes {
            (rng.below(2), rng.below(2))
        } else if is_small && random_percent >= 100 - EXTRA_NODES_PERCENT {
            (rng.in_range(1..=replica_count.min(2)), 1)
        } else {
            (0, 0)
        };
        match focus {
            Some(RunFocus::Basic | RunFocus::Duplicates) => ScalePlan::default(),
            _ => ScalePlan {
                extra_node_count,
                gateway_count,
                has_membership_changes,
                has_lanes: has_lanes || focus == Some(RunFocus::Lanes),
            },
        }
    }

    pub(super) fn is_basic(self) -> bool {
        self.extra_node_count + self.gateway_count == 0 && !self.has_membership_changes && !self.has_lanes
    }
}
