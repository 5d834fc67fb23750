//! Collects each replica's audit, a recount of its stock, orders and payments. If a product's stock is split
//! into lanes, also checks that the lanes' units add up to the product's total.

use std::collections::BTreeSet;
use std::time::Duration;

use api_model::AuditReport;
use engine::lane::LaneView;
use engine::lanes::{InconsistentLanesError, check_lane_consistency, lane_shard};
use engine::{CommandResult, ProductId, Query, Refusal, ShardId, ShardResponse};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use node::replica::shard::request::ShardOp;
use node::{Node, ReplicaReport};
use tokio::time::{Instant, sleep};

use super::{ShardReports, build_report, highest_common_hash_index, lanes};

/// Maximum polls while waiting until the replicas have applied the same log index.
const POLLS_MAX: u32 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of times that one audit recounts a shard's state.
const RECOUNTS_MAX: u32 = 3;
/// Time allowed for rereading lanes whose audits disagree because a stock transfer ran between the audits.
const LANE_REREAD_TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENT_LANE_CHECKS_MAX: usize = 16;
/// Reading whole journals can take minutes. The nodes remember what they have read, so the next audit gets further.
const JOURNAL_COMPARISON_TIME: Duration = Duration::from_secs(2);

/// Audits one product, or all products and the nodes' files.
pub(crate) async fn run(node: &Node, product: Option<&ProductId>) -> AuditReport {
    if product.is_some() {
        return audit_state(node, product).await;
    }

    let (mut report, findings, (violations, mut unfinished_nodes)) =
        tokio::join!(audit_state(node, None), node.file_repair.check_all_nodes(), compare_journals(node));
    report.ok &= violations.is_empty();
    report.violations.extend(violations);

    for (id, check) in findings {
        if !check.is_complete {
            unfinished_nodes.insert(id);
        }
        for file in check.files {
            let finding = format!("node {id}: {}", file.description);
            if file.is_repaired {
                report.repaired_files.push(finding);
            } else {
                report.ok = false;
                report
                    .violations
                    .push(format!("{finding}; the node is replacing the file, so do not restart it yet"));
            }
        }
    }

    unfinished_nodes.retain(|id| report.reached.contains(id));
    report.files_not_checked.extend(unfinished_nodes);
    report
}

/// Returns the violations, and the nodes whose events were not all compared.
async fn compare_journals(node: &Node) -> (Vec<String>, BTreeSet<u64>) {
    let deadline = Instant::now() + JOURNAL_COMPARISON_TIME;
    let comparisons = (0..node.config.shard_count)
        .map(|shard| node.cluster_view.compare_journals(ShardId(shard), deadline));

    let mut violations = Vec::new();
    let mut unfinished_nodes = BTreeSet::new();
    for comparison in join_all(comparisons).await {
        violations.extend(comparison.violation);
        unfinished_nodes.extend(comparison.unfinished_nodes);
    }
    (violations, unfinished_nodes)
}

async fn audit_state(node: &Node, product: Option<&ProductId>) -> AuditReport {
    let shard_count = node.config.shard_count;
    let shard_reports = match product {
        None => audit_shards(node, (0..shard_count).map(ShardId).collect(), None).await,
        // Audit the first lane to learn the number of lanes. This node's product cache may not know that
        // number yet.
        Some(product) => {
            let mut shard_reports = vec![audit_shard(node, product.shard(shard_count), Some(product)).await];
            let lane_count = lanes::group_by_product(&shard_reports)
                .get(product)
                .map_or(1, |lanes| lanes::lane_count(lanes));
            let other_lane_shards =
                (1..lane_count).map(|lane| lane_shard(product, lane, shard_count)).collect();
            shard_reports.extend(audit_shards(node, other_lane_shards, Some(product)).await);
            shard_reports
        }
    };
    let mut report = build_report(&shard_reports);

    let deadline = Instant::now() + LANE_REREAD_TIMEOUT;
    let mut checks = Vec::new();
    for (product, audited_lanes) in lanes::group_by_product(&shard_reports) {
        let views = audited_lanes.iter().map(|lane| lane.view.clone()).collect();
        checks.push(check_lane_totals(node, product, lanes::lane_count(&audited_lanes), views, deadline));
    }
    let violations: Vec<_> = stream::iter(checks).buffered(CONCURRENT_LANE_CHECKS_MAX).collect().await;
    report.violations.extend(violations.into_iter().flatten());

    let archive_audits: Vec<_> = shard_reports
        .iter()
        .map(|audited| node.archive.audit_archive(&node.cluster_view, audited.shard, product))
        .collect();
    report.violations.extend(join_all(archive_audits).await.concat());

    report.ok &= report.violations.is_empty();
    report
}

