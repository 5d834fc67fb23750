//! Repeats, after a restore, the erasures and revocations that later backups know of.
//!
//! Nodes may find different later backups, and must all restore the same bytes. So a restore leaves the repeats beside the
//! snapshots, and each shard's first leader proposes them before anything else. A buyer who is still active in the backup
//! cannot be erased then, so every node also watches its repeats until they are done.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::operator::CredentialHash;
use engine::sign_in::SignInCommand;
use engine::{
    BuyerId, Command, CommandResult, ConflictingStatus, ErasedBuyers, Query, Refusal, Shard, ShardId,
    UnixMillis,
};
use futures_util::future::join_all;
use raft::disk::Disk;
use raft::disk::atomic_file::AtomicFile;
use raft::{blocking, data_dir};
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};

use super::restore::{BackupFiles, Error, io_error, read_snapshot};
use crate::base::REPEATS_FILE;
use crate::reads::orders::Orders;
use crate::replica::shard::request::ShardOp;
use crate::storage::event_journal::backup_files;
use crate::storage::order_archive::format;

const MAGIC: [u8; 8] = *b"FLASHREP";
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Default, Encode, Decode)]
pub struct Repeats(BTreeMap<ShardId, Vec<Repeat>>);

#[derive(Clone, Debug, Encode, Decode)]
enum Repeat {
    Revocation(CredentialHash),
    /// A sign-out of all buyers, with the time of the last one in the backup.
    SignOut(UnixMillis),
    /// With the backup's last event. An erasure with a later one was made after the restore.
    Erasure(BuyerId, u64),
}

impl Repeats {
    /// Compares `backup` with the outlines of its shards in later backups. Blocks the thread.
    ///
    /// # Errors
    /// Fails if a file of `backup` cannot be read.
    pub fn find(backup: &BackupFiles, later_outlines: &[Shard]) -> Result<Repeats, Error> {
        let mut repeats = Repeats::default();
        for later in later_outlines {
            let own = backup.outline(later.id())?;
            let tokens =
                &BTreeSet::from_iter(later.revoked_tokens()) - &BTreeSet::from_iter(own.revoked_tokens());
            let mut found = Vec::from_iter(tokens.into_iter().map(Repeat::Revocation));
            found.extend(
                (later.signed_out_at() != own.signed_out_at()).then(|| Repeat::SignOut(own.signed_out_at())),
            );

            let erasures = later.erased_buyers().since(&own.erased_buyers());
            if !erasures.is_empty() {
                let buyers = find_buyers(backup, later.id(), &erasures)?;
                found.extend(buyers.into_iter().map(|buyer| Repeat::Erasure(buyer, own.event_sequence())));
            }
            repeats.0.extend((!found.is_empty()).then_some((later.id(), found)));
        }
        Ok(repeats)
    }

    pub fn buyer_count(&self) -> usize {
        let buyers = self.0.values().flatten().filter_map(|repeat| match repeat {
            Repeat::Erasure(buyer, _) => Some(buyer),
            Repeat::Revocation(_) | Repeat::SignOut(_) => None,
        });
        BTreeSet::from_iter(buyers).len()
    }

    pub fn tokens(&self) -> impl Iterator<Item = CredentialHash> {
        self.0.values().flatten().filter_map(|repeat| match repeat {
            Repeat::Revocation(token) => Some(*token),
            Repeat::SignOut(_) | Repeat::Erasure(..) => None,
        })
    }

    pub(crate) fn commands(&self) -> BTreeMap<ShardId, Vec<Command>> {
        self.0
            .iter()
            .map(|(&shard, repeats)| (shard, repeats.iter().map(Repeat::command).collect()))
            .collect()
    }

    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Repeats, data_dir::Error> {
        Ok(file(dir).read(disk)?.unwrap_or_default())
    }

    pub(super) fn write(&self, disk: &dyn Disk, dir: &Path) -> io::Result<()> {
        if self.0.is_empty() { Ok(()) } else { file(dir).write(disk, self).map_err(io::Error::other) }
    }

    /// Runs until this node's replicas have every repeat, and then deletes the file, because it has the buyers' ids.
    pub(crate) async fn finish(self: Arc<Repeats>, orders: Arc<Orders>, disk: Arc<dyn Disk>) {
        if self.0.is_empty() {
            return;
        }

        join_all(self.0.iter().map(|(&shard, repeats)| finish_shard(shard, repeats.clone(), &orders))).await;
        let path = file(&orders.config.data_dir).path;
        match blocking::run(move || disk.remove(&path)).await {
            Ok(Ok(())) => info!("repeated the erasures and revocations of later backups"),
            _ => warn!(
                "cannot delete `{REPEATS_FILE}` in the data directory, which has the ids of erased buyers"
            ),
        }
    }
}

