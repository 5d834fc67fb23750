//! Sample messages of the RPCs between nodes, other than Raft's. Their encodings are compared with a golden
//! file, so that the wire format cannot change by accident. The strings that label the samples are keys in
//! that file.

use engine::command::Reserve;
use engine::snapshot::{CappedList, MismatchKind, OpenAlarm, OpenAlarms, PaymentMismatch, PaymentStats};
use engine::view::{AlarmCounts, Grant};
use engine::{
    Command, OrderId, PaymentAudit, PaymentTotals, ProductAudit, Query, Refusal, ReservationId,
    ScopedIdempotencyKey, ShardId, ShardResponse, Stock, UnixMillis,
};
use raft::members::Members;
use raft::replacement_history::{ReplacementHistory, ReplacementUpdate};
use raft::sample_messages::FrameSample;

use super::{call, empty_call};
use crate::cluster::audit::consistency_check::StateHashesCall;
use crate::cluster::audit::log_loss_check::MatchIndexCall;
use crate::cluster::audit::replica_report::{
    AuditResult, ReplicaReport, ReplicaReportCall, ReplicaReportPageCall, ReportRequest, ReportResponse,
};
use crate::cluster::failover::exit_poll::{Candidacy, LeaderExitCall};
use crate::cluster::failover::fast_failover::IsLeaderSilentCall;
use crate::cluster::failover::leadership::{CanLeadCall, StoppingCall};
use crate::cluster::health::history::{HistoryCall, NodeHistory};
use crate::cluster::health::{
    DiskHealth, DiskProblem, FullHealthCall, HealthExtension, HealthReport, LinkHealth,
};
use crate::cluster::log_doubt::LogPosition;
use crate::cluster::membership::replace::{ReplacementHistoryCall, ReplacementStepCall};
use crate::cluster::membership::replica_change::{MembershipChangeRequest, NewNodeState, ReplicaChangeStage};
use crate::cluster::membership::state_machine_upgrade::StateMachineVersionCall;
use crate::cluster::membership::status::{NodeStatusCall, PeerShardStatus, PeerStatus, StatusRequest};
use crate::cluster::payment_announcements::{PaymentAnnouncement, PaymentAnnouncementCall};
use crate::cluster::reservation_attempt_counts::{AttemptCounts, AttemptCountsCall};
use crate::cluster::view::leader_changes::LeaderChange;
use crate::jobs::file_repair::{CheckFilesCall, DamagedFile, FileCheck};
use crate::replica::audit_pages::{AuditContinuation, AuditPageRequest};
use crate::replica::departure::DepartureCause;
use crate::replica::shard::clock::poller::NodeTimeCall;
use crate::replica::shard::clock::{LogTimeEstimate, NodeClockReport};
use crate::replica::shard::leader::info::LeaderInfoResponse;
use crate::replica::shard::refusals::round::{
    DraftExtension, DraftPosition, DraftRefusal, RefusalRound, Verdict, VerdictExtension,
};
use crate::replica::shard::request::{
    LeaderReply, LeaderRequest, LeaderTerm, NotExecutedReason, RequestExtension, SentAt, ShardOp, ShardSecret,
};
use crate::route::refusals::delegated_round::DelegatedRoundCall;
use crate::route::refusals::refuser::{RefusalRoundCall, RoundResponse};
use crate::route::refusals::unverified::UnverifiedCall;
use crate::route::{ForwardCall, ForwardRequest, ForwardResponse, LeaderInfoCall};

const NOW: UnixMillis = UnixMillis(1_795_737_600_000);
const LEADER_TERM: LeaderTerm = LeaderTerm { term: 4, node: 300 };

const SOLD_OUT: Refusal = Refusal::SoldOut { available: 0, may_become_available: true };
const SHARD_SECRET: ShardSecret = ShardSecret(*b"a secret of 16 b");
const LOG_TIME_ESTIMATE: LogTimeEstimate = LogTimeEstimate { term: 7, log_time: NOW };

