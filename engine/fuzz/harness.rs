//! Entry points shared by the fuzz targets and `tests/engine/fuzz.rs`. No input may cause a panic.

#![allow(dead_code, reason = "each target uses only some entry points")]

use engine::archive::{ArchiveTotals, ArchivedOrder};
use engine::command::{InitShard, UpgradeStateMachine};
use engine::{
    Batch, Command, EventBlock, INITIAL_STATE_MACHINE_VERSION, MAX_STATE_MACHINE_VERSION, Proposal, Shard,
    ShardId, SnapshotLoader, UnixMillis, codec,
};

/// The id of every shard that the entry points create or load.
pub(crate) const SHARD: ShardId = ShardId(3);

/// Decodes a command and checks that it round-trips.
pub(crate) fn decode_command(bytes: &[u8]) -> Option<Command> {
    let command = codec::decode::<Command>(bytes).ok()?;
    assert_eq!(codec::decode(&codec::encode(&command)).as_ref(), Ok(&command));
    Some(command)
}

/// Decodes a batch and checks that it round-trips.
pub(crate) fn decode_batch(bytes: &[u8]) -> Option<Batch> {
    let batch = codec::decode::<Batch>(bytes).ok()?;
    assert_eq!(codec::decode(&codec::encode(&batch)).as_ref(), Ok(&batch));
    Some(batch)
}

/// Decodes an event block. The block's methods must not panic, even if it is malformed.
pub(crate) fn decode_event_block(bytes: &[u8]) -> Option<EventBlock> {
    let block = codec::decode::<EventBlock>(bytes).ok()?;
    let (first, last) = (block.first_sequence, block.last_sequence());
    let (count, full_slice) = (block.events_after(0).count(), block.slice(&(0..=u64::MAX)));
    let (count_after_first, last_event_slice) =
        (block.events_after(first).count(), block.slice(&(last..=u64::MAX)));
    if block.is_well_formed() {
        assert_eq!((count, count_after_first), (block.event_count as usize, block.event_count as usize - 1));
        assert_eq!(full_slice.as_ref(), Some(&block));
        assert!(last_event_slice.is_some_and(|tail| tail.is_well_formed() && tail.event_count == 1));
    }
    Some(block)
}

/// Decodes an archived order. Checks that its accessors agree with each other and that it round-trips.
pub(crate) fn decode_archived_order(bytes: &[u8]) -> Option<ArchivedOrder> {
    let order = codec::decode::<ArchivedOrder>(bytes).ok()?;
    assert_eq!(ArchiveTotals::from_orders([&order]).order_count(Some(order.view().status)), 1);
    assert_eq!(order.refund_views().len(), order.refund_ids().count());
    assert_eq!(codec::decode(&codec::encode(&order)).as_ref(), Ok(&order));
    Some(order)
}

/// Applies an arbitrary batch to a new shard and checks the resulting state.
pub(crate) fn apply_to_new_shard(batch: &Batch) {
    let mut shard = Shard::new(SHARD);
    let init = Proposal::new(Command::InitShard(InitShard { secret: [5; 16] }));
    let upgrade = Proposal::new(Command::UpgradeStateMachine(UpgradeStateMachine {
        version: MAX_STATE_MACHINE_VERSION,
    }));
    let setup = Batch {
        now: UnixMillis(1),
        state_machine_version: INITIAL_STATE_MACHINE_VERSION,
        proposals: vec![init, upgrade],
    };
    let (mut outcomes, mut events) = (Vec::new(), Vec::new());
    shard.apply(&setup, &mut outcomes, &mut events);
    shard.apply(batch, &mut outcomes, &mut events);
    assert_eq!(outcomes.len(), 2 + batch.proposals.len());
    check_state_hash(&shard);
}

/// Loads a shard from snapshot chunks, each prefixed with a two-byte length.
pub(crate) fn load_snapshot(bytes: &[u8]) -> Option<Shard> {
    let (mut loader, mut rest) = (SnapshotLoader::new(SHARD), bytes);
    while let Some((len, body)) = rest.split_first_chunk::<2>() {
        let len = usize::from(u16::from_le_bytes(*len)).min(body.len());
        let (chunk, next) = body.split_at(len);
        // The loader must not panic even if the caller ignores an error and keeps feeding it.
        let _ = loader.feed(chunk);
        rest = next;
    }
    loader.finish().ok()
}

/// Checks that the incremental state hash is correct and survives a snapshot round trip.
pub(crate) fn check_state_hash(shard: &Shard) {
    assert_eq!(shard.state_hash(), shard.recompute_state_hash());
    let mut loader = SnapshotLoader::new(SHARD);
    shard.snapshot().chunks().for_each(|chunk| loader.feed(&chunk).expect("a fresh snapshot should load"));
    assert_eq!(loader.finish().expect("a fresh snapshot should load").state_hash(), shard.state_hash());
}

/// Encodes chunks in the format that [`load_snapshot`] reads.
pub(crate) fn encode_snapshot_chunks(chunks: &[Vec<u8>]) -> Vec<u8> {
    let frame = |chunk: &Vec<u8>| {
        let len = u16::try_from(chunk.len()).unwrap_or(u16::MAX);
        [&len.to_le_bytes()[..], chunk].concat()
    };
    chunks.iter().flat_map(frame).collect()
}
