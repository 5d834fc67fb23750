//! Moves the orders of finished sales from memory into archive files. Also rewrites those files to drop
//! restored orders (orders that were moved back into memory), and restores the orders of cancelled sales.
//! Runs on each shard's leader.
//!
//! A file is always stored on a quorum before the leader proposes the command that adds it to the shard's
//! manifest (its replicated list of archive files).

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::archive::{ArchiveFileId, ArchiveOrders, ArchivedOrder};
use engine::view::OrderStatus;
use engine::{Command, CommandResult, UnixMillis};
use futures_util::future::{OptionFuture, join_all, join3};
use raft::blocking;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::cluster::archive_calls;
use crate::jobs::archive::ArchiveContext;
use crate::reads::orders::{CONCURRENT_RESTORES_MAX, restore_order};
use crate::replica::Replica;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::InternalWork;
use crate::replica::shard::message::ShardMessage;
use crate::replica::shard::request::ShardOp;
use crate::storage::order_archive::{ArchiveView, format};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum interval between checks for finished sales. Each check visits every product.
const SALE_CHECK_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// Maximum interval between scans for orders to archive. While finished sales still have orders in memory,
/// the interval doubles up to this limit. Otherwise orders that settle one by one would each get a file.
const ORDER_SCAN_INTERVAL_MAX: Duration = Duration::from_secs(600);
/// Delay between a scan and writing its first file. A command on an archived order runs in two steps: the
/// order is restored to memory, then the command is applied. The delay keeps the archiver from archiving the
/// order again between those steps.
const RESTORED_ORDER_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// Ratio of the pause after writing a file to the time that writing it took. The pause leaves disk and CPU to
/// running sales.
const PAUSE_TO_WRITE_TIME_RATIO: u32 = 2;
/// Maximum attempts to add a file to the manifest. An attempt fails if another command has meanwhile advanced
/// the manifest's generation (its change counter).
const ADD_FILE_ATTEMPTS_MAX: usize = 3;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between the empty batches that bring an idle shard's log time up to date.
const EMPTY_BATCH_INTERVAL: Duration = Duration::from_millis(10);

struct Archiver<'a> {
    context: &'a ArchiveContext,
    /// Locked from reading the manifest's generation until the command that uses it is applied, so that this
    /// node's new files and rewrites do not invalidate each other.
    manifest_update_lock: Mutex<()>,
}

/// Runs the archive and rewrite loops until cancelled. Rewrites run even if archiving is busy or turned off
/// (`archive_after` is `None`), because a rewrite is the last step of erasing a buyer's personal data.
pub(super) async fn run(context: &ArchiveContext, archive_after: Option<Duration>) {
    let archiver = Archiver { context, manifest_update_lock: Mutex::new(()) };
    let archiving = OptionFuture::from(archive_after.map(|after| archiver.run_archive_loop(after)));
    join3(archiving, archiver.run_rewrite_loop(), archiver.run_cancellation_loop()).await;
}

