//! Handles requests from the other nodes of the cluster.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::ShardId;
use raft::blocking;
use raft::log::Doubt;
use raft::peer::{
    CallKind, CallResponder, IncomingCall, PeerPool, PeerRefusal, PeerRegistry, PeerRequestHandler,
};
use raft::snapshot::{SnapshotStore, SnapshotWriter};
use raft::types::{LogId, NodeId, SnapshotMeta, Vote};
use telemetry::traces::{Span, TraceParent};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::backup::restore_origin::{RestoreOrigin, RestoreOriginCall};
use crate::base::config::Config;
use crate::base::peer_call::Call;
use crate::cluster::archive_calls::OrderArchiveCall;
use crate::cluster::audit::consistency_check::StateHashesCall;
use crate::cluster::audit::log_loss_check::MatchIndexCall;
use crate::cluster::audit::replica_report::{ReplicaReportCall, ReplicaReportPageCall};
use crate::cluster::audit::{consistency_check, log_loss_check, replica_report};
use crate::cluster::failover::exit_poll::{LeaderExitCall, candidacy_after_exit};
use crate::cluster::failover::fast_failover::IsLeaderSilentCall;
use crate::cluster::failover::leadership::{CanLeadCall, StoppingCall};
use crate::cluster::failover::silence::SilentLeaders;
use crate::cluster::healing::healer::{HealingObstaclesCall, RetirementPointCall};
use crate::cluster::healing::volume::VolumeReportCall;
use crate::cluster::health::history::HistoryCall;
use crate::cluster::health::upkeep::{ServiceErrorsCall, UpkeepCall};
use crate::cluster::health::{FullHealthCall, Health};
use crate::cluster::journal_repair::{self, EventJournalCall};
use crate::cluster::log_doubt::answers::{LogReportCall, SurveyCall};
use crate::cluster::log_doubt::{self, CommitBlankCall, DoubtsCall};
use crate::cluster::log_time::{self, LogTimeCall};
use crate::cluster::membership::coordinator::{
    AdvanceReplicaMoveCall, MembershipCoordinator, ReplicaMoveProgressCall,
};
use crate::cluster::membership::eviction::{self, DirectoryRejectedCall};
use crate::cluster::membership::node_reports::{CapacityCall, NodeReportCall};
use crate::cluster::membership::replace::{ReplacementHistoryCall, ReplacementStepCall};
use crate::cluster::membership::state_machine_upgrade::StateMachineVersionCall;
use crate::cluster::membership::status::NodeStatusCall;
use crate::cluster::membership::{replace, replica_change};
use crate::cluster::memory_shortage::{MemoryRoom, MemoryShortageCall};
use crate::cluster::payment_announcements::{PaymentAnnouncementCall, PaymentAnnouncements};
use crate::cluster::reservation_attempt_counts::{AttemptCountsCall, AttemptCountsReader};
use crate::cluster::view::ClusterView;
use crate::cluster::view::peer_polling::PollClusterViewCall;
use crate::cluster::view::shard_rpc::ConfirmedMembersCall;
use crate::jobs::delivery::{Delivery, DeliveryStatusCall};
use crate::jobs::file_repair::{CheckFilesCall, FileRepair};
use crate::reads::draw_proof_cache::DrawProofCall;
use crate::reads::remote::{RemoteReadCall, RemoteReadState};
use crate::reads::remote_cache::RemoteShardCache;
use crate::reads::remote_cache::access_views::AccessViewsCall;
use crate::reads::remote_cache::poller::PollProductChangesCall;
use crate::reads::remote_cache::queries::LocalQueriesCall;
use crate::replica::Replica;
use crate::replica::lane_requests::{LanesHandle, RequestLaneStockCall};
use crate::replica::replicas::Replicas;
use crate::replica::shard::clock::poller::NodeTimeCall;
use crate::replica::shard::clock::{ClockReading, NodeClockReport};
use crate::replica::shard::inbox::Origin;
use crate::replica::shard::leader::info::{LeaderInfo, LeaderInfoResponse};
use crate::replica::shard::reply::ReplyTo;
use crate::replica::shard::request::LeaderReply;
use crate::replica::shard::state_machine::{Raft, ShardStateMachine};
use crate::route::refusals::delegated_round::DelegatedRoundCall;
use crate::route::refusals::refuser::{self, RefusalRoundCall};
use crate::route::refusals::unverified::UnverifiedCall;
use crate::route::{ForwardCall, ForwardRequest, ForwardResponse, LeaderInfoCall, ShardRouter};
use crate::storage::order_archive::Archive;

