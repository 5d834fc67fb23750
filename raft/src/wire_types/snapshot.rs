//! Snapshot metadata.

use bincode::{Decode, Encode};

use super::{InvalidMembership, LogId, Membership};
use crate::types::{self, StoredMembership};

/// The last entry that a snapshot covers and the membership at that point.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SnapshotMeta {
    last_log_id: Option<LogId>,
    membership_log_id: Option<LogId>,
    membership: Membership,
}

impl SnapshotMeta {
    /// Returns the highest log id in the metadata.
    pub(crate) fn max_log_id(&self) -> Option<LogId> {
        self.last_log_id.max(self.membership_log_id)
    }
}

impl From<&types::SnapshotMeta> for SnapshotMeta {
    fn from(meta: &types::SnapshotMeta) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: meta.last_log_id.map(Into::into),
            membership_log_id: meta.last_membership.log_id().map(Into::into),
            membership: meta.last_membership.membership().into(),
        }
    }
}

impl TryFrom<SnapshotMeta> for types::SnapshotMeta {
    type Error = InvalidMembership;

    fn try_from(meta: SnapshotMeta) -> Result<types::SnapshotMeta, InvalidMembership> {
        let membership = meta.membership.try_into()?;
        let last_membership = StoredMembership::new(meta.membership_log_id.map(Into::into), membership);
        Ok(types::SnapshotMeta { last_log_id: meta.last_log_id.map(Into::into), last_membership })
    }
}