impl Archiver<'_> {
    async fn run_archive_loop(&self, archive_after: Duration) {
        let check_interval = archive_after.clamp(POLL_INTERVAL, SALE_CHECK_INTERVAL_MAX);
        let mut due_times_and_intervals =
            vec![(Instant::now(), check_interval); self.context.replicas.slots().len()];

        loop {
            sleep(POLL_INTERVAL).await;
            for replica in &self.context.replicas.open_replicas() {
                let (due_at, interval) = &mut due_times_and_intervals[usize::from(replica.shard.0)];
                let shard_archive = self.context.archive.shard(replica.shard);
                let failure_tracker = &shard_archive.archiver_outage;
                let Some(now) = log_time_if_leader(replica) else {
                    // This node does not lead, so forget its failures. The leader retries the work.
                    failure_tracker.clear();
                    *due_at = Instant::now();
                    *interval = check_interval;
                    continue;
                };
                if Instant::now() < *due_at {
                    continue;
                }

                let after_ms = u64::try_from(archive_after.as_millis()).unwrap_or(u64::MAX);
                let off_sale_cutoff = UnixMillis(now.0.saturating_sub(after_ms));
                let has_finished_sales = replica
                    .inbox
                    .inspect(move |core| core.engine().has_orders_of_finished_sales(off_sale_cutoff));
                *interval = if has_finished_sales.await == Some(true) {
                    let result = replica
                        .while_open(self.archive_finished_sales(replica, now, off_sale_cutoff))
                        .await
                        .unwrap_or(Ok(()));
                    failure_tracker.record(replica.shard, "writing archive files", &result);
                    (*interval * 2).min(if result.is_ok() {
                        ORDER_SCAN_INTERVAL_MAX
                    } else {
                        SALE_CHECK_INTERVAL_MAX
                    })
                } else {
                    if !shard_archive.needs_rewrite.load(Ordering::Relaxed) {
                        failure_tracker.clear();
                    }
                    check_interval
                };
                *due_at = Instant::now() + *interval;
            }
        }
    }

    /// Writes the settled orders of finished sales to files. Covers the products that an operator archived at
    /// or before `off_sale_cutoff`. Stops early, without an error, if this node no longer leads.
    async fn archive_finished_sales(
        &self,
        replica: &Replica,
        now: UnixMillis,
        off_sale_cutoff: UnixMillis,
    ) -> io::Result<()> {
        advance_log_time_to(replica, now).await;
        let Some(state) = replica.inbox.inspect(|core| core.engine().snapshot()).await else { return Ok(()) };
        let scanned_generation = state.archive_manifest().generation();
        let mut files = blocking::run(move || state.into_archive_files(off_sale_cutoff)).await?;
        sleep(RESTORED_ORDER_GRACE_PERIOD).await;

        let mut order_count = 0;
        while log_time_if_leader(replica).is_some() {
            let started_at = Instant::now();
            let encode_next_file = blocking::run(move || {
                let file = files.next().map(|orders| (format::encode(orders.iter().map(Some)), orders));
                (file, files)
            });
            let (file, remaining) = encode_next_file.await?;
            files = remaining;
            let Some((bytes, orders)) = file else { break };

            if self.add_file(replica, scanned_generation, &bytes, &orders).await? {
                order_count += orders.len();
            }
            sleep((started_at.elapsed() * PAUSE_TO_WRITE_TIME_RATIO).min(POLL_INTERVAL)).await;
        }

        if order_count > 0 {
            info!(shard = %replica.shard, orders = order_count, "moved orders to the archive");
        }
        Ok(())
    }

    /// Stores a new file and adds it to the manifest. Returns whether that succeeded. If not, the next scan
    /// finds the orders again.
    async fn add_file(
        &self,
        replica: &Replica,
        scanned_generation: u64,
        bytes: &[u8],
        orders: &[ArchivedOrder],
    ) -> io::Result<bool> {
        let _publishing = self.manifest_update_lock.lock().await;
        let checksum = format::checksum(bytes);
        let mut tried_generation = None;
        for _ in 0..ADD_FILE_ATTEMPTS_MAX {
            let Some(view) = archive_calls::archive_view(replica).await else { break };
            let generation = view.manifest.generation();
            // Give up if the last attempt failed and the generation is still the same, because then an order
            // must have changed. Also give up if a buyer's personal data was erased since the scan, because
            // `bytes` still contains that data.
            if tried_generation.replace(generation) == Some(generation)
                || has_buyer_erased_since(&view, scanned_generation, orders)
            {
                break;
            }
            let id = ArchiveFileId { number: generation, version: generation, checksum };
            let command = Command::ArchiveOrders(Box::new(ArchiveOrders::new(id, orders)));
            if self.store_and_submit(replica, id, bytes.to_vec(), command).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn run_cancellation_loop(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            for replica in &self.context.replicas.open_replicas() {
                while log_time_if_leader(replica).is_some()
                    && replica.while_open(self.restore_cancelled_orders(replica)).await == Some(Some(()))
                {
                }
            }
        }
    }

    /// Restores the orders of one file that a cancellation must refund. Returns `None` if there is none or it failed.
    /// A damaged file is skipped until maintenance has replaced it.
    async fn restore_cancelled_orders(&self, replica: &Replica) -> Option<()> {
        // A rewrite would make the remaining commands stale.
        let _publishing = self.manifest_update_lock.lock().await;
        let inspection = replica.inbox.inspect(|core| {
            let files = Vec::from_iter(core.engine().archive_files_to_refund().cloned());
            (!files.is_empty()).then(|| (files, ArchiveView::from_shard(core.engine())))
        });
        let (files, view) = inspection.await??;
        let store = &self.context.archive.shard(replica.shard).files;
        let file = files.into_iter().find(|file| store.has_intact_file(file.id))?;
        let commands = self.context.archive.run_blocking(replica.shard, move |shard, _| {
            let content = shard.files.read_orders(&file)?;
            let orders = format::unrestored_orders(&file, &content).filter(|(_, order)| {
                matches!(order.view().status, OrderStatus::Confirmed | OrderStatus::PartiallyRefunded)
            });
            Ok(Vec::from_iter(
                orders.map(|(position, order)| view.restore_command(&file, position, order.clone())),
            ))
        });
        for commands in commands.await.ok()?.chunks(CONCURRENT_RESTORES_MAX) {
            let deadline = Instant::now() + COMMAND_TIMEOUT;
            let restore =
                |order: &_| restore_order(&self.context.router, replica.shard, Clone::clone(order), deadline);
            join_all(commands.iter().map(restore)).await.into_iter().collect::<Result<(), _>>().ok()?;
        }
        // Bounds the rate of retries if the commands were refused.
        sleep(EMPTY_BATCH_INTERVAL).await;
        Some(())
    }

    async fn run_rewrite_loop(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            for replica in &self.context.replicas.open_replicas() {
                let shard_archive = self.context.archive.shard(replica.shard);
                if log_time_if_leader(replica).is_some()
                    && shard_archive.needs_rewrite.load(Ordering::Relaxed)
                {
                    let result = replica.while_open(self.rewrite_files(replica)).await.unwrap_or(Ok(()));
                    shard_archive.archiver_outage.record(replica.shard, "writing archive files", &result);
                }
            }
        }
    }

    /// Tries once to rewrite each file that has restored orders. Skips files that are missing or known to be
    /// damaged, so that they do not block the others. Stops at the first refused rewrite: a refusal means
    /// that restores or erasures are in progress, so the other rewrites would be refused too.
    async fn rewrite_files(&self, replica: &Replica) -> io::Result<()> {
        let Some(view) = archive_calls::archive_view(replica).await else { return Ok(()) };
        let files = &self.context.archive.shard(replica.shard).files;
        for file in view
            .manifest
            .files()
            .filter(|file| !file.restored_positions.is_empty() && files.has_intact_file(file.id))
        {
            if !self.rewrite_file(replica, file.id.number).await? {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether the file is known to be rewritten or gone.
    async fn rewrite_file(&self, replica: &Replica, file_number: u64) -> io::Result<bool> {
        let _publishing = self.manifest_update_lock.lock().await;
        let Some(view) =
            archive_calls::archive_view(replica).await.filter(|_| log_time_if_leader(replica).is_some())
        else {
            return Ok(false);
        };
        let Some(file) = view.manifest.file(file_number).map(Arc::clone) else { return Ok(true) };
        let rewritten = self.context.archive.run_blocking(replica.shard, move |shard, _| {
            let content = shard.files.read_orders(&file)?;
            let positions = (0..file.position_count).zip(&content);
            Ok(format::encode(positions.map(|(position, order)| {
                order.as_ref().filter(|_| !file.restored_positions.contains(&position))
            })))
        });
        let bytes = rewritten.await?;
        let id = ArchiveFileId {
            number: file_number,
            version: view.manifest.generation(),
            checksum: format::checksum(&bytes),
        };
        self.store_and_submit(replica, id, bytes, Command::RewriteArchiveFile(id)).await
    }

    /// Stores a file on a quorum, then submits `command`. Returns whether the command is known to have
    /// applied.
    async fn store_and_submit(
        &self,
        replica: &Replica,
        id: ArchiveFileId,
        bytes: Vec<u8>,
        command: Command,
    ) -> io::Result<bool> {
        archive_calls::store_on_quorum(&self.context.archive, &self.context.peers, replica, id, bytes)
            .await?;
        let op = ShardOp::Command(command, None);
        let result = self.context.router.request(replica.shard, op, Instant::now() + COMMAND_TIMEOUT).await;
        Ok(matches!(result, Ok(CommandResult::Done { .. })))
    }
}

/// Returns the time on the shard's replicated clock, if this node leads the shard.
fn log_time_if_leader(replica: &Replica) -> Option<UnixMillis> {
    Some(replica.leader_info.borrow().as_ref()?.clock.now(ClockReading::now()))
}

/// Proposes empty batches until the shard's replicated clock reaches `now`, for at most [`COMMAND_TIMEOUT`].
/// This makes an idle shard purge its old reservation and idempotency records, which it does only when it
/// applies a batch. An order cannot be archived while such records of it remain.
async fn advance_log_time_to(replica: &Replica, now: UnixMillis) {
    let deadline = Instant::now() + COMMAND_TIMEOUT;
    while Instant::now() < deadline
        && replica.inbox.inspect(move |core| core.engine().now() < now).await == Some(true)
    {
        replica.inbox.push_work(InternalWork::Message(ShardMessage::AdvanceTime));
        sleep(EMPTY_BATCH_INTERVAL).await;
    }
}

/// Returns whether the buyer of one of `orders` was erased after `generation`.
fn has_buyer_erased_since(view: &ArchiveView, generation: u64, orders: &[ArchivedOrder]) -> bool {
    orders.iter().filter(|order| view.erased_buyers.erasure_sequence(order.buyer()).is_some()).any(|order| {
        let mut redacted = order.clone();
        view.erased_buyers.redact_order(generation, &mut redacted);
        redacted != *order
    })
}