/// How long a [`LeaderInfoCall`] waits for a new leader to become ready. A node that had to ask again could miss the
/// leader's lineup. The caller waits 250 ms.
const READY_WAIT_MAX: Duration = Duration::from_millis(200);

pub(crate) struct NodePeerRequestHandler {
    pub(crate) config: Arc<Config>,
    pub(crate) replicas: Replicas,
    pub(crate) router: ShardRouter,
    pub(crate) cluster_view: ClusterView,
    pub(crate) membership: MembershipCoordinator,
    pub(crate) peers: PeerPool,
    pub(crate) peer_registry: PeerRegistry,
    pub(crate) snapshot_store: SnapshotStore,
    pub(crate) archive: Archive,
    pub(crate) remote_cache: RemoteShardCache,
    pub(crate) stock_lanes: LanesHandle,
    pub(crate) delivery: Delivery,
    pub(crate) attempt_counts: AttemptCountsReader,
    pub(crate) payment_announcements: PaymentAnnouncements,
    pub(crate) remote_reads: RemoteReadState,
    pub(crate) memory_room: MemoryRoom,
    pub(crate) silent_leaders: SilentLeaders,
    pub(crate) health: Health,
    pub(crate) file_repair: FileRepair,
    pub(crate) restore_origin: Option<RestoreOrigin>,
}

impl NodePeerRequestHandler {
    fn replica(&self, shard: u16) -> Option<Arc<Replica>> {
        self.replicas.get(ShardId(shard))
    }

    /// Returns the highest log index of `shard` that `node` has acknowledged to this node, with the Raft term
    /// of that acknowledgement.
    fn match_index(&self, node: NodeId, shard: u16) -> log_loss_check::MatchIndexResponse {
        let (leader, index) = self.peers.match_index(node, shard).latest()?;
        Some((leader.into(), index))
    }

