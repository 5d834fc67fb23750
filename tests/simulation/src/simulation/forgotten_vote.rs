//! Makes a voter forget the vote that it gave to an outgoing voter, at the end of joint consensus.
//!
//! Random faults do not hit this window. The vote must be in the damaged frame, and the voter must be back before the
//! candidate's other requests time out.

use std::collections::BTreeSet;

use engine::ShardId;

use super::damaged_frame;
use super::nemesis::ordered_node_pairs;
use super::plan::FaultKind;
use super::simulation::Simulation;
use crate::fault_stats::FaultHandle;
use crate::rng::SimRng;

/// The steps, and then the commits of two leaders, fit in this time.
pub(super) const DURATION_MS: u64 = 2_000;

pub(super) struct ForgottenVote {
    shard: ShardId,
    leader: u64,
    term: u64,
    /// A voter that the change removes.
    candidate: u64,
    victim: u64,
    other_voters: BTreeSet<u64>,
    stage: Stage,
    ends_at: u64,
    /// The cut links count apart, so that the fault has an effect only if it gets as far as the damage.
    partition: FaultHandle,
    handle: FaultHandle,
}

#[derive(Clone, Copy)]
enum Stage {
    AwaitCampaign,
    AwaitVote,
    CrashAt(u64),
    DeliverRequestsAt(u64),
}

impl ForgottenVote {
    /// Starts the fault, if `shard` is in a joint membership that keeps `victim` and removes another follower.
    pub(super) fn begin(
        sim: &Simulation,
        shard: ShardId,
        victim: u64,
        rng: &SimRng,
    ) -> Option<ForgottenVote> {
        let members = sim.checker.borrow().membership_check.members(shard).clone();
        let [old, new] = members.voter_sets.as_slice() else { return None };
        let leads = |&node: &u64| sim.raft_status(node, shard).is_some_and(|status| status.is_leader);
        let leader = old.iter().copied().find(leads)?;

        let candidates = Vec::from_iter(old.difference(new).copied().filter(|&node| node != leader));
        if candidates.is_empty() || victim == leader || !old.contains(&victim) || !new.contains(&victim) {
            return None;
        }

        let candidate = *rng.choose(&candidates);
        let fault = ForgottenVote {
            shard,
            leader,
            term: sim.raft_status(leader, shard)?.term,
            candidate,
            victim,
            other_voters: &members.all_voters() - &BTreeSet::from([leader, candidate, victim]),
            stage: Stage::AwaitCampaign,
            ends_at: sim.clock.now_ms() + DURATION_MS,
            partition: sim.fault_stats.record_injected(FaultKind::Partition.name()),
            handle: sim.fault_stats.record_injected("forgotten vote in joint consensus"),
        };
        sim.timeline
            .log(format_args!("shard {shard}: node {victim} will forget a vote for node {candidate}"));

        // Only the leader gets the final membership, and only the candidate can reach a quorum.
        for (from, to) in ordered_node_pairs(&Vec::from_iter(members.all_voters())) {
            if [from, to].contains(&leader) || ![from, to].contains(&candidate) {
                fault.set_link(sim, from, to, false);
            }
        }
        Some(fault)
    }

    /// Returns whether the fault goes on.
    pub(super) fn step(&mut self, sim: &mut Simulation, rng: &SimRng) -> bool {
        let now = sim.clock.now_ms();
        let has_new_term =
            |node| sim.raft_status(node, self.shard).is_some_and(|status| status.term > self.term);

        match self.stage {
            Stage::AwaitCampaign if has_new_term(self.candidate) => {
                self.set_links_to_other_voters(sim, self.candidate, false);
                self.stage = Stage::AwaitVote;
            }
            // The response needs a moment to reach the candidate.
            Stage::AwaitVote if has_new_term(self.victim) => {
                self.stage = Stage::CrashAt(now + rng.in_range(2..=6));
            }
            Stage::CrashAt(due_at) if due_at <= now => {
                sim.slot(self.victim).machine.timing.work_fast_until(self.ends_at);
                if damaged_frame::crash_and_damage(sim, self.victim, now + 1, rng) {
                    self.handle.mark_effective();
                }

                // The victim can now reach every voter but the candidate, and its survey waits for no timeout.
                sim.network.update_link(self.victim, self.candidate, |link| link.rejects_dials = true);
                for node in self.other_voters.iter().copied().chain([self.leader, self.candidate]) {
                    self.set_link(sim, self.victim, node, node != self.candidate);
                    self.set_link(sim, node, self.victim, node != self.candidate);
                }
                self.stage = Stage::DeliverRequestsAt(now + rng.in_range(80..=130));
            }
            Stage::DeliverRequestsAt(due_at) if due_at <= now => {
                self.set_links_to_other_voters(sim, self.candidate, true);
                return false;
            }
            _ => {}
        }
        now < self.ends_at
    }

    fn set_links_to_other_voters(&self, sim: &Simulation, from: u64, is_open: bool) {
        for &to in &self.other_voters {
            self.set_link(sim, from, to, is_open);
        }
    }

    fn set_link(&self, sim: &Simulation, from: u64, to: u64, is_open: bool) {
        let partition = (!is_open).then(|| self.partition.clone());
        sim.network.update_link(from, to, |conditions| conditions.partition_fault = partition);
    }
}