pub(super) fn samples() -> Vec<FrameSample> {
    let leader_info = Some(LeaderInfoResponse {
        leader_term: LEADER_TERM,
        now: NOW,
        idempotency_hash_secret: SHARD_SECRET,
    });
    vec![
        call::<ForwardCall>(
            "call: forward",
            ForwardRequest {
                requests: forwarded_requests(),
                traces: vec![[7; 24]],
                sender_votes_for_leader: true,
            },
        ),
        FrameSample::response("answer to forwarding", forward_response(leader_info)),
        FrameSample::response("answer to forwarding: leads no more", forward_response(None)),
        FrameSample::response("answer to forwarding: settled", key_fenced_response()),
        call::<RefusalRoundCall>(
            "call: refusal round",
            RefusalRound {
                leader_term: LEADER_TERM,
                applied_index: 90_000,
                sender_votes_for_leader: true,
                round_trip_us: 700,
                drafts: vec![DraftRefusal {
                    product: "shoe".parse().expect("valid id"),
                    refusal: SOLD_OUT,
                    extension: DraftExtension::default(),
                    key_hashes: vec![[7; 16]],
                }],
            },
        ),
        FrameSample::response(
            "answer to a refusal round",
            RoundResponse { leader_info, verdict: Verdict { confirmed: vec![true], ..Verdict::default() } },
        ),
        call::<RefusalRoundCall>(
            "call: refusal round with buyers",
            RefusalRound {
                leader_term: LEADER_TERM,
                applied_index: 90_000,
                sender_votes_for_leader: true,
                round_trip_us: 700,
                drafts: vec![DraftRefusal {
                    product: "shoe".parse().expect("valid id"),
                    refusal: Refusal::NotAdmitted(engine::access::AccessModeKind::Queue),
                    extension: DraftExtension { buyer_hashes: vec![9] },
                    key_hashes: vec![[7; 16]],
                }],
            },
        ),
        FrameSample::response(
            "answer to a refusal round with exceptions",
            RoundResponse {
                leader_info,
                verdict: Verdict {
                    extension: VerdictExtension { exceptions: vec![DraftPosition { draft: 0, attempt: 2 }] },
                    confirmed: vec![true],
                },
            },
        ),
        call::<DelegatedRoundCall>("call: refuse", forwarded_requests()),
        FrameSample::response("answer with refusals", vec![None, Some(SOLD_OUT)]),
        call::<UnverifiedCall>("call: refuse unverified", vec![(reserve_command(), "alice-1".to_owned())]),
        FrameSample::response(
            "answer about unverified attempts",
            vec![
                engine::UnverifiedResult::Refused(SOLD_OUT),
                engine::UnverifiedResult::NotRefused,
                engine::UnverifiedResult::Undecided,
            ],
        ),
        call::<DelegatedRoundCall>(
            "call: refuse a minimal request",
            vec![LeaderRequest {
                is_minimal: engine::OmittedIfDefault(true),
                ..forwarded_requests().remove(0)
            }],
        ),
        call::<DelegatedRoundCall>(
            "call: refuse a minimal request that was read late",
            vec![LeaderRequest {
                is_minimal: engine::OmittedIfDefault(true),
                extension: RequestExtension { read_after_ms: 300 },
                ..forwarded_requests().remove(0)
            }],
        ),
        FrameSample::response(
            "minimal results",
            [
                Grant::Hold { reservation: ReservationId([1; 16]), expires_at: NOW },
                Grant::Order { reservation: ReservationId([1; 16]), order: OrderId([2; 16]) },
            ]
            .map(ShardResponse::Grant),
        ),
        call::<IsLeaderSilentCall>("call: is the leader silent", 300_u64),
        call::<LeaderExitCall>("call: has the leader exited", LEADER_TERM),
        FrameSample::response(
            "answer with a candidacy",
            Some(Candidacy {
                last_entry: Some(LogPosition { leader: LEADER_TERM, index: 90_001 }),
                is_healthy: true,
            }),
        ),
        empty_call::<LeaderInfoCall>("call: standing"),
        FrameSample::response("answer about standing: leads", leader_info),
        FrameSample::response("answer about standing: does not", None::<LeaderInfoResponse>),
        call::<ReplicaReportCall>("call: report", report_request()),
        FrameSample::response("answer with a report", report_response(None)),
        FrameSample::response("answer with a recount", report_response(Some(audit_result()))),
        call::<ReplicaReportPageCall>(
            "call: page of a recount",
            AuditPageRequest { audit_id: 7, offset: 16_384 },
        ),
        FrameSample::response("answer with a page of a recount", audit_result().products),
        call::<StateHashesCall>("call: hashes", vec![90_001_u64, 90_000, 89_984]),
        FrameSample::response("answer with hashes", vec![(90_000_u64, u64::MAX), (89_984, 7)]),
        empty_call::<StoppingCall>("call: stopping"),
        FrameSample::response("answer about health", health_report()),
        empty_call::<FullHealthCall>("call: full health"),
        FrameSample::response(
            "answer about health: links on probation, short of memory",
            HealthReport {
                extension: HealthExtension {
                    links: LinkHealth::OnProbation,
                    is_short_of_memory: true,
                    shared_address: None,
                },
                ..health_report()
            },
        ),
        empty_call::<CheckFilesCall>("call: check files"),
        FrameSample::response(
            "answer about files",
            FileCheck {
                is_complete: true,
                files: vec![DamagedFile { description: "a.log is corrupt".to_owned(), is_repaired: true }],
            },
        ),
        empty_call::<CanLeadCall>("call: room"),
        FrameSample::response("answer about room", true),
        empty_call::<StateMachineVersionCall>("call: rules"),
        FrameSample::response("answer about rules", 300_u16),
        call::<NodeStatusCall>("call: about", StatusRequest { include_hash_secrets: true }),
        FrameSample::response("answer about a node", node_status()),
        call::<ReplacementStepCall>("call: swap", membership_change_request()),
        FrameSample::response("answer to a swap", ReplicaChangeStage::CatchingUp(Some(90_000))),
        FrameSample::response(
            "answer to a swap: waits",
            ReplicaChangeStage::Waiting("node 3 is not connected".into()),
        ),
        call::<ReplacementHistoryCall>(
            "call: turnover",
            ReplacementUpdate { history: replacement_history(), started_pair: Some((300, 4)) },
        ),
        FrameSample::response("answer to a turnover", None::<String>),
        FrameSample::response(
            "answer to a turnover: not now",
            Some("node 5 is taking the place of node 3".to_owned()),
        ),
        empty_call::<MatchIndexCall>("call: acknowledged"),
        FrameSample::response("answer about what was acknowledged", Some((LEADER_TERM, 90_001_u64))),
        empty_call::<NodeTimeCall>("call: estimate"),
        FrameSample::response(
            "answer to an estimate",
            NodeClockReport { estimate: Some(LOG_TIME_ESTIMATE), wall: UnixMillis(NOW.0 + 3) },
        ),
        FrameSample::response("answer to an estimate: unled", NodeClockReport { estimate: None, wall: NOW }),
        empty_call::<AttemptCountsCall>("call: attempt counts"),
        FrameSample::response("answer with attempt counts", attempt_counts()),
        call::<PaymentAnnouncementCall>(
            "call: payment announcement",
            PaymentAnnouncement {
                buyer: "ann".parse().unwrap(),
                client_ip: "2001:db8::".parse().ok(),
                attempt: Some((ReservationId::default(), 2)),
            },
        ),
        call::<HistoryCall>("call: history", leader_changes()),
        FrameSample::response(
            "answer with a history",
            NodeHistory {
                degraded_since: Some(NOW),
                last_heard: [(300, NOW)].into(),
                leader_changes: leader_changes(),
            },
        ),
    ]
}