    async fn handle_other_call(
        &self,
        from: NodeId,
        shard: u16,
        kind: CallKind,
        body: Bytes,
    ) -> Result<Bytes, PeerRefusal> {
        let shard = ShardId(shard);
        let coordinator = &self.membership;
        match kind {
            RemoteReadCall::KIND => self.remote_reads.handle_call(shard, &body).await,
            NodeStatusCall::KIND => NodeStatusCall::respond(
                &self.cluster_view.local_status(NodeStatusCall::request(&body)?).await,
            ),
            PollClusterViewCall::KIND => self.cluster_view.handle_poll(from, &body).await,
            ConfirmedMembersCall::KIND => {
                ConfirmedMembersCall::respond(&self.cluster_view.confirm_members_as_leader(shard).await)
            }
            PollProductChangesCall::KIND
            | LocalQueriesCall::KIND
            | AccessViewsCall::KIND
            | DrawProofCall::KIND => self.remote_cache.handle_call(shard, kind, &body).await,
            NodeReportCall::KIND => NodeReportCall::respond(&coordinator.local_report()),
            CapacityCall::KIND => CapacityCall::respond(&coordinator.local_capacity().await),
            AdvanceReplicaMoveCall::KIND => {
                AdvanceReplicaMoveCall::respond(&coordinator.advance_move_locally(shard).await)
            }
            ReplicaMoveProgressCall::KIND => {
                ReplicaMoveProgressCall::respond(&coordinator.lock_move_stages())
            }
            RetirementPointCall::KIND => {
                let node = RetirementPointCall::request(&body)?;
                RetirementPointCall::respond(&coordinator.retirement_point_as_leader(shard, node).await)
            }
            DirectoryRejectedCall::KIND => {
                eviction::on_directory_rejected(coordinator, DirectoryRejectedCall::request(&body)?).await;
                DirectoryRejectedCall::respond(&())
            }
            HealingObstaclesCall::KIND => {
                HealingObstaclesCall::respond(&coordinator.lock_healing().obstacles)
            }
            VolumeReportCall::KIND => {
                VolumeReportCall::respond(&self.cluster_view.local_volume_report().await)
            }
            StateMachineVersionCall::KIND => {
                StateMachineVersionCall::respond(&self.config.max_state_machine_version)
            }
            IsLeaderSilentCall::KIND => {
                let leader = IsLeaderSilentCall::request(&body)?;
                IsLeaderSilentCall::respond(&self.silent_leaders.borrow().contains(&leader))
            }
            CanLeadCall::KIND => CanLeadCall::respond(&self.health.can_lead()),
            FullHealthCall::KIND => FullHealthCall::respond(&self.health.own_report()),
            HistoryCall::KIND => {
                HistoryCall::respond(&self.health.answer_history(&HistoryCall::request(&body)?))
            }
            UpkeepCall::KIND => UpkeepCall::respond(&self.health.answer_upkeep(UpkeepCall::request(&body)?)),
            ServiceErrorsCall::KIND => ServiceErrorsCall::respond(&self.health.service_errors()),
            RestoreOriginCall::KIND => RestoreOriginCall::respond(&self.restore_origin),
            CheckFilesCall::KIND => CheckFilesCall::respond(&self.file_repair.check().await),
            DoubtsCall::KIND => {
                DoubtsCall::respond(&self.cluster_view.local_doubts(DoubtsCall::request(&body)?).await)
            }
            // A voter may not have opened its replica yet. It does so for a candidate too.
            LogReportCall::KIND if self.replicas.get(shard).is_none() => {
                self.on_unknown_shard(shard.0, false);
                Err(PeerRefusal::UnknownShard)
            }
            StoppingCall::KIND => {
                self.peers.expect_stop(from);
                StoppingCall::respond(&())
            }
            RequestLaneStockCall::KIND => self.stock_lanes.handle_call(&body).await,
            AttemptCountsCall::KIND => self.attempt_counts.handle_call(),
            PaymentAnnouncementCall::KIND => self.payment_announcements.handle_call(&body),
            MemoryShortageCall::KIND => self.memory_room.handle_call(&self.replicas),
            ReplacementHistoryCall::KIND => {
                let update = ReplacementHistoryCall::request(&body)?;
                let conflict =
                    replace::record_replacements(self.config.node, &self.peer_registry, &self.peers, update)
                        .await?;
                ReplacementHistoryCall::respond(&conflict)
            }
            _ => {
                let replica = self.replicas.get(shard).ok_or(PeerRefusal::UnknownShard)?;
                let response =
                    replica.while_open(self.handle_replica_call(&replica, from, kind, &body)).await;
                response.unwrap_or(Err(PeerRefusal::Abandoned))
            }
        }
    }

