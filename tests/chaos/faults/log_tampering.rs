//! Tampers with the write-ahead log of a stopped node, to simulate memory corruption (valid checksums,
//! different content) or a torn final write.

use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use engine::{Command, ShardId};
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use raft::disk::RealDisk;
use raft::log::{Log, Options};
use raft::types::{Entry, Payload, Types};

use super::damage::files_with_suffix;

/// Adds one unit to the stock in the shard's last `PutProduct` command. The log in `directory` must not be in
/// use.
pub(crate) async fn alter_stock(directory: &Path, shard: u16, segment_bytes: u32) {
    let options = Options { segment_bytes, ..Options::default() };
    let log = Log::open(Arc::new(RealDisk), directory, options).expect("log of a stopped node opens");
    let mut shard = log.shard(ShardId(shard));
    let entries = shard.try_get_log_entries(..).await.expect("entries can be read");
    let altered =
        entries.iter().enumerate().rev().find_map(|(index, entry)| Some((index, with_extra_unit(entry)?)));
    let (index, altered) = altered.expect("log has a PutProduct command");
    let rest: Vec<Entry> = std::iter::once(altered).chain(entries[index + 1..].iter().cloned()).collect();
    shard.truncate_after(Some(entries[index - 1].log_id)).await.expect("truncation succeeds");
    let (sender, synced) = Types::oneshot();
    shard.append(rest, IOFlushed::signal(sender)).await.expect("append succeeds");
    synced.await.expect("log reports the flush").expect("sync succeeds");
    log.close().await;
}

/// Appends a partial frame (the header and a few more bytes) to the log of a killed node.
pub(crate) async fn append_torn_frame(directory: &Path, shard: u16, segment_bytes: u32) {
    const TORN_BYTES: usize = 40;
    // Write a complete frame to a copy of the log, then transfer only its first bytes.
    let copy = directory.with_extension("whole");
    std::fs::create_dir(&copy).expect("directory is created");
    for file in files_with_suffix(directory, "") {
        std::fs::copy(&file, copy.join(file.file_name().expect("a file"))).expect("file is copied");
    }
    let options = Options { segment_bytes, ..Options::default() };
    let log = Log::open(Arc::new(RealDisk), &copy, options).expect("log of a killed node opens");
    let mut shard = log.shard(ShardId(shard));
    let vote = shard.read_vote().await.expect("vote is readable").expect("log has a vote");
    shard.save_vote(&vote).await.expect("vote is saved");
    drop(shard);
    log.close().await;
    let torn = files_with_suffix(directory, ".log").into_iter().find_map(|file| {
        let written = std::fs::read(copy.join(file.file_name()?)).ok()?;
        let before = std::fs::read(&file).expect("file exists");
        let offset = before.iter().zip(&written).position(|(before, written)| before != written)?;
        Some((file, offset, written[offset..offset + TORN_BYTES].to_vec()))
    });
    let (file, offset, bytes) = torn.expect("saving the vote changed a segment");
    let file = std::fs::File::options().write(true).open(file).expect("file exists");
    file.write_all_at(&bytes, offset as u64).expect("file is written");
    std::fs::remove_dir_all(copy).expect("directory is removed");
}

fn with_extra_unit(entry: &Entry) -> Option<Entry> {
    let EntryPayload::Normal(payload) = &entry.payload else { return None };
    let mut numbered = node::entry::decode(&payload.bytes).expect("valid entry");
    let mut commands = numbered.batch.proposals.iter_mut().map(|proposal| &mut proposal.command);
    let put = commands.find_map(|command| match command {
        Command::PutProduct(put) => Some(put),
        _ => None,
    })?;
    put.description.stock += 1;
    let payload = Payload::from(node::entry::encode(numbered.nonce, &numbered.batch));
    Some(Entry { log_id: entry.log_id, payload: EntryPayload::Normal(payload) })
}
