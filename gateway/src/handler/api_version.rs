//! Gives a cluster the results of an earlier release, where two releases answer the same request differently.
//!
//! Apply never reads configuration, so the node that receives a request writes the choice into the command. Those
//! fields are outside the fingerprint of the idempotency key, because a retry can reach a node with another setting.

use engine::command::Refund;
use engine::types::gate::GatePutExtension;
use engine::{Feature, ShardId};
use serde::Deserialize;

use super::context::HandlerContext;

/// A release whose results differ from those of the one before it. The default must never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum ApiVersion {
    #[serde(rename = "0.4.0")]
    V0_4,
    #[default]
    #[serde(rename = "0.5.0")]
    V0_5,
}

impl ApiVersion {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            ApiVersion::V0_4 => "0.4.0",
            ApiVersion::V0_5 => "0.5.0",
        }
    }
}

// An older node could not decode these fields, so they stay unset during an upgrade. Every node then gives the results
// of the older release, which is better than refusing requests that work.
impl HandlerContext {
    /// Returns whether the setting decides what `refund` restocks. If so, read from the shard before pinning it: a node
    /// that has just started learns the shard's rules only with its leader.
    pub(crate) fn may_pin_refund(&self, refund: &Refund) -> bool {
        let needs_guess = refund.restock && refund.extension.exact_units.is_empty();
        needs_guess && self.api_version == ApiVersion::V0_4
    }

    pub(crate) fn pin_refund(&self, shard: ShardId, refund: &mut Refund) {
        refund.extension.ignores_write_offs =
            self.may_pin_refund(refund) && self.has(Feature::PinnedResults, shard);
    }

    pub(crate) fn pin_gate(&self, shard: ShardId, put: &mut GatePutExtension) {
        // A new shard has no gates yet, and the command waits for its rules. It must not arrive there unpinned.
        let is_held_back = self.has(Feature::Gates, shard) && !self.has(Feature::PinnedResults, shard);
        put.skips_default_options = self.api_version == ApiVersion::V0_4 && !is_held_back;
    }
}