async fn finish_shard(shard: ShardId, mut pending: Vec<Repeat>, orders: &Orders) {
    while !pending.is_empty() {
        sleep(RETRY_INTERVAL).await;
        if orders.replicas.get(shard).is_none() {
            return;
        }

        for repeat in std::mem::take(&mut pending) {
            let deadline = Instant::now() + STEP_TIMEOUT;
            if timeout_at(deadline, repeat.try_to_finish(shard, orders, deadline)).await != Ok(Some(())) {
                pending.push(repeat);
            }
        }
    }
}

enum Step {
    Done,
    Submit,
    Wait,
    /// The erasure would also remove data that the buyer has given anew, such as the address of an open order.
    Skip,
}

impl Repeat {
    fn command(&self) -> Command {
        match self {
            Repeat::Revocation(token) => Command::Revoke(*token, None),
            Repeat::SignOut(_) => Command::SignIn(Box::new(SignInCommand::RevokeAll)),
            Repeat::Erasure(buyer, _) => Command::ForceEraseBuyer(buyer.clone()),
        }
    }

    /// Returns `None` unless the repeat needs nothing more.
    async fn try_to_finish(&self, shard: ShardId, orders: &Orders, deadline: Instant) -> Option<()> {
        // A replica that lags would not know that another node has erased the buyer, who may have come back since.
        let newest = orders.router.newest_event_sequence(shard, deadline).await.ok()?;
        let repeat = self.clone();
        let next_step =
            move |state: &Shard| (state.event_sequence() >= newest).then(|| repeat.next_step(state));

        match orders.replicas.inspect_shard(shard, next_step).await?? {
            Step::Wait => return None,
            Step::Skip => {
                warn!(%shard, "a buyer who was erased after the backup has reserved again, and is not erased");
                return Some(());
            }
            Step::Submit => {
                let result =
                    orders.router.request(shard, ShardOp::Command(self.command(), None), deadline).await;
                matches!(result, Ok(CommandResult::Done { .. })).then_some(())?;
            }
            Step::Done => {}
        }

        if let Repeat::Erasure(buyer, _) = self {
            orders.restore_erased_orders(shard, buyer, deadline).await.ok()?;
        }
        Some(())
    }

    fn next_step(self, state: &Shard) -> Step {
        let buyer = match self {
            Repeat::Revocation(token) if state.revoked_tokens().any(|it| it == token) => return Step::Done,
            Repeat::SignOut(earlier) if state.signed_out_at() != earlier => return Step::Done,
            Repeat::Revocation(_) | Repeat::SignOut(_) => return Step::Submit,
            Repeat::Erasure(buyer, restored_through) => {
                if state.erased_buyers().erasure_sequence(&buyer) > Some(restored_through) {
                    return Step::Done;
                }
                buyer
            }
        };

        match state.query(&Query::CanErase(buyer.clone())) {
            Ok(_) | Err(Refusal::Conflict(ConflictingStatus::BuyerCountsAgainstLimit)) => {}
            Err(_) => return Step::Wait,
        }
        if state.has_reserved_since_restore(&buyer) { Step::Skip } else { Step::Submit }
    }
}

/// An erasure leaves only a hash, so the ids must come from the backup that still has them.
fn find_buyers(
    backup: &BackupFiles,
    shard: ShardId,
    erasures: &ErasedBuyers,
) -> Result<BTreeSet<BuyerId>, Error> {
    let is_erased = |buyer: &BuyerId| erasures.erasure_sequence(buyer).is_some();
    let (state, _) = read_snapshot(&backup.snapshot_paths[usize::from(shard.0)], shard, false)?;
    let mut buyers = BTreeSet::from_iter(state.known_buyers().into_iter().filter(is_erased));
    drop(state);

    for file in backup.journal_and_archive_files_of(shard) {
        let path = backup.dir.join(file);
        if file.starts_with("archive") {
            let orders = std::fs::read(&path).and_then(|bytes| format::decode_without_manifest(&bytes));
            let orders = orders.map_err(io_error("read", &path))?;
            buyers.extend(orders.iter().flatten().map(|order| order.buyer().clone()).filter(is_erased));
        } else {
            let events = backup_files::read_events(shard, &path).map_err(io_error("read", &path))?;
            buyers.extend(events.into_iter().filter_map(|mut event| erasures.redact_event(&mut event)));
        }
    }
    Ok(buyers)
}

fn file(dir: &Path) -> AtomicFile {
    AtomicFile { magic: MAGIC, path: dir.join(REPEATS_FILE) }
}
