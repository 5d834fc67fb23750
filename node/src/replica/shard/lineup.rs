//! Orders the attempts that have waited for a new leader.
//!
//! Each node sends its waiting attempts as soon as it learns of the leader, so the nearest node's would take all units.
//! The leader therefore collects them first, until they stop arriving. It waits for no particular node.

use std::time::Duration;

use engine::{Shard, UnixMillis};

use super::request::{LeaderRequest, ShardOp};

/// The lineup ends if no attempt from before the term arrives for this part of a heartbeat, plus some round trips.
const QUIET_HEARTBEAT_DIVISOR: u32 = 10;
/// A node needs this long to wake its requests, however near it is.
const QUIET_MIN: Duration = Duration::from_millis(5);
/// A node learns of the leader, asks for its clock, and only then sends its attempts.
const QUIET_ROUND_TRIPS: u32 = 2;
/// As many as the inbox holds.
const COMMANDS_MAX: usize = 100_000;

/// All `_us` times are [`ClockReading::since_boot_us`](super::clock::ClockReading::since_boot_us).
pub(crate) struct Lineup<R> {
    term_started_at: UnixMillis,
    quiet_us: u64,
    ends_at_us: u64,
    ends_at_us_max: u64,
    /// When the first of `commands` arrived.
    first_arrived_at_us: Option<u64>,
    commands: Vec<(LeaderRequest, R)>,
}

impl<R> Lineup<R> {
    /// Starts a lineup for a leader that has become ready at `now_us`, which is `now` in log time. `round_trip` is
    /// the longest to any other node.
    pub(crate) fn start(
        now: UnixMillis,
        now_us: u64,
        heartbeat: Duration,
        round_trip: Duration,
    ) -> Lineup<R> {
        let quiet = (heartbeat / QUIET_HEARTBEAT_DIVISOR).max(QUIET_MIN) + round_trip * QUIET_ROUND_TRIPS;
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let quiet_us = micros(quiet.min(heartbeat));

        Lineup {
            term_started_at: now,
            quiet_us,
            ends_at_us: now_us + quiet_us,
            ends_at_us_max: now_us + micros(heartbeat),
            first_arrived_at_us: None,
            commands: Vec::new(),
        }
    }

    /// Takes what could get units out of `requests`. Besides attempts, that is any other command, such as one that
    /// enlarges a hold. A sold-out crowd does not wait.
    pub(crate) fn take_from(&mut self, engine: &Shard, requests: &mut Vec<(LeaderRequest, R)>, now_us: u64) {
        let can_win = |(request, _): &mut (LeaderRequest, R)| match &request.op {
            ShardOp::Command(command, key) => command
                .reservation_attempt()
                .is_none_or(|attempt| engine.check_reservation_attempt(attempt, key.is_some()).is_ok()),
            ShardOp::Query(_) => false,
        };

        for command in requests.extract_if(.., can_win) {
            if position(&command.0) < self.term_started_at {
                self.ends_at_us = (now_us + self.quiet_us).min(self.ends_at_us_max);
            }
            self.first_arrived_at_us.get_or_insert(now_us);
            self.commands.push(command);
        }
    }

    /// Returns `None` once the lineup must end.
    pub(crate) fn time_left(&self, now_us: u64) -> Option<Duration> {
        (now_us < self.ends_at_us && self.commands.len() < COMMANDS_MAX)
            .then(|| Duration::from_micros(self.ends_at_us - now_us))
    }

    /// Returns when the first command arrived, and all of them in the order in which to admit them.
    pub(crate) fn end(mut self) -> Option<(u64, Vec<(LeaderRequest, R)>)> {
        self.commands.sort_by_cached_key(|(request, _)| position(request));
        Some((self.first_arrived_at_us?, self.commands))
    }
}

/// Returns when a node had read an attempt whole. Other commands come last, because a client can backdate them by
/// withholding a byte.
fn position(request: &LeaderRequest) -> UnixMillis {
    match &request.op {
        ShardOp::Command(command, _) if command.reservation_attempt().is_some() => request.read_at(),
        _ => UnixMillis::NEVER,
    }
}

#[cfg(test)]
mod tests {
    use engine::command::{PutProduct, Reserve};
    use engine::{
        Batch, Command, DurationMillis, Money, OrderId, PaymentMode, Proposal, ReservationId, SaleTerms,
        ShardId,
    };

    use super::*;
    use crate::replica::shard::request::{LeaderTerm, RequestExtension, SentAt};

