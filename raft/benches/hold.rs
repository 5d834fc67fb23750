//! Measures a shard leader's CPU time per granted hold, by stage, without network or disk.
//!
//! Holds arrive in chunks of 1,000, each with a new buyer and an idempotency key, as if forwarded by another
//! node. The same run also times the engine alone applying the same batches, as a baseline for comparing
//! machines. Run with `cargo bench -p raft --bench hold`.

#![allow(clippy::print_stdout, missing_docs)]

use engine::command::{PutProduct, Reserve};
use engine::{
    Batch, Command, Description, LogTime, Money, OrderId, PaymentMode, ReservationId, Scope, Shard, ShardId,
    Span, codec,
};
use raft::shard::clock::{Moment, NodeTime};
use raft::shard::core::{Core, Randomness};
use raft::shard::message::{Action, Committed, Message};
use raft::shard::request::{Ask, Leadership, Reply, Request};
use raft::shard::standing::Secret;
use raft::types::{LeaderId, LogId};
use rustix::time::{ClockId, clock_gettime};

/// The same allocator as the server binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const START: LogTime = LogTime(1_795_737_600_000);
const SECRET: Secret = Secret([7; 16]);
const LEADERSHIP: Leadership = Leadership { term: 1, node: 1 };
const CHUNK: u64 = 1_000;
const CHUNKS: u64 = 200;
const STAGES: [&str; 8] = [
    "fingerprint (sender)",
    "decode requests",
    "admit",
    "propose",
    "decode entry",
    "apply and reply",
    "encode replies",
    "engine alone",
];

struct Bench {
    core: Core<()>,
    /// A bare engine that applies the same batches.
    alone: Shard,
    at: Moment,
    index: u64,
    spent: [u64; STAGES.len()],
}

fn main() {
    let core = Core::new(Shard::new(ShardId(0)), None, Randomness { secret: SECRET, nonce: 100 });
    let at = Moment { boot: 1_000, wall: START.0, micros: 1_000_000 };
    let mut bench = Bench { core, alone: Shard::new(ShardId(0)), at, index: 0, spent: [0; STAGES.len()] };
    bench.lead();
    let warm = CHUNKS / 10;
    for chunk in 0..warm + CHUNKS {
        if chunk == warm {
            bench.spent = [0; STAGES.len()];
        }
        bench.hold(chunk);
    }
    let holds = (CHUNKS * CHUNK) as f64;
    for (stage, spent) in STAGES.iter().zip(bench.spent) {
        println!("{stage:<20} {:>6.0} ns per hold", spent as f64 / holds);
    }
}

impl Bench {
    /// Makes this node the leader, initializes the shard and puts a product.
    fn lead(&mut self) {
        self.tell(Message::Leadership(Some(LEADERSHIP)));
        let log_id = self.next();
        self.tell(Message::Committed(vec![Committed { log_id, batch: None }]));
        let times = vec![NodeTime { led: None, wall: START }];
        self.tell(Message::Estimates(times));
        self.go_round(Vec::new());
        self.tell(Message::Tick);
        self.go_round(Vec::new());
        self.go_round(vec![Ask::Command(put(), None)]);
    }

    fn tell(&mut self, message: Message<()>) {
        self.core.on_message(self.at, message, &mut Vec::new());
    }

    fn next(&mut self) -> LogId {
        self.index += 1;
        LogId::new(LeaderId::from(LEADERSHIP), self.index)
    }

    fn hold(&mut self, chunk: u64) {
        let asks = (chunk * CHUNK..(chunk + 1) * CHUNK)
            .map(|number| Ask::Command(reserve(number), Some(scope(number))))
            .collect::<Vec<_>>();
        let replies = self.go_round(asks);
        assert!(
            replies.len() as u64 == CHUNK && replies.iter().all(|reply| matches!(reply, Reply::Done { .. }))
        );
        self.at.boot += 10;
        self.at.wall += 10;
        self.at.micros += 10_000;
    }