fn leader_changes() -> Vec<LeaderChange> {
    use DepartureCause::{Balance, Disk, Exited, Links, Membership, Memory, Shutdown, Silent};
    let to = LeaderTerm { term: 5, node: 2 };
    let change =
        |cause| LeaderChange { shard: ShardId(1), from: LEADER_TERM, to, at: NOW, cause: Some(cause) };
    [Silent, Exited, Shutdown, Balance, Disk, Memory, Links, Membership].map(change).into()
}

fn attempt_counts() -> AttemptCounts {
    let counts_by_outcome = [("granted".to_owned(), 300)].into();
    AttemptCounts { started_at: NOW, counts_by_outcome, latency_buckets: vec![0, 300] }
}

fn node_status() -> PeerStatus {
    let addresses = [1, 2, 300, 4].map(|node| (node, format!("node-{node}.example.net:9080")));
    let members = Members {
        log_index: Some(90_001),
        voter_sets: vec![[1, 2, 300].into(), [1, 300, 4].into()],
        addresses: addresses.into(),
    };
    let shards = vec![
        PeerShardStatus { members: Some(members), hash_secret: Some(*b"a secret of 16 b") },
        PeerShardStatus { members: None, hash_secret: None },
    ];
    PeerStatus {
        node: 300,
        http_address: "shop-3.example.net:8080".into(),
        connected_peers: [1, 4].into(),
        replacements: replacement_history(),
        shards,
    }
}

