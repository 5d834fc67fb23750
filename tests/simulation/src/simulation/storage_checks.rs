//! Checks two kinds of files on each replica at the end of a simulation: the journal, which stores events,
//! and the archive, which stores the orders of finished sales.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::{BuyerId, Shard, ShardId};
use node::Node;
use node::storage::event_journal::JournalReadError;
use node::storage::order_archive::{ArchiveUnavailable, parse_file_name};
use tokio::time::sleep;

use super::final_checks::run_until;
use super::simulation::Simulation;
use crate::invariant_checks::InvariantChecker;

/// Time allowed for each replica to fetch the events and archive files that it lacks, and for the leader to
/// rewrite archive files that contain outdated orders.
const REPAIR_TIMEOUT_MS: u64 = 20_000;
/// Interval between checks of the files on the nodes' disks.
const DISK_CHECK_INTERVAL_MS: u64 = 50;
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

type SharedChecker = Rc<RefCell<InvariantChecker>>;

pub(super) fn run(sim: &mut Simulation) {
    check_on_every_node(sim, "journal (I13): a node did not return its events", check_journal);
    if sim.checker.borrow().reference_shards().all(|(_, reference)| reference.order_history().is_none()) {
        return;
    }
    run_until(sim, REPAIR_TIMEOUT_MS, "archive (I14): the disks did not match the manifests", |sim| {
        sim.clock.now_ms().is_multiple_of(DISK_CHECK_INTERVAL_MS) && do_disks_match_manifests(sim)
    });
    let erased_buyers = Rc::new(sim.op_history.erased_buyers());
    check_on_every_node(sim, "archive (I14): a replica did not pass its audit", |node, shard, checker| {
        check_archive(node, shard, checker, Rc::clone(&erased_buyers))
    });
}

/// Runs `check` for each shard on each node, and reports the violation that it returns.
fn check_on_every_node<F: Future<Output = Result<(), String>> + 'static>(
    sim: &mut Simulation,
    timeout_message: &str,
    check: impl Fn(Arc<Node>, ShardId, SharedChecker) -> F,
) {
    if !sim.is_passing() {
        return;
    }
    let pending_count = Rc::new(Cell::new(0_usize));
    for slot in &sim.slots {
        for shard in (0..sim.plan.shard_count).map(ShardId) {
            let (node_id, pending_count, checker) =
                (slot.machine.node_id, Rc::clone(&pending_count), Rc::clone(&sim.checker));
            pending_count.set(pending_count.get() + 1);
            let Some(process) = slot.machine.process() else { continue };
            process.spawn_job(|node| {
                let result = check(node, shard, Rc::clone(&checker));
                async move {
                    let violation =
                        result.await.err().map(|text| format!("node {node_id} {text} (shard {shard})"));
                    checker.borrow_mut().report_violations(violation);
                    pending_count.set(pending_count.get() - 1);
                }
            });
        }
    }
    run_until(sim, REPAIR_TIMEOUT_MS, timeout_message, |_| pending_count.get() == 0);
}

/// Compares every event that a replica must retain with the checker's reference copy of the shard. A node
/// without a replica of the shard reads the events from another node.
async fn check_journal(node: Arc<Node>, shard: ShardId, checker: SharedChecker) -> Result<(), String> {
    let last_sequence = checker.borrow().reference_shard(shard).state().event_sequence();
    let mut cursor = checker.borrow().retention_cursor(shard);
    while cursor < last_sequence {
        let applied_index =
            checker.borrow().last_applied(node.config.node, shard).map_or(0, |applied| applied.index);
        match node.events.read_events(shard, cursor, 10_000).await {
            Ok(events) if !events.is_empty() => {
                for event in events {
                    cursor += 1;
                    let checked =
                        checker.borrow().reference_shard(shard).check_event(cursor, &event, applied_index);
                    checked.map_err(|reason| format!("journal (I13): {reason}"))?;
                }
            }
            Err(JournalReadError::Missed { resume_after })
                if resume_after > checker.borrow().retention_cursor(shard) =>
            {
                return Err(format!("journal (I13): events {} to {resume_after} are lost", cursor + 1));
            }
            Err(JournalReadError::Missed { resume_after }) => cursor = resume_after,
            Ok(_) | Err(JournalReadError::Unavailable) => sleep(RETRY_INTERVAL).await,
        }
    }
    Ok(())
}