    /// Handles the calls that need an open replica.
    async fn handle_replica_call(
        &self,
        replica: &Replica,
        from: NodeId,
        kind: CallKind,
        body: &Bytes,
    ) -> Result<Bytes, PeerRefusal> {
        match kind {
            LeaderInfoCall::KIND => LeaderInfoCall::respond(&leader_info_when_ready(replica).await),
            LeaderExitCall::KIND => {
                let leader = LeaderExitCall::request(body)?;
                LeaderExitCall::respond(
                    &candidacy_after_exit(replica, &self.peers, &self.health, leader).await,
                )
            }
            NodeTimeCall::KIND => NodeTimeCall::respond(&node_time(replica).await?),
            LogTimeCall::KIND => {
                let action = LogTimeCall::request(body)?;
                LogTimeCall::respond(&log_time::run_as_leader(replica, &self.peers, action).await)
            }
            StateHashesCall::KIND => consistency_check::handle_hashes_request(replica, body).await,
            MatchIndexCall::KIND => MatchIndexCall::respond(&self.match_index(from, replica.shard.0)),
            SurveyCall::KIND => self.cluster_view.handle_survey_call(replica, from).await,
            LogReportCall::KIND => self.cluster_view.handle_log_report_call(replica, from).await,
            CommitBlankCall::KIND => {
                CommitBlankCall::respond(&log_doubt::commit_blank_as_leader(replica).await)
            }
            EventJournalCall::KIND => journal_repair::handle_call(replica, body).await,
            OrderArchiveCall::KIND => self.archive.handle_call(replica, body).await,
            DeliveryStatusCall::KIND => DeliveryStatusCall::respond(&self.delivery.report(replica.shard)),
            ReplicaReportCall::KIND => replica_report::handle_report_request(replica, body).await,
            ReplicaReportPageCall::KIND => replica_report::handle_audit_page_request(replica, body),
            ReplacementStepCall::KIND => {
                let request = ReplacementStepCall::request(body)?;
                let step = replica_change::take_replacement_step(replica, &self.membership, &request);
                ReplacementStepCall::respond(&step.await)
            }
            _ => Err(PeerRefusal::UnknownCallKind),
        }
    }
}

impl PeerRequestHandler for NodePeerRequestHandler {
    type StateMachine = ShardStateMachine;
    type Sink = SnapshotWriter;

    fn raft_group(&self, shard: u16) -> Option<Raft> {
        let replica = self.replica(shard)?;
        (replica.log.doubt() != Some(Doubt::VotesAndEntries)).then(|| replica.raft.clone())
    }

    fn latest_vote(&self, shard: u16) -> Option<Option<Vote>> {
        self.replica(shard).map(|replica| replica.leadership_check.local_vote())
    }

    fn on_unknown_shard(&self, shard: u16, is_from_leader: bool) {
        // Open an empty replica of the shard, because a new Raft group needs the votes of empty replicas for
        // its first election. The exception is a replica that this node has deleted. It must not vote, so
        // only a message from the leader reopens it.
        let slot = self.replicas.slot(ShardId(shard));
        if let Some(slot) = slot.filter(|slot| is_from_leader || !slot.is_deleted()) {
            slot.open_signal.notify_one();
        }
    }

    fn on_leader_message(&self, shard: u16) {
        // A replica that refuses the message applies nothing, so its reads are frozen.
        if let Some(slot) = self.replicas.slot(ShardId(shard))
            && slot.log.doubt() != Some(Doubt::VotesAndEntries)
        {
            slot.has_heard_leader.store(true, std::sync::atomic::Ordering::Relaxed);
        }
    }

    fn on_replication_start(&self, shard: u16, after: Option<LogId>) {
        if let Some(origin) = &self.restore_origin {
            origin.check_leader(shard, after);
        }
    }

    fn knows_node(&self, node: NodeId) -> bool {
        self.peers.address(node).is_some() || self.peer_registry.replacements().is_replacement(node)
    }

    fn may_vote_for(&self, shard: u16, last_log_id: Option<LogId>) -> bool {
        let Some(slot) = self.replicas.slot(ShardId(shard)) else { return true };
        let covers_dropped_entries = match slot.log.doubt() {
            None => true,
            Some(Doubt::Entries { up_to }) => last_log_id >= up_to,
            Some(Doubt::VotesAndEntries) => false,
        };
        covers_dropped_entries
            && slot.tombstone().is_none_or(|tombstone| tombstone.allows_vote_for(last_log_id))
    }

    async fn create_snapshot_sink(&self, shard: u16, meta: &SnapshotMeta) -> io::Result<SnapshotWriter> {
        let snapshots = self.snapshot_store.clone();
        let meta = meta.clone();
        let writer = blocking::run(move || snapshots.create(ShardId(shard), meta)).await;
        writer?.map_err(io::Error::other)
    }