fn replacement_history() -> ReplacementHistory {
    let replacements = ReplacementHistory::from_pair(2, 300).merge(&ReplacementHistory::from_pair(300, 4));
    replacements.merge(&ReplacementHistory::from_retired([2].into()))
}

fn membership_change_request() -> MembershipChangeRequest {
    MembershipChangeRequest {
        outgoing_nodes: [2, 300].into(),
        new_node_id: 4,
        new_node_address: "node-4.example.net:9080".into(),
        connected_to_new: [1, 3].into(),
        new_node_state: Some(NewNodeState { is_voter: false, secret: Some(*b"a secret of 16 b") }),
    }
}

fn reserve_command() -> Command {
    let shard = ShardId(513);
    Command::Reserve(Reserve {
        reservation: ReservationId::new(shard, NOW.0, 5),
        order: OrderId::new(shard, NOW.0, 6),
        product: "shoe.42".parse().unwrap(),
        buyer: "alice".parse().unwrap(),
        quantity: 2,
        metadata: Default::default(),
        reference: Some("cart-7".parse().unwrap()),
        order_immediately: false,
        extras: Default::default(),
    })
}

fn forwarded_requests() -> Vec<LeaderRequest> {
    let scoped_key = ScopedIdempotencyKey {
        principal: "alice".to_owned(),
        route: "POST /v1/products/shoe.42/reservations".to_owned(),
        key: "alice-1".to_owned(),
    };
    let operations = [
        ShardOp::Command(reserve_command(), Some(scoped_key)),
        ShardOp::Command(Command::PauseProduct("shoe.42".parse().unwrap()), None),
        ShardOp::Query(Query::Product("shoe.42".parse().unwrap())),
    ];
    let request = |operation: ShardOp| LeaderRequest {
        op: operation.with_fingerprinted_key(SHARD_SECRET),
        leader_term: LEADER_TERM,
        is_minimal: Default::default(),
        extension: Default::default(),
        sent_at: SentAt(NOW),
        not_after: UnixMillis(NOW.0 + 5_000),
    };
    operations.map(request).into()
}

fn report_request() -> ReportRequest {
    ReportRequest { include_audit: true, product: Some("shoe.42".parse().unwrap()) }
}

fn report_response(audit: Option<AuditResult>) -> ReportResponse {
    let continuation = audit.is_some().then_some(AuditContinuation { audit_id: 7, total_products: 17_000 });
    let report = ReplicaReport {
        node: 300,
        pid: 4_711,
        leader: Some(1),
        term: 4,
        last_log_index: 90_002,
        applied_index: 90_001,
        snapshot_index: 90_000,
        audit,
    };
    ReportResponse { report, continuation }
}

fn audit_result() -> AuditResult {
    let stock = Stock { total: 100, available: 97, held: 2, sold: 1, version: 5, ..Default::default() };
    let product = ProductAudit {
        product: "shoe.42".parse().unwrap(),
        lane: Default::default(),
        stock,
        counted_held: 2,
        counted_sold: 1,
        order_count: 1,
        frozen: false,
        is_over_quota: Default::default(),
        payments: payment_stats(),
    };
    AuditResult {
        index: 90_001,
        recent_state_hashes: vec![(90_001, u64::MAX)],
        hash_matches: true,
        products: vec![product],
        payments: payment_audit(),
    }
}