/// Returns whether every voter's disk has exactly the files in the shard's manifest (its replicated list of
/// archive files). Returns `false` while a file still contains an order that was moved back to memory.
fn do_disks_match_manifests(sim: &Simulation) -> bool {
    let checker = sim.checker.borrow();
    checker.reference_shards().all(|(shard, reference)| {
        let manifest = reference.state().archive_manifest();
        let manifest_file_ids: BTreeSet<_> = manifest.files().map(|file| file.id).collect();
        let directory = format!("/data/archive/{}", shard.0);
        manifest.files().all(|file| file.restored_positions.is_empty())
            && sim
                .slots
                .iter()
                .filter(|slot| checker.membership_check.is_voter(slot.machine.node_id, shard))
                .all(|slot| {
                    let paths = slot.machine.disk.file_paths();
                    let paths = paths
                        .iter()
                        .filter(|path| path.parent().is_some_and(|dir| dir.ends_with(&directory)));
                    let ids = paths.filter_map(|path| parse_file_name(path.file_name()?.to_str()?));
                    // A file is written before a command adds it to the manifest, so ignore the files written
                    // since the manifest last changed.
                    ids.filter(|id| id.version < manifest.generation()).collect::<BTreeSet<_>>()
                        == manifest_file_ids
                })
    })
}

/// Checks that each order appears exactly once across the replica's memory and archive files. Also checks
/// that no file contains a buyer in `erased_buyers`.
async fn check_archive(
    node: Arc<Node>,
    shard: ShardId,
    checker: SharedChecker,
    erased_buyers: Rc<BTreeSet<BuyerId>>,
) -> Result<(), String> {
    if !node.replicas.serves_shard(shard) {
        return Ok(());
    }
    // Retry until the audit passes. Archiving is still running, so a file may be in transfer or may just have
    // been replaced.
    while !node.archive.audit_archive(&node.cluster_view, shard, None).await.is_empty() {
        sleep(RETRY_INTERVAL).await;
    }
    loop {
        match compare_orders(&node, shard, &checker, &erased_buyers).await {
            Ok(violation) => return violation.map_or(Ok(()), Err),
            Err(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}

async fn compare_orders(
    node: &Node,
    shard: ShardId,
    checker: &SharedChecker,
    erased_buyers: &BTreeSet<BuyerId>,
) -> Result<Option<String>, ArchiveUnavailable> {
    let state =
        node.replicas.state_snapshot(shard).await.ok_or_else(|| ArchiveUnavailable("stopped".to_owned()))?;
    let (mut orders, mut refunds): (Vec<_>, Vec<_>) =
        (state.order_views().collect(), state.refund_views().collect());
    let no_erasures = Shard::new(shard).erased_buyers();
    for file in state.archive_manifest().files() {
        for mut order in node.archive.read_archive_file(shard, file, &no_erasures).await? {
            if erased_buyers.contains(order.buyer()) {
                return Ok(Some(format!("erasure (I15): an archive file still has {order:?}")));
            }
            // `erased_buyers` lacks a buyer whose erasure reported failure but still took effect. The files
            // may still contain that buyer, so redact the order before comparing it.
            state.erased_buyers().redact_order(file.id.number, &mut order);
            orders.push(order.view());
            refunds.extend(order.refund_views());
        }
    }
    let checker = checker.borrow();
    let reference = checker.reference_shard(shard);
    if reference.state().event_sequence() != state.event_sequence() {
        return Err(ArchiveUnavailable("the orders have changed meanwhile".to_owned()));
    }
    let difference = reference.order_history().and_then(|history| history.find_difference(orders, refunds));
    Ok(difference.map(|difference| format!("archive (I14): {difference}")))
}
