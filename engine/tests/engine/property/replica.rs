//! A shard wrapper that applies generated batches and checks invariants.

use engine::command::{InitShard, PutProduct};
use engine::{
    Batch, Command, Description, Event, Fingerprint, INITIAL_RULES, IdempotencyScope, Loader, LogDuration,
    LogTime, Money, Outcome, PaymentMode, Proposal, Refusal, Shard, ShardId,
};
use proptest::prelude::*;

use super::{Request, StatsOracle, TestBatch};

/// The outcomes and events of some commands.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Applied {
    pub(crate) outcomes: Vec<Outcome>,
    pub(crate) events: Vec<Event>,
}

pub(crate) struct Replica {
    shard: Shard,
    stats: StatsOracle,
}

const SECRET: [u8; 16] = [9; 16];

impl Replica {
    /// Creates an initialized shard with five products.
    pub(crate) fn new() -> Replica {
        let mut replica = Replica { shard: Shard::new(ShardId(0)), stats: StatsOracle::default() };
        let init = Command::InitShard(InitShard { secret: SECRET });
        let products = ["shoe.42", "shoe.43", "shoe.44", "slot", "card"].map(put);
        replica.apply_proposals(
            LogTime(0),
            INITIAL_RULES,
            [init].into_iter().chain(products).map(Proposal::new).collect(),
        );
        replica
    }

    pub(crate) fn shard(&self) -> &Shard {
        &self.shard
    }

    pub(crate) fn hash(&self) -> u64 {
        self.shard.hash()
    }

    pub(crate) fn recomputed_hash(&self) -> u64 {
        self.shard.recomputed_hash()
    }

    pub(crate) fn apply(&mut self, batch: &TestBatch) -> Applied {
        self.send(batch.now, INITIAL_RULES, &batch.commands)
    }

    pub(crate) fn apply_without_events(&mut self, batch: &TestBatch) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        let proposals = batch.commands.iter().map(proposal).collect();
        self.shard
            .apply_without_events(&Batch { now: batch.now, rules: INITIAL_RULES, proposals }, &mut outcomes);
        outcomes
    }

    pub(crate) fn apply_one_by_one(&mut self, batch: &TestBatch) -> Applied {
        let mut applied = self.send(batch.now, INITIAL_RULES, &[]);
        for request in &batch.commands {
            let single = self.send(batch.now, INITIAL_RULES, std::slice::from_ref(request));
            applied.outcomes.extend(single.outcomes);
            applied.events.extend(single.events);
        }
        applied
    }

    pub(crate) fn send(&mut self, now: LogTime, rules: u16, requests: &[Request]) -> Applied {
        self.apply_proposals(now, rules, requests.iter().map(proposal).collect())
    }

    /// Returns the result of the leader's check before proposing. Returns `None` if the request is not an
    /// attempt, has a known key or is past its deadline.
    pub(crate) fn predict(&self, request: &Request) -> Option<Result<(), Refusal>> {
        let attempt = request.command.attempt()?;
        let key = proposal(request).key;
        if key.is_some_and(|key| self.shard.lookup_key(&key).is_some())
            || request.not_after < self.shard.now()
        {
            return None;
        }
        let availability = self.shard.check_attempt(attempt, key.is_some());
        Some(
            availability
                .map(|availability| assert!(availability.available >= u64::from(attempt.reserve.quantity))),
        )
    }

    /// Replaces the shard with one loaded from its snapshot.
    pub(crate) fn reload(&mut self) {
        self.shard = reloaded(&self.shard);
        self.stats = StatsOracle::default();
    }

    /// Checks the invariants that hold after every batch.
    pub(crate) fn check(&mut self) -> Result<(), TestCaseError> {
        self.stats.check(&mut self.shard)?;
        for audit in self.shard.snapshot().audit(None) {
            prop_assert!(audit.is_consistent(), "{:?}", audit);
        }
        let payments = self.shard.snapshot().audit_payments(None);
        prop_assert!(payments.is_consistent(), "{:?}", payments.mismatches);
        prop_assert!(self.shard.next_deadline().is_none_or(|at| at > self.shard.now()));
        Ok(())
    }

    fn apply_proposals(&mut self, now: LogTime, rules: u16, proposals: Vec<Proposal>) -> Applied {
        let mut applied = Applied::default();
        self.shard.apply(&Batch { now, rules, proposals }, &mut applied.outcomes, &mut applied.events);
        applied
    }
}

/// Returns an initialized shard with five products.
pub(crate) fn initial_shard() -> Shard {
    Replica::new().shard
}

/// Returns a copy of the shard, loaded from its snapshot.
pub(crate) fn reloaded(shard: &Shard) -> Shard {
    let mut loader = Loader::new(ShardId(0));
    shard.snapshot().chunks().for_each(|chunk| loader.feed(&chunk).expect("a fresh snapshot should load"));
    loader.finish().expect("a fresh snapshot should load")
}

fn proposal(request: &Request) -> Proposal {
    let key = request.key.map(|key| {
        let (principal, route) = ("anybody".to_owned(), "POST /anything".to_owned());
        Fingerprint::new(
            &SECRET,
            &IdempotencyScope { principal, route, key: key.to_string() },
            &request.command,
        )
    });
    Proposal { command: request.command.clone(), key, not_after: request.not_after }
}

fn put(product: &str) -> Command {
    let description = Description {
        name: "A thing".parse().expect("well formed"),
        price: Money { amount: 100, currency: "usd".parse().expect("well formed") },
        stock: 12,
        max_per_buyer: 5,
        max_per_buyer_in_group: None,
        hold: LogDuration(10_000),
        opens_at: LogTime(0),
        closes_at: None,
        payment: match product {
            "slot" => PaymentMode::None,
            "card" => PaymentMode::Provider,
            _ => PaymentMode::External,
        },
        lanes: 1,
    };
    let product = product.parse().expect("well formed");
    Command::PutProduct(Box::new(PutProduct { product, description, if_revision: None }))
}