    const TERM_START_MS: u64 = 1_000;
    const HEARTBEAT: Duration = Duration::from_millis(100);

    fn shard_with_one_unit() -> Shard {
        let terms = SaleTerms {
            name: "Shoe".parse().expect("valid"),
            price: Money { amount: 100, currency: "usd".parse().expect("valid") },
            stock: 1,
            max_per_buyer: 2,
            max_per_buyer_in_group: None,
            hold_duration: DurationMillis::from_secs(60),
            opens_at: UnixMillis(0),
            closes_at: None,
            payment_mode: PaymentMode::External,
            lane_count: 1,
        };
        let put = PutProduct { product: "shoe".parse().expect("valid"), terms, if_revision: None };

        let mut shard = Shard::new(ShardId(0));
        let commands =
            shard.init_commands([1; 16], &[]).into_iter().chain([Command::PutProduct(Box::new(put))]);
        let proposals = commands.map(Proposal::new).collect();
        let batch = Batch { now: UnixMillis(1), state_machine_version: 1, proposals };
        shard.apply_without_events(&batch, &mut Vec::new());
        shard
    }

    fn attempt(quantity: u32, sent_at_ms: u64, read_after_ms: u32) -> LeaderRequest {
        let reserve = Reserve {
            reservation: ReservationId::default(),
            order: OrderId::default(),
            product: "shoe".parse().expect("valid"),
            buyer: "ann".parse().expect("valid"),
            quantity,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
        };
        LeaderRequest {
            op: ShardOp::Command(Command::Reserve(reserve), None),
            leader_term: LeaderTerm { term: 2, node: 1 },
            is_minimal: Default::default(),
            extension: RequestExtension { read_after_ms },
            sent_at: SentAt(UnixMillis(sent_at_ms)),
            not_after: UnixMillis::NEVER,
        }
    }

    #[test]
    fn attempts_that_can_win_leave_in_the_order_in_which_they_were_read() {
        let mut lineup = Lineup::start(UnixMillis(TERM_START_MS), 0, HEARTBEAT, Duration::ZERO);
        let edit = ShardOp::Command(Command::EditReservation(Box::default()), None);
        let mut requests = vec![
            (LeaderRequest { op: edit, ..attempt(1, 0, 0) }, "edit"),
            (attempt(1, TERM_START_MS + 1, 0), "new"),
            (attempt(1, 100, 800), "slow body"),
            (attempt(2, 200, 0), "sold out"),
            (attempt(1, 600, 0), "second"),
            (attempt(1, 500, 0), "first"),
        ];

        lineup.take_from(&shard_with_one_unit(), &mut requests, 7);

        let names = |requests: Vec<(LeaderRequest, &'static str)>| {
            Vec::from_iter(requests.into_iter().map(|it| it.1))
        };
        let (arrived_at_us, attempts) = lineup.end().expect("it has attempts");
        assert_eq!(names(requests), ["sold out"]);
        assert_eq!(
            (arrived_at_us, names(attempts)),
            (7, vec!["first", "second", "slow body", "new", "edit"])
        );
    }

    #[test]
    fn it_allows_for_distant_nodes_within_a_heartbeat() {
        let [heartbeat, near, far] = [20, 6, 10].map(Duration::from_millis);
        let length = |round_trip| Lineup::<()>::start(UnixMillis(0), 0, heartbeat, round_trip).time_left(0);

        assert_eq!([near, far].map(length), [Some(Duration::from_millis(17)), Some(heartbeat)]);
    }

    #[test]
    fn only_attempts_that_waited_prolong_it_and_for_at_most_a_heartbeat() {
        let shard = shard_with_one_unit();
        let mut lineup = Lineup::start(UnixMillis(TERM_START_MS), 0, HEARTBEAT, Duration::ZERO);
        let mut time_left_after = |request, now_ms: u64| {
            lineup.take_from(&shard, &mut vec![(request, ())], now_ms * 1_000);
            lineup.time_left(now_ms * 1_000).map(|left| left.as_millis())
        };

        assert_eq!(time_left_after(attempt(1, 0, 2_000), 4), Some(6));
        assert_eq!(time_left_after(attempt(1, 0, 0), 8), Some(10));
        assert_eq!(time_left_after(attempt(1, 0, 0), 95), Some(5));
        assert_eq!(time_left_after(attempt(1, 0, 0), 100), None);
    }
}
