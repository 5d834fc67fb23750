//! In-memory state machine and snapshots.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use openraft::{EntryPayload, OptionalSend, alias};
use raft::peer::{SnapshotSink, SnapshotSource};
use raft::types::{LogId, RaftTypes, SnapshotMeta, StoredMembership};

/// Records every applied payload.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemoryStateMachine {
    state: Arc<Mutex<AppliedState>>,
}

#[derive(Debug, Default)]
struct AppliedState {
    last_applied: Option<LogId>,
    membership: StoredMembership,
    payloads: Vec<Bytes>,
    snapshot: Option<StoredSnapshot>,
    /// Number of snapshots installed from a leader.
    snapshots_installed: usize,
}

type StoredSnapshot = alias::SnapshotOf<RaftTypes, MemorySnapshot>;

/// A snapshot: all payloads, each prefixed with its length.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemorySnapshot(pub Bytes);

impl MemoryStateMachine {
    fn state(&self) -> MutexGuard<'_, AppliedState> {
        self.state.lock().unwrap()
    }

    pub(crate) fn payloads(&self) -> Vec<Bytes> {
        self.state().payloads.clone()
    }

    pub(crate) fn snapshots_installed(&self) -> usize {
        self.state().snapshots_installed
    }
}

impl RaftStateMachine<RaftTypes> for MemoryStateMachine {
    type SnapshotData = MemorySnapshot;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let state = self.state();
        Ok((state.last_applied, state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<RaftTypes>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut state = self.state();
            state.last_applied = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(payload) => state.payloads.push(payload.bytes),
                EntryPayload::Membership(membership) => {
                    state.membership = StoredMembership::new(Some(entry.log_id), membership);
                }
            }
            drop(state);
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: MemorySnapshot) -> io::Result<()> {
        let mut state = self.state();
        state.last_applied = meta.last_log_id;
        state.membership = meta.last_membership.clone();
        state.payloads = decode_payloads(&snapshot.0);
        state.snapshot = Some(Snapshot { meta: meta.clone(), snapshot });
        state.snapshots_installed += 1;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<StoredSnapshot>> {
        Ok(self.state().snapshot.clone())
    }
}

impl RaftSnapshotBuilder<RaftTypes> for MemoryStateMachine {
    type SnapshotData = MemorySnapshot;

    async fn build_snapshot(&mut self) -> io::Result<StoredSnapshot> {
        let mut state = self.state();
        let meta =
            SnapshotMeta { last_log_id: state.last_applied, last_membership: state.membership.clone() };
        let snapshot = Snapshot { meta, snapshot: MemorySnapshot(encode_payloads(&state.payloads)) };
        state.snapshot = Some(snapshot.clone());
        Ok(snapshot)
    }
}

fn encode_payloads(payloads: &[Bytes]) -> Bytes {
    let mut bytes = BytesMut::new();
    for payload in payloads {
        bytes.put_u32(payload.len().try_into().unwrap());
        bytes.extend_from_slice(payload);
    }
    bytes.freeze()
}

fn decode_payloads(mut bytes: &[u8]) -> Vec<Bytes> {
    let mut payloads = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk::<4>() {
        let (payload, rest) = rest.split_at(u32::from_be_bytes(*length) as usize);
        payloads.push(Bytes::copy_from_slice(payload));
        bytes = rest;
    }
    payloads
}

impl SnapshotSource for MemorySnapshot {
    async fn read_at(&self, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        let start = usize::try_from(offset).unwrap().min(self.0.len());
        let end = self.0.len().min(start + bytes_max);
        Ok(self.0.slice(start..end))
    }
}

/// A snapshot that is being received. Tests detect that this sink was dropped by watching the reference count
/// of `_alive`.
#[derive(Debug)]
pub(crate) struct MemorySnapshotSink {
    bytes: BytesMut,
    _alive: Arc<()>,
}

impl MemorySnapshotSink {
    pub(crate) fn new(alive: Arc<()>) -> Self {
        Self { bytes: BytesMut::new(), _alive: alive }
    }
}

impl SnapshotSink for MemorySnapshotSink {
    type Snapshot = MemorySnapshot;

    async fn write(mut self, bytes: Bytes) -> io::Result<Self> {
        self.bytes.extend_from_slice(&bytes);
        Ok(self)
    }

    async fn finish(self) -> io::Result<MemorySnapshot> {
        Ok(MemorySnapshot(self.bytes.freeze()))
    }
}
