//! What a node that waits to rejoin and shard 0's leader tell each other.

use std::collections::BTreeMap;
use std::io;

use bincode::{Decode, Encode};
use raft::peer::RegistryData;
use raft::types::NodeId;
use raft::{data_dir, log, snapshot};

use crate::base::error::Error;
use crate::cluster::audit::log_loss_check::LOST_ENTRIES;
use crate::cluster::log_doubt::LogPosition;

/// Why a node cannot run with its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum DataLoss {
    /// The directory has never held a replica, and the cluster knows another.
    Empty,
    /// Files are corrupt or missing, or lack entries that the node has acknowledged.
    Damaged,
    /// The directory has data, but the cluster knows another.
    Rejected,
    /// The directory's state differs from that of the other replicas.
    Diverged,
}

impl DataLoss {
    /// Returns `None` if a failed start has another cause, such as a wrong setting, a newer format or a failed system
    /// call. The files may then be intact.
    pub fn behind(error: &Error) -> Option<DataLoss> {
        let is_damage = match error {
            Error::DataDir(data_dir::Error::Diverged { reason, .. }) if !reason.contains(LOST_ENTRIES) => {
                return Some(DataLoss::Diverged);
            }
            Error::DataDir(error) => matches!(
                error,
                data_dir::Error::Diverged { .. }
                    | data_dir::Error::MissingIdentity { .. }
                    | data_dir::Error::MissingLog { .. }
                    | data_dir::Error::Corrupt { .. }
            ),
            Error::WriteAheadLog(error) => matches!(
                error,
                log::Error::Corrupt { .. }
                    | log::Error::CorruptMarker { .. }
                    | log::Error::MissingSegment { .. }
                    | log::Error::MissingEntry { .. }
            ),
            Error::PeerRegistry(error) => error.is_corruption(),
            Error::Snapshot(error) => matches!(error, snapshot::Error::Corrupt { .. }),
            Error::InvalidShardState(error) => {
                matches!(
                    error.get_ref().and_then(|cause| cause.downcast_ref()),
                    Some(snapshot::Error::Corrupt { .. })
                )
            }
            Error::ReplicaDeletion(error) | Error::ClusterView(error) => {
                error.kind() == io::ErrorKind::InvalidData
            }
            Error::MissingSnapshot { .. } => true,
            _ => false,
        };
        is_damage.then_some(DataLoss::Damaged)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Application {
    pub(crate) loss: DataLoss,
    /// `None` if the directory's id cannot be read.
    pub(crate) instance_id: Option<u128>,
    /// Whether the node has `cluster.auto_heal`. Otherwise it rejoins only if an operator has asked for that.
    pub(crate) is_automatic: bool,
    pub(crate) shard_count: u16,
    /// Why the node could not use an admission now.
    pub(crate) obstacle: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Verdict {
    /// Keep applying, for this reason.
    Wait(String),
    /// Exit.
    Refuse,
    Admit(Admission),
}

/// All that a new data directory starts with.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Admission {
    pub(crate) instance_id: u128,
    /// For each shard, a committed entry at which the node is no member.
    pub(crate) retirement_points: Vec<LogPosition>,
    pub(crate) registry: RegistryData,
    /// The node's configuration may be outdated.
    pub(crate) peer_addresses: BTreeMap<NodeId, String>,
}
