//! A node's feed of reports about its own Raft groups. Reports are numbered, so that a peer fetches only the
//! changes. The feed also passes on the layout.

use std::collections::BTreeMap;
use std::sync::Arc;

use bincode::{Decode, Encode};
use engine::ShardId;
use openraft::ServerState;
use raft::members::Members;

use crate::cluster::membership::layout::ClusterLayout;
use crate::replica::Replica;
use crate::replica::shard::request::LeaderTerm;

/// Maximum reports in one update. The limit keeps an update within one frame of the peer protocol, even if
/// the reports contain the longest allowed node addresses.
const REPORTS_PER_UPDATE_MAX: usize = 512;

/// One replica's view of its Raft group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RaftGroupReport {
    pub(crate) shard: ShardId,
    /// `None` during an election.
    pub(crate) leader: Option<LeaderTerm>,
    /// Whether the reporting replica is itself `leader`.
    pub(crate) is_leader: bool,
    /// The newest membership in the replica's log, which may be uncommitted.
    pub(crate) members: Members,
    pub(crate) active_state_machine_version: u16,
}

impl RaftGroupReport {
    /// Returns `None` if the group has stopped or has no membership yet.
    pub(super) async fn from_replica(replica: &Replica) -> Option<RaftGroupReport> {
        let shard = replica.shard;
        let active_state_machine_version = replica.stats.active_state_machine_version();
        let report = replica.raft.with_raft_state(move |state| {
            let vote = state.vote_ref();
            Some(RaftGroupReport {
                shard,
                leader: vote.committed.then(|| LeaderTerm::from(vote.leader_id)),
                is_leader: state.server_state == ServerState::Leader,
                members: Members::from_log(state.membership_state.effective())?,
                active_state_machine_version,
            })
        });
        report.await.ok()?
    }
}

/// A position in a node's feed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FeedCursor {
    /// A random id that changes when the node restarts, because report numbers then start over.
    pub(crate) epoch: u64,
    pub(crate) report_number: u64,
}

/// The body of [`super::peer_polling::PollClusterViewCall`]: what the caller already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FeedRequest {
    pub(crate) cursor: FeedCursor,
    pub(crate) layout_version: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FeedUpdate {
    pub(crate) cursor: FeedCursor,
    pub(crate) reports: Vec<RaftGroupReport>,
    /// The responder's layout, if it is newer than the caller's.
    pub(crate) layout: Option<ClusterLayout>,
    /// Whether the responder's configuration file lists the caller as a cluster node.
    pub(crate) is_caller_configured: bool,
}

pub(super) struct ReportFeed {
    end_cursor: FeedCursor,
    /// The last report of each shard, with its number. A report stays here after the replica closes; peers
    /// override it with the newer reports of other nodes.
    reports: BTreeMap<ShardId, (u64, RaftGroupReport)>,
    layout: Option<Arc<ClusterLayout>>,
}

impl ReportFeed {
    pub(super) fn new(epoch: u64) -> ReportFeed {
        ReportFeed {
            end_cursor: FeedCursor { epoch, report_number: 0 },
            reports: BTreeMap::new(),
            layout: None,
        }
    }

    /// Adds `report` unless it equals the shard's previous report, and returns whether it was added.
    pub(super) fn push(&mut self, report: RaftGroupReport) -> bool {
        let is_new = self.reports.get(&report.shard).is_none_or(|(_, last)| *last != report);
        if is_new {
            self.end_cursor.report_number += 1;
            self.reports.insert(report.shard, (self.end_cursor.report_number, report));
        }
        is_new
    }

    pub(super) fn set_layout(&mut self, layout: Arc<ClusterLayout>) {
        if self.layout_newer_than(Some(layout.version)).is_none() {
            self.layout = Some(layout);
        }
    }

    pub(super) fn has_update(&self, request: FeedRequest) -> bool {
        self.last_received_number(request.cursor) < self.end_cursor.report_number
            || self.layout_newer_than(request.layout_version).is_some()
    }

    pub(super) fn update_for(&self, request: FeedRequest, is_caller_configured: bool) -> FeedUpdate {
        let last_received = self.last_received_number(request.cursor);
        let mut newer_reports =
            Vec::from_iter(self.reports.values().filter(|(number, _)| *number > last_received));
        newer_reports.sort_unstable_by_key(|(number, _)| *number);
        newer_reports.truncate(REPORTS_PER_UPDATE_MAX);
        FeedUpdate {
            cursor: FeedCursor {
                report_number: newer_reports.last().map_or(last_received, |(number, _)| *number),
                ..self.end_cursor
            },
            reports: newer_reports.into_iter().map(|(_, report)| report.clone()).collect(),
            layout: self.layout_newer_than(request.layout_version).cloned(),
            is_caller_configured,
        }
    }

    fn last_received_number(&self, cursor: FeedCursor) -> u64 {
        if cursor.epoch == self.end_cursor.epoch { cursor.report_number } else { 0 }
    }

    fn layout_newer_than(&self, version: Option<u64>) -> Option<&ClusterLayout> {
        self.layout.as_deref().filter(|layout| Some(layout.version) > version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(shard: u16, active_state_machine_version: u16) -> RaftGroupReport {
        let members = Members::default();
        RaftGroupReport {
            shard: ShardId(shard),
            leader: None,
            is_leader: false,
            members,
            active_state_machine_version,
        }
    }

    #[test]
    fn updates_are_paged_and_start_over_after_a_restart() {
        let mut request = FeedRequest { cursor: FeedCursor::default(), layout_version: None };
        let mut fetch = |feed: &ReportFeed| {
            let (has_update, update) = (feed.has_update(request), feed.update_for(request, false));
            assert_eq!(has_update, !update.reports.is_empty());
            request.cursor = update.cursor;
            Vec::from_iter(update.reports.iter().map(|report| report.shard.0))
        };
        let mut feed = ReportFeed::new(1);
        assert!((0..514).all(|shard| feed.push(report(shard, 1))));
        assert_eq!(fetch(&feed), Vec::from_iter(0..512));
        assert!(feed.push(report(3, 2)) && !feed.push(report(4, 1)));
        assert_eq!(fetch(&feed), [512, 513, 3]);
        assert!(fetch(&feed).is_empty());

        let mut restarted = ReportFeed::new(2);
        restarted.push(report(7, 2));
        assert_eq!(fetch(&restarted), [7]);
    }
}
