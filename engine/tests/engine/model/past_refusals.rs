//! Checks that a shard never claims to have accepted an attempt during a time in which it refused it.

use std::collections::VecDeque;

use engine::{Command, OrderId, Proposal, ReservationId, Shard};

use super::fixtures::SHARD;
use super::replicas::CheckResult;

const ATTEMPTS_MAX: usize = 12;
/// The shard samples its log time once a second, so every batch gets a sample.
const BATCH_INTERVAL_MS: u64 = 1_000;

/// The latest attempts, each with the local time of the last batch after which it was refused.
#[derive(Default)]
pub(crate) struct PastRefusals {
    attempts: VecDeque<(Command, Option<u64>)>,
    now_ms: u64,
}

impl PastRefusals {
    pub(crate) fn before_batch(&mut self, shard: &mut Shard, proposals: &[Proposal]) {
        for proposal in proposals {
            let mut command = proposal.command.clone();
            let reserve = match &mut command {
                Command::Reserve(reserve) => reserve,
                Command::Purchase(purchase) => &mut purchase.reserve,
                _ => continue,
            };

            // Each copy of a request has ids of its own.
            reserve.reservation = ReservationId::new(SHARD, 1, 0x5eed);
            reserve.order = OrderId::new(SHARD, 1, 0x5eed);
            self.attempts.push_front((command, None));
            self.attempts.truncate(ATTEMPTS_MAX);
        }

        for (command, refused_at_ms) in &mut self.attempts {
            let attempt = command.reservation_attempt().expect("only attempts are kept");
            if shard.check_reservation_attempt(attempt, true).is_err() {
                *refused_at_ms = Some(self.now_ms);
            }
        }

        self.now_ms += BATCH_INTERVAL_MS;
        shard.set_local_time(self.now_ms);
    }

    pub(crate) fn check(&self, shard: &Shard) -> CheckResult {
        for (command, refused_at_ms) in &self.attempts {
            let attempt = command.reservation_attempt().expect("only attempts are kept");
            // The state that refused it lasted until the next batch.
            if refused_at_ms.is_some_and(|at_ms| shard.has_accepted_since(attempt, at_ms + BATCH_INTERVAL_MS))
            {
                return Err(format!("no change was noted, although this was refused before: {command:?}"));
            }
        }
        Ok(())
    }
}