fn payment_stats() -> PaymentStats {
    let totals = PaymentTotals {
        currency: "usd".parse().expect("valid currency"),
        pending: 1,
        captured: 300,
        refunded: 70_000,
        refunding: 2,
    };
    PaymentStats {
        pending_captures: 1,
        captured_orders: 2,
        failed_captures: 3,
        paying_reservations: 4,
        refunds_pending: 5,
        refunds_failed: 6,
        alarms: AlarmCounts {
            unsettled: 7,
            compensating: 8,
            capture_failed: 9,
            refund_returned: 10,
            ..AlarmCounts::default()
        },
        totals: vec![totals],
    }
}

/// Returns an audit with every kind of alarm and mismatch that exists in version 1 of the state machine.
fn payment_audit() -> PaymentAudit {
    let single_alarm_list = |attempt, intent: Option<&str>| CappedList {
        count: 300,
        items: vec![OpenAlarm {
            reservation: ReservationId::new(ShardId(513), NOW.0, 5),
            attempt,
            product: "shoe.42".parse().unwrap(),
            intent: intent.map(|intent| intent.parse().unwrap()),
        }],
    };
    let alarms = OpenAlarms {
        disputed: Default::default(),
        extension: Default::default(),
        unsettled: single_alarm_list(1, Some("pi_1")),
        compensating: single_alarm_list(2, Some("pi_2")),
        capture_failed: single_alarm_list(3, None),
        refund_returned: single_alarm_list(1, Some("pi_3")),
    };
    let kinds = [
        MismatchKind::MissingOrder,
        MismatchKind::CaptureStatus,
        MismatchKind::CancelledButCaptured,
        MismatchKind::ActiveButCaptureFailed,
        MismatchKind::OverRefunded,
        MismatchKind::RefundedBeforeCapture,
        MismatchKind::RefundSum,
    ];
    let mismatches = (0..).zip(kinds).map(|(number, kind)| PaymentMismatch {
        reservation: ReservationId::new(ShardId(513), NOW.0, number),
        order: (number > 0).then(|| OrderId::new(ShardId(513), NOW.0, number)),
        kind,
    });
    PaymentAudit { alarms, mismatches: CappedList { count: 7, items: mismatches.collect() } }
}

/// Returns a response with a `KeyFenced` reply. It is separate from [`forward_response`], whose bytes are
/// already in the golden file and must not change.
fn key_fenced_response() -> ForwardResponse {
    ForwardResponse {
        leader_info: None,
        replies: vec![LeaderReply::NotExecuted(NotExecutedReason::KeyFenced)],
    }
}

/// Returns a response that contains every kind of reply except `KeyFenced`.
fn forward_response(leader_info: Option<LeaderInfoResponse>) -> ForwardResponse {
    let replies = vec![
        LeaderReply::Done { response: ShardResponse::Empty, replayed: false },
        LeaderReply::Done { response: ShardResponse::Empty, replayed: true },
        LeaderReply::Refused(Refusal::SoldOut { available: 0, may_become_available: true }),
        LeaderReply::NotExecuted(NotExecutedReason::NotLeader),
        LeaderReply::NotExecuted(NotExecutedReason::Expired),
        LeaderReply::NotExecuted(NotExecutedReason::Overloaded),
        LeaderReply::Unknown,
    ];
    ForwardResponse { leader_info, replies }
}

fn health_report() -> HealthReport {
    let millis = std::time::Duration::from_millis;
    let disk = DiskHealth {
        problem: Some(DiskProblem::SlowLog),
        usual_delay: millis(400),
        worst_delay: millis(1_500),
        log_wait: millis(250),
        is_settled: false,
    };
    HealthReport {
        disk,
        is_stopping: true,
        round_trips: [(2, millis(80))].into(),
        linked_nodes: Some([1, 2].into()),
        extension: Default::default(),
    }
}
