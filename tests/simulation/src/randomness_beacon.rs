//! A simulated randomness beacon and its relay server. The beacon publishes a random signature in numbered
//! rounds, and one round's signature decides a draw. Nodes fetch signatures from the relay. The relay can
//! receive a signature late or never, and can stall or forge responses.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use draw::{LocalRandomnessBeacon, Signature};
use engine::UnixMillis;
use engine::access::BeaconRound;
use futures_util::future::BoxFuture;
use node::base::randomness_beacon::{BeaconRelay, RandomnessBeacon};
use tokio::time::sleep;

use crate::clock::START_UNIX_MS;
use crate::rng::SimRng;
use crate::timeline::RunTimeline;

/// Duration of a stalled response. It exceeds a node's timeout for a relay request.
const STALL_MS: u64 = 5_000;

pub(crate) struct SimRandomnessBeacon {
    pub(crate) signer: LocalRandomnessBeacon,
    /// How long after a round is due the relay receives its signature. `None` means that the relay never
    /// receives it, so an operator must submit the signature.
    pub(crate) relay_delay_ms: Option<u64>,
    state: Mutex<RelayState>,
}

struct RelayState {
    rng: SimRng,
    wall_ms: u64,
    /// The number of responses that may still be stalled or forged. It is limited so that every draw can
    /// finish.
    faults_left: u64,
    /// The number of forged responses that [`SimRandomnessBeacon::advance_time`] has not yet counted in the
    /// run's timeline.
    forged_count: u64,
}

impl SimRandomnessBeacon {
    pub(crate) fn random(rng: SimRng) -> Arc<SimRandomnessBeacon> {
        let relay_delay_ms = *rng.choose(&[Some(0), Some(rng.in_range(500..=4_000)), None]);
        let state = RelayState { faults_left: rng.below(4), rng, wall_ms: START_UNIX_MS, forged_count: 0 };
        let signer = LocalRandomnessBeacon::new([1; 32], START_UNIX_MS / 1_000, 1);
        Arc::new(SimRandomnessBeacon { signer, relay_delay_ms, state: Mutex::new(state) })
    }

    fn lock_state(&self) -> MutexGuard<'_, RelayState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn client_for_node(self: &Arc<SimRandomnessBeacon>) -> RandomnessBeacon {
        RandomnessBeacon { chain: self.signer.chain(), relays: vec![self.clone()] }
    }

    pub(crate) fn round_at_or_after(&self, time: UnixMillis) -> BeaconRound {
        let chain = self.signer.chain();
        let round = chain.round_at_or_after(time.0);
        BeaconRound { chain_hash: chain.hash, round, due_at: UnixMillis(chain.due_at_ms(round)) }
    }

    /// Advances time to `wall_ms`, and counts the new forged responses in `timeline`.
    pub(crate) fn advance_time(&self, wall_ms: u64, timeline: &RunTimeline) {
        let mut state = self.lock_state();
        state.wall_ms = wall_ms;
        if state.forged_count > 0 {
            timeline.increment_by("forged beacons", std::mem::take(&mut state.forged_count));
        }
    }

    /// Returns the response to a request for `round`, and the response's delay in milliseconds.
    fn respond(&self, round: u64) -> (Result<Signature, String>, u64) {
        let mut state = self.lock_state();
        let (due_at, latency_ms) = (self.signer.chain().due_at_ms(round), state.rng.in_range(5..=300));
        if self.relay_delay_ms.is_none_or(|delay| state.wall_ms < due_at + delay) {
            return (Err("round not found".to_owned()), latency_ms);
        }
        if state.faults_left == 0 {
            return (Ok(self.signer.sign(round)), latency_ms);
        }
        state.faults_left -= 1;
        if state.rng.percent_chance(20) {
            return (Err("no response".to_owned()), STALL_MS);
        }
        state.forged_count += 1;
        (Ok(self.signer.sign(round + 1)), latency_ms)
    }
}

impl BeaconRelay for SimRandomnessBeacon {
    fn fetch(&self, round: u64) -> BoxFuture<'_, Result<Signature, String>> {
        Box::pin(async move {
            let (response, delay_ms) = self.respond(round);
            sleep(Duration::from_millis(delay_ms)).await;
            response
        })
    }
}
