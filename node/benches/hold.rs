//! Measures how much CPU time a shard leader spends in each stage of granting a hold. No network or disk is
//! involved.
//!
//! Requests arrive in chunks of 1,000, as if forwarded by another node. Each has a new buyer and an
//! idempotency key. As a baseline for comparing machines, the run also times the bare state machine
//! ([`Shard`]) on the same commands. Run with `cargo bench -p node --bench hold`.

#![allow(clippy::print_stdout)]

use engine::command::{PutProduct, Reserve};
use engine::{
    Batch, Command, DurationMillis, Money, OrderId, PaymentMode, ReservationId, SaleTerms,
    ScopedIdempotencyKey, Shard, ShardId, UnixMillis, codec,
};
use node::replica::shard::clock::{ClockReading, NodeClockReport};
use node::replica::shard::core::{RandomSeeds, ShardCore};
use node::replica::shard::message::{CommittedEntry, ShardAction, ShardMessage};
use node::replica::shard::request::{LeaderReply, LeaderRequest, LeaderTerm, SentAt, ShardOp, ShardSecret};
use raft::types::{LeaderId, LogId};
use rustix::time::{ClockId, clock_gettime};

/// The same allocator as the server binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const START_TIME: UnixMillis = UnixMillis(1_795_737_600_000);
const SHARD_SECRET: ShardSecret = ShardSecret([7; 16]);
const LEADER_TERM: LeaderTerm = LeaderTerm { term: 1, node: 1 };
const CHUNK_SIZE: u64 = 1_000;
const MEASURED_CHUNK_COUNT: u64 = 200;
const STAGE_NAMES: [&str; 8] = [
    "fingerprint (sender)",
    "decode requests",
    "admit",
    "propose",
    "decode entry",
    "apply and reply",
    "encode replies",
    "engine alone",
];

struct LeaderBench {
    core: ShardCore<()>,
    /// A bare state machine that applies the same command batches as `core`.
    baseline_shard: Shard,
    /// The simulated current time.
    clock_reading: ClockReading,
    log_index: u64,
    stage_ns: [u64; STAGE_NAMES.len()],
}

fn main() {
    let core = ShardCore::new(
        Shard::new(ShardId(0)),
        None,
        RandomSeeds { shard_secret: SHARD_SECRET, first_batch_nonce: 100 },
    );
    let clock_reading =
        ClockReading { since_boot_ms: 1_000, wall_ms: START_TIME.0, since_boot_us: 1_000_000 };
    let mut bench = LeaderBench {
        core,
        baseline_shard: Shard::new(ShardId(0)),
        clock_reading,
        log_index: 0,
        stage_ns: [0; STAGE_NAMES.len()],
    };
    bench.become_leader();
    let warmup_chunk_count = MEASURED_CHUNK_COUNT / 10;
    for chunk in 0..warmup_chunk_count + MEASURED_CHUNK_COUNT {
        if chunk == warmup_chunk_count {
            bench.stage_ns = [0; STAGE_NAMES.len()];
        }
        bench.reserve_chunk(chunk);
    }
    let hold_count = (MEASURED_CHUNK_COUNT * CHUNK_SIZE) as f64;
    for (stage, stage_ns) in STAGE_NAMES.iter().zip(bench.stage_ns) {
        println!("{stage:<20} {:>6.0} ns per hold", stage_ns as f64 / hold_count);
    }
}

impl LeaderBench {
    /// Makes this node the leader, initializes the shard and creates a product.
    fn become_leader(&mut self) {
        self.handle(ShardMessage::LocalLeaderChanged(Some(LEADER_TERM)));
        let log_id = self.next_log_id();
        self.handle(ShardMessage::Committed(vec![CommittedEntry { log_id, batch: None }]));
        let times = vec![NodeClockReport { estimate: None, wall: START_TIME }];
        self.handle(ShardMessage::NodeTimes(times));
        self.execute(Vec::new());
        self.handle(ShardMessage::Tick);
        self.execute(Vec::new());
        self.execute(vec![ShardOp::Command(put_product_command(), None)]);
    }

    fn handle(&mut self, message: ShardMessage<()>) {
        self.core.on_message(self.clock_reading, message, &mut Vec::new());
    }

    fn next_log_id(&mut self) -> LogId {
        self.log_index += 1;
        LogId::new(LeaderId::from(LEADER_TERM), self.log_index)
    }

    fn reserve_chunk(&mut self, chunk: u64) {
        let ops = (chunk * CHUNK_SIZE..(chunk + 1) * CHUNK_SIZE)
            .map(|number| ShardOp::Command(reserve_command(number), Some(scoped_key(number))))
            .collect::<Vec<_>>();
        let replies = self.execute(ops);
        assert!(
            replies.len() as u64 == CHUNK_SIZE
                && replies.iter().all(|reply| matches!(reply, LeaderReply::Done { .. }))
        );
        self.clock_reading.since_boot_ms += 10;
        self.clock_reading.wall_ms += 10;
        self.clock_reading.since_boot_us += 10_000;
    }