    /// Handles a batch of client requests that another node forwarded, without spawning a task. Each request
    /// completes by its deadline, and the last to complete sends the response for the whole batch. Returns
    /// any other kind of call unhandled.
    fn call_inline(
        &self,
        incoming: IncomingCall,
        responder: CallResponder,
    ) -> Option<(IncomingCall, CallResponder)> {
        if incoming.kind != ForwardCall::KIND {
            return Some((incoming, responder));
        }
        match self.replica(incoming.shard) {
            Some(replica) => handle_forwarded(&replica, incoming.from, &incoming.body, responder),
            None => responder.send_now(Err(PeerRefusal::UnknownShard)),
        }
        None
    }

    async fn call(
        &self,
        from: NodeId,
        shard: u16,
        kind: CallKind,
        body: Bytes,
    ) -> Result<Bytes, PeerRefusal> {
        if !matches!(kind, RefusalRoundCall::KIND | DelegatedRoundCall::KIND | UnverifiedCall::KIND) {
            // Boxed so that it does not enlarge the task of every refusal round, which is copied several times.
            return Box::pin(self.handle_other_call(from, shard, kind, body)).await;
        }
        let replica = self.replica(shard).ok_or(PeerRefusal::UnknownShard)?;
        let response = if kind == RefusalRoundCall::KIND {
            replica.while_open(refuser::handle_round_call(&replica, from, &body)).await
        } else if kind == UnverifiedCall::KIND {
            replica.while_open(Box::pin(self.router.handle_unverified_call(replica.shard, &body))).await
        } else {
            let refuser = self.router.refuser(replica.shard);
            replica.while_open(Box::pin(refuser.handle_delegated_round(self.config.node, &body))).await
        };
        response.unwrap_or(Err(PeerRefusal::Abandoned))
    }
}

fn leader_info_response(leader_info: &watch::Receiver<Option<LeaderInfo>>) -> Option<LeaderInfoResponse> {
    leader_info.borrow().as_ref().map(|leader_info| leader_info.to_response(ClockReading::now()))
}

/// Followers learn of a new leader from its first entry, before it is ready. Without this wait, they would ask too early and
/// then back off.
async fn leader_info_when_ready(replica: &Replica) -> Option<LeaderInfoResponse> {
    let mut leader_info = replica.leader_info.clone();
    let has_won = |vote: Vote| vote.committed && vote.leader_id.node_id == *replica.raft.node_id();
    if replica.log.certain_vote().is_some_and(has_won) {
        drop(timeout(READY_WAIT_MAX, leader_info.wait_for(Option::is_some)).await);
    }
    leader_info_response(&leader_info)
}

async fn node_time(replica: &Replica) -> Result<NodeClockReport, PeerRefusal> {
    replica.inbox.inspect(|core| core.node_time(ClockReading::now())).await.ok_or(PeerRefusal::Stopping)
}

fn handle_forwarded(replica: &Replica, from: NodeId, body: &[u8], responder: CallResponder) {
    let ForwardRequest { requests, traces, sender_votes_for_leader } = match ForwardCall::request(body) {
        Ok(forward) => forward,
        Err(refusal) => return responder.send_now(Err(refusal)),
    };
    let leader_info = replica.leader_info.clone();
    let respond = move |replies: Vec<LeaderReply>| {
        let response = ForwardResponse { leader_info: leader_info_response(&leader_info), replies };
        responder.send_now(Ok(response.to_bytes()));
    };
    let Some(leader_term) = requests.first().map(|request| request.leader_term) else {
        return respond(Vec::new());
    };
    // The responses are sent together, so all spans end when the last request completes.
    let traces = traces.into_iter().take(requests.len());
    let spans: Vec<Span> =
        traces.filter_map(|trace| Span::for_forwarded_request(TraceParent(trace), "lead")).collect();
    let reply_handles = ReplyTo::for_batch(requests.len(), move |replies| {
        drop(spans);
        respond(replies);
    });
    let is_leadership_confirmed =
        sender_votes_for_leader && replica.leadership_check.is_confirmed_by(from, leader_term);
    let origin = if is_leadership_confirmed { Origin::ConfirmingPeer } else { Origin::Peer };
    replica.inbox.push_requests(requests.into_iter().zip(reply_handles), origin);
}