async fn audit_shards(
    node: &Node,
    shards: BTreeSet<ShardId>,
    product: Option<&ProductId>,
) -> Vec<ShardReports> {
    join_all(shards.into_iter().map(|shard| audit_shard(node, shard, product))).await
}

/// Collects the voters' audit reports. Each report has hashes of the replica's state, which can be compared
/// only at the same log index. The audit therefore runs up to `RECOUNTS_MAX` times, until the reports share
/// an index. An audit is slow, so this first polls the replicas' status until they have caught up.
async fn audit_shard(node: &Node, shard: ShardId, product: Option<&ProductId>) -> ShardReports {
    for _ in 1..POLLS_MAX {
        // These reports have no hashes.
        let reports = fetch_voter_reports(node, shard, false, None).await.reports;
        if reports.windows(2).all(|pair| pair[0].applied_index == pair[1].applied_index) {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    let mut shard_reports = fetch_voter_reports(node, shard, true, product).await;
    for _ in 1..RECOUNTS_MAX {
        if can_compare_hashes(&shard_reports.reports) {
            break;
        }
        sleep(POLL_INTERVAL).await;
        shard_reports = fetch_voter_reports(node, shard, true, product).await;
    }
    shard_reports
}

/// Fetches the reports of the shard's voters. Learners are left out, because they are too far behind to
/// compare while they copy the shard.
async fn fetch_voter_reports(
    node: &Node,
    shard: ShardId,
    include_audit: bool,
    product: Option<&ProductId>,
) -> ShardReports {
    let voters = node.replicas.members(shard).all_voters();
    let mut reports = node.cluster_view.replica_reports(shard, include_audit, product.cloned()).await;
    reports.retain(|report| voters.contains(&report.node));
    ShardReports { shard, voters, reports }
}

fn can_compare_hashes(reports: &[ReplicaReport]) -> bool {
    reports.len() < 2 || highest_common_hash_index(reports).is_some()
}

/// Returns a violation if the lanes have gained or lost units.
///
/// It is always a violation if the lanes' units do not add up to the product's total stock.
///
/// Lanes that were read at different instants can disagree about a stock transfer or a product edit. A
/// disagreement is a violation only if two consecutive rounds of reads return the same state. Equal rounds
/// prove that all lanes were in that state at one instant between the rounds.
async fn check_lane_totals(
    node: &Node,
    product: &ProductId,
    lane_count: u16,
    mut views: Vec<LaneView>,
    deadline: Instant,
) -> Option<String> {
    let mut previous: Option<Vec<LaneView>> = None;
    let mut is_linearizable = false;
    loop {
        let error = check_lane_consistency(&views).err()?;
        if matches!(error, InconsistentLanesError::TotalMismatch { .. })
            || previous.is_some_and(|previous| is_unchanged(&previous, &views))
        {
            return Some(format!("product {product}: {error}"));
        }
        if Instant::now() >= deadline {
            return None;
        }
        // The first `views` come from the audits, whose replicas may lag, so they do not count as a round.
        previous = is_linearizable.then_some(views);
        views = read_lanes(node, product, lane_count, deadline).await?;
        is_linearizable = true;
    }
}

fn is_unchanged(before: &[LaneView], after: &[LaneView]) -> bool {
    let is_same = |(a, b): (&LaneView, &LaneView)| {
        (a.sync_version, &a.transfer_states) == (b.sync_version, &b.transfer_states)
    };
    before.len() == after.len() && before.iter().zip(after).all(is_same)
}

/// Reads the lanes that exist. Returns `None` if a shard does not respond.
async fn read_lanes(
    node: &Node,
    product: &ProductId,
    lane_count: u16,
    deadline: Instant,
) -> Option<Vec<LaneView>> {
    let read = |lane| {
        let shard = lane_shard(product, lane, node.config.shard_count);
        node.router.request(shard, ShardOp::Query(Query::Lane(product.clone())), deadline)
    };
    let mut views = Vec::new();
    for result in join_all((0..lane_count).map(read)).await {
        match result.ok()? {
            CommandResult::Done { response: ShardResponse::Lane(view), .. } => views.push(*view),
            CommandResult::Refused(Refusal::NotFound) => {}
            CommandResult::Done { .. } | CommandResult::Refused(_) => return None,
        }
    }
    Some(views)
}