    /// Submits `ops`, commits the resulting proposals and returns the replies.
    fn execute(&mut self, ops: Vec<ShardOp>) -> Vec<LeaderReply> {
        let (reading, mut actions) = (self.clock_reading, Vec::new());
        let sent_at = SentAt(self.core.log_time(reading));
        let not_after = sent_at.0.after(DurationMillis::from_secs(5));
        let build_request = |op: &ShardOp| {
            let op = op.with_fingerprinted_key(SHARD_SECRET);
            LeaderRequest {
                op,
                leader_term: LEADER_TERM,
                is_minimal: Default::default(),
                extension: Default::default(),
                sent_at,
                not_after,
            }
        };
        let requests: Vec<LeaderRequest> = self.time_stage(0, |_| ops.iter().map(build_request).collect());
        let frame = codec::encode(&requests);
        let requests: Vec<LeaderRequest> =
            self.time_stage(1, |_| codec::decode(&frame).expect("round trip succeeds"));
        let requests = requests.into_iter().map(|request| (request, ())).collect();
        self.time_stage(2, |core| {
            core.on_message(
                reading,
                ShardMessage::Requests {
                    arrived_at_us: reading.since_boot_us,
                    is_leadership_confirmed: false,
                    requests,
                },
                &mut actions,
            );
        });
        self.time_stage(3, |core| core.flush(reading, &mut actions));
        let proposals = actions.extract_if(.., |action| matches!(action, ShardAction::Propose { .. }));
        let proposals = proposals.collect::<Vec<_>>();
        for action in proposals {
            let ShardAction::Propose { payload, .. } = action else { continue };
            let log_id = self.next_log_id();
            let batch_with_nonce = self.time_stage(4, |_| {
                node::base::log_entry::from_payload(&payload).expect("round trip succeeds")
            });
            self.apply_baseline(&batch_with_nonce.batch);
            self.time_stage(5, |core| {
                let committed = CommittedEntry { log_id, batch: Some(batch_with_nonce) };
                core.on_message(reading, ShardMessage::Committed(vec![committed]), &mut actions);
            });
        }
        let replies = actions.into_iter().filter_map(|action| match action {
            ShardAction::Reply((), reply) => Some(reply),
            _ => None,
        });
        let replies = replies.collect::<Vec<_>>();
        self.time_stage(6, |_| drop(codec::encode(&replies)));
        replies
    }

    fn apply_baseline(&mut self, batch: &Batch) {
        let started_at = cpu_nanos();
        self.baseline_shard.apply_without_events(batch, &mut Vec::new());
        self.stage_ns[7] += cpu_nanos() - started_at;
    }

    fn time_stage<T>(&mut self, stage: usize, work: impl FnOnce(&mut ShardCore<()>) -> T) -> T {
        let started_at = cpu_nanos();
        let result = work(&mut self.core);
        self.stage_ns[stage] += cpu_nanos() - started_at;
        result
    }
}

fn scoped_key(number: u64) -> ScopedIdempotencyKey {
    ScopedIdempotencyKey {
        principal: format!("buyer-{number:08}"),
        route: "POST /v1/products/sneaker.42/reservations".to_owned(),
        key: format!("{number:08}"),
    }
}

fn put_product_command() -> Command {
    let terms = SaleTerms {
        name: "Shoe".parse().expect("valid value"),
        price: Money { amount: 100, currency: "usd".parse().expect("valid value") },
        stock: 100_000_000,
        max_per_buyer: 2,
        max_per_buyer_in_group: None,
        hold_duration: DurationMillis::from_secs(600),
        opens_at: UnixMillis(0),
        closes_at: None,
        payment_mode: PaymentMode::External,
        lane_count: 1,
    };
    let product = "sneaker.42".parse().expect("valid value");
    Command::PutProduct(Box::new(PutProduct { product, terms, if_revision: None }))
}

fn reserve_command(number: u64) -> Command {
    let random = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    Command::Reserve(Reserve {
        reservation: ReservationId::new(ShardId(0), START_TIME.0, random),
        order: OrderId::new(ShardId(0), START_TIME.0, random),
        product: "sneaker.42".parse().expect("valid value"),
        buyer: format!("buyer-{number:08}").parse().expect("valid value"),
        quantity: 1,
        metadata: Default::default(),
        reference: None,
        order_immediately: false,
        extras: Default::default(),
    })
}

/// Returns this thread's CPU time in nanoseconds.
fn cpu_nanos() -> u64 {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    u64::try_from(now.tv_sec * 1_000_000_000 + now.tv_nsec).expect("CPU time is not negative")
}
