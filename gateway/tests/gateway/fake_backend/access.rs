//! The fake backend's support for waiting queues and draws. Tests can make reads from the local replica lag
//! or fail. This module also fakes the randomness beacon, a public service that publishes a signature in each
//! numbered round. One such signature seeds each draw.

use bytes::Bytes;
use engine::access::{AccessCommand, AccessTask, BeaconRound, DrawPhase, DrawView};
use engine::{Command, Proposal, Query, Refusal, ShardId, ShardResponse, UnixMillis};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use gateway::backend_api::{AccessBackend, BeaconError};

use super::{FakeBackend, SHARD_COUNT};

pub(crate) const BEACON_CHAIN_HASH: [u8; 32] = [0xbe; 32];
pub(crate) const DRAW_COMMITMENT: [u8; 32] = [0xc0; 32];

/// Returns the only signature of `round` that the backend accepts.
pub(crate) fn beacon_signature(round: u64) -> [u8; 48] {
    std::array::from_fn(|index| round.to_be_bytes()[index % 8])
}

/// The behaviour of this node's replica.
#[derive(Clone, Copy, Default)]
pub(crate) enum ReplicaState {
    #[default]
    Current,
    /// The replica has applied nothing yet, so every query returns `NotFound`.
    Behind,
    Unavailable,
}

#[derive(Default)]
pub(super) struct AccessState {
    replica_state: ReplicaState,
    local_query_count: usize,
    pub(super) leader_query_count: usize,
    is_default_beacon: bool,
    draw_proof: Option<Bytes>,
}

impl AccessBackend for FakeBackend {
    fn local_query(
        &self,
        shard: ShardId,
        query: Query,
    ) -> BoxFuture<'_, Option<Result<ShardResponse, Refusal>>> {
        Box::pin(async move {
            // Yield so that concurrent requests overlap, as they do while a real shard answers.
            tokio::task::yield_now().await;
            let mut state = self.state();
            state.access.local_query_count += 1;
            match state.access.replica_state {
                ReplicaState::Current => Some(state.shards[usize::from(shard.0)].query(&query)),
                ReplicaState::Behind => Some(Err(Refusal::NotFound)),
                ReplicaState::Unavailable => None,
            }
        })
    }

    /// Round `n` is due `n` seconds after the Unix epoch.
    fn next_beacon_round(&self, time: UnixMillis) -> BeaconRound {
        let round = time.0.div_ceil(1_000);
        BeaconRound { chain_hash: BEACON_CHAIN_HASH, round, due_at: UnixMillis(round * 1_000) }
    }

    fn uses_default_beacon(&self) -> bool {
        self.state().access.is_default_beacon
    }

    fn verify_beacon_signature(
        &self,
        round: BeaconRound,
        signature: [u8; 48],
    ) -> BoxFuture<'_, Result<(), BeaconError>> {
        let result = match (round.chain_hash == BEACON_CHAIN_HASH, signature == beacon_signature(round.round))
        {
            (false, _) => Err(BeaconError::BeaconMismatch),
            (true, false) => Err(BeaconError::WrongSignature),
            (true, true) => Ok(()),
        };
        ready(result).boxed()
    }

    fn draw_proof(&self, _: ShardId, draw: DrawView) -> BoxFuture<'_, Option<Bytes>> {
        let state = &self.state().access;
        let is_done = draw.progress.phase == DrawPhase::Done;
        let summary = || format!(r#"{{"entries":{},"done":{is_done}}}"#, draw.entry_count).into();
        let is_current = matches!(state.replica_state, ReplicaState::Current);
        ready(is_current.then(|| state.draw_proof.clone().unwrap_or_else(summary))).boxed()
    }
}

impl FakeBackend {
    pub(crate) fn set_replica_state(&self, replica_state: ReplicaState) {
        self.state().access.replica_state = replica_state;
    }

    /// Makes the backend claim to use the default randomness beacon, drand's quicknet network.
    pub(crate) fn use_default_beacon(&self) {
        self.state().access.is_default_beacon = true;
    }

    /// Sets the proof that is returned for every draw.
    pub(crate) fn set_draw_proof(&self, proof: Bytes) {
        self.state().access.draw_proof = Some(proof);
    }

    /// Returns two query counts: one for this node's replica and one for the leader.
    pub(crate) fn local_and_leader_query_counts(&self) -> (usize, usize) {
        let state = &self.state().access;
        (state.local_query_count, state.leader_query_count)
    }

    /// Advances each queue and draw by one step, as the shard's leader would. A queue that has opened is
    /// shuffled. A closed draw records the hash of its entries. A draw that has its beacon signature picks
    /// the winners; in this fake, the earliest entries win.
    pub(crate) fn run_queue_and_draw_tasks(&self) {
        self.run_tasks(false);
    }

    /// Like [`FakeBackend::run_queue_and_draw_tasks`], but also supplies the beacon's signature, and repeats
    /// until all closed draws are done.
    pub(crate) fn finish_draws(&self) {
        (0..3).for_each(|_| self.run_tasks(true));
    }

    fn run_tasks(&self, supplies_beacon_signature: bool) {
        for shard in 0..SHARD_COUNT {
            let commands: Vec<AccessCommand> = {
                let engine = &self.state().shards[usize::from(shard)];
                let tasks = engine.access_tasks().into_iter();
                tasks.filter_map(|task| next_command(engine, task, supplies_beacon_signature)).collect()
            };
            let proposals =
                commands.into_iter().map(|command| Proposal::new(Command::Access(Box::new(command))));
            self.apply(ShardId(shard), proposals.collect());
        }
    }
}

fn next_command(
    shard: &engine::Shard,
    task: AccessTask,
    supplies_beacon_signature: bool,
) -> Option<AccessCommand> {
    let view = match task {
        AccessTask::Shuffle { queue, .. } => {
            return Some(AccessCommand::Shuffle { queue, seed: [5; 16] });
        }
        AccessTask::Draw(view) => view,
    };
    let draw = view.id;
    match view.progress.phase {
        DrawPhase::Closed => Some(AccessCommand::CommitDraw { draw, commitment: DRAW_COMMITMENT }),
        DrawPhase::Committed if supplies_beacon_signature => Some(AccessCommand::RevealDraw {
            draw,
            signature: beacon_signature(view.settings.beacon_round.round),
        }),
        DrawPhase::Allocating => {
            let contents = shard.draw_snapshot(&view.group)?.into_contents();
            let mut entries: Vec<u32> = contents.entries.iter().map(|entry| entry.number).collect();
            entries.sort_unstable();
            Some(AccessCommand::AllocateDraw { draw, start: 0, entries })
        }
        _ => None,
    }
}