    /// Submits `ops`, commits the resulting proposals and returns the replies.
    fn go_round(&mut self, asks: Vec<Ask>) -> Vec<Reply> {
        let (at, mut actions) = (self.at, Vec::new());
        let sent_at = self.core.log_time(at);
        let not_after = sent_at.after(Span::from_secs(5));
        let request = |ask: &Ask| {
            let ask = ask.sealed(SECRET);
            Request { ask, leadership: LEADERSHIP, sent_at, not_after }
        };
        let requests: Vec<Request> = self.timed(0, |_| asks.iter().map(request).collect());
        let frame = codec::encode(&requests);
        let requests: Vec<Request> = self.timed(1, |_| codec::decode(&frame).expect("round trip succeeds"));
        let requests = requests.into_iter().map(|request| (request, ())).collect();
        self.timed(2, |core| {
            core.on_message(
                at,
                Message::Requests { arrived: at.micros, confirmed: false, requests },
                &mut actions,
            );
        });
        self.timed(3, |core| core.flush(at, &mut actions));
        let entries = actions.extract_if(.., |action| matches!(action, Action::Propose { .. }));
        let entries = entries.collect::<Vec<_>>();
        for entry in entries {
            let Action::Propose { entry, .. } = entry else { continue };
            let log_id = self.next();
            let batch = self.timed(4, |_| entry.batch().expect("round trip succeeds"));
            self.apply_alone(&batch.batch);
            self.timed(5, |core| {
                let committed = Committed { log_id, batch: Some(batch) };
                core.on_message(at, Message::Committed(vec![committed]), &mut actions);
            });
        }
        let replies = actions.into_iter().filter_map(|action| match action {
            Action::Reply((), reply) => Some(reply),
            _ => None,
        });
        let replies = replies.collect::<Vec<_>>();
        self.timed(6, |_| drop(codec::encode(&replies)));
        replies
    }

    fn apply_alone(&mut self, batch: &Batch) {
        let began = cpu();
        self.alone.apply_quietly(batch, &mut Vec::new());
        self.spent[7] += cpu() - began;
    }

    fn timed<T>(&mut self, stage: usize, work: impl FnOnce(&mut Core<()>) -> T) -> T {
        let began = cpu();
        let done = work(&mut self.core);
        self.spent[stage] += cpu() - began;
        done
    }
}

fn scope(number: u64) -> Scope {
    Scope {
        principal: format!("buyer-{number:08}"),
        route: "POST /v1/products/sneaker.42/reservations".to_owned(),
        key: format!("{number:08}"),
    }
}

fn put() -> Command {
    let description = Description {
        name: "Shoe".parse().expect("valid value"),
        price: Money { amount: 100, currency: "usd".parse().expect("valid value") },
        stock: 100_000_000,
        max_per_buyer: 2,
        max_per_buyer_in_group: None,
        hold: Span::from_secs(600),
        opens_at: LogTime(0),
        closes_at: None,
        payment: PaymentMode::External,
        lanes: 1,
    };
    let product = "sneaker.42".parse().expect("valid value");
    Command::PutProduct(Box::new(PutProduct { product, description, if_revision: None }))
}

fn reserve(number: u64) -> Command {
    let random = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    Command::Reserve(Reserve {
        reservation: ReservationId::new(ShardId(0), START.0, random),
        order: OrderId::new(ShardId(0), START.0, random),
        product: "sneaker.42".parse().expect("valid value"),
        buyer: format!("buyer-{number:08}").parse().expect("valid value"),
        quantity: 1,
        metadata: Default::default(),
        reference: None,
        purchase: false,
    })
}

/// Returns this thread's CPU time in nanoseconds.
fn cpu() -> u64 {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    u64::try_from(now.tv_sec * 1_000_000_000 + now.tv_nsec).expect("CPU time is not negative")
}
