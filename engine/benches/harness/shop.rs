//! A shard fixture with a few products, and generators for batches of reservation requests ("attempts").

use engine::command::{ActivateRules, InitShard, PutProduct, Reserve};
use engine::{
    Batch, Command, Event, Fingerprint, LogDuration, LogTime, MAX_RULES_VERSION, Money, OrderId, Outcome,
    PaymentMode, ProductId, Proposal, ReservationId, SaleTerms, Shard, ShardId, limits,
};

use super::{BATCH, Timing};

pub(crate) const SHARD: ShardId = ShardId(3);
pub(crate) const DAY: LogDuration = LogDuration::from_secs(86_400);
const START_MS: u64 = 1_795_737_600_000;
const PRODUCTS: u64 = 8;

/// The buyers that send the reservation requests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Buyers {
    /// A new buyer for each request.
    New,
    /// A random choice among this many existing buyers.
    Known(u64),
}

/// A shard, the results of its last batch, and the next reservation number.
pub(crate) struct Shop {
    pub(crate) shard: Shard,
    pub(crate) now: LogTime,
    pub(crate) outcomes: Vec<Outcome>,
    pub(crate) events: Vec<Event>,
    products: Vec<ProductId>,
    next_number: u64,
}

impl Shop {
    /// Creates a shard whose products have the maximum stock, external payment and the given hold duration.
    pub(crate) fn new(hold: LogDuration) -> Shop {
        Shop::with(limits::STOCK_MAX, hold, PaymentMode::External)
    }

    /// Creates a shard whose products have the given stock, hold duration and payment mode.
    pub(crate) fn with(stock: u64, hold: LogDuration, payment: PaymentMode) -> Shop {
        let mut shop = Shop {
            shard: Shard::new(SHARD),
            now: LogTime(START_MS),
            outcomes: Vec::new(),
            events: Vec::new(),
            products: (0..PRODUCTS).map(|number| text(&format!("shoe-{number}.42"))).collect(),
            next_number: 0,
        };
        let init = Command::InitShard(InitShard { secret: [5; 16] });
        let put = |product: &ProductId| put(product.clone(), stock, hold, payment);
        let commands = [init].into_iter().chain(shop.products.iter().map(put)).collect::<Vec<_>>();
        let batch = shop.batch(commands.into_iter().map(Proposal::new).collect());
        shop.apply(&batch);
        shop
    }

    /// Activates the newest version of the state machine.
    pub(crate) fn with_latest_rules(mut self) -> Shop {
        self.execute([Command::ActivateRules(ActivateRules { version: MAX_RULES_VERSION })]);
        self
    }

    /// Subscribes an event consumer that never acknowledges, so that events are retained.
    pub(crate) fn subscribe(&mut self) {
        let batch = self.batch(vec![Proposal::new(Command::Subscribe(text("outside")))]);
        self.apply_all(&batch);
    }

    pub(crate) fn next_number(&self) -> u64 {
        self.next_number
    }

    pub(crate) fn product(&self, number: u64) -> &ProductId {
        &self.products[usize::try_from(number % PRODUCTS).expect("the product index fits in usize")]
    }

    /// Builds a batch at the current time.
    pub(crate) fn batch(&self, proposals: Vec<Proposal>) -> Batch {
        Batch { now: self.now, rules_version: self.shard.rules_version(), proposals }
    }

    /// Builds a batch of the next `count` reservation requests, optionally with idempotency keys.
    pub(crate) fn attempts(&mut self, count: u64, buyers: Buyers, with_keys: bool) -> Batch {
        let numbers = self.next_number..self.next_number + count;
        self.next_number = numbers.end;
        let proposals = numbers.map(|number| {
            let buyer = match buyers {
                Buyers::New => number,
                Buyers::Known(population) => scatter(number) % population,
            };
            Proposal {
                key: with_keys.then(|| fingerprint(number)),
                ..Proposal::new(self.attempt(number, buyer))
            }
        });
        self.batch(proposals.collect())
    }

    /// Builds the request with which buyer number `buyer` creates reservation number `number`.
    pub(crate) fn attempt(&self, number: u64, buyer: u64) -> Command {
        Command::Reserve(Reserve {
            reservation: reservation(number),
            order: order(number),
            product: text(self.product(number)),
            buyer: text(&format!("buyer-{buyer:08}")),
            quantity: 1,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
        })
    }

    /// Applies `batch` and keeps its outcomes and events until the next call.
    pub(crate) fn apply(&mut self, batch: &Batch) -> Timing {
        self.outcomes.clear();
        self.events.clear();
        self.shard.take_event_blocks();
        self.now = batch.now;
        let (shard, outcomes, events) = (&mut self.shard, &mut self.outcomes, &mut self.events);
        Timing::measure(|| shard.apply(batch, outcomes, events)).0
    }

    /// Applies `batch` and asserts that every command was executed.
    pub(crate) fn apply_all(&mut self, batch: &Batch) -> Timing {
        let timing = self.apply(batch);
        let refused = self.outcomes.iter().find(|outcome| !matches!(outcome, Outcome::Done(_)));
        assert!(refused.is_none(), "{refused:?}");
        timing
    }

    /// Applies the commands as one batch and asserts that each was executed.
    pub(crate) fn execute(&mut self, commands: impl IntoIterator<Item = Command>) -> Timing {
        let batch = self.batch(commands.into_iter().map(Proposal::new).collect());
        self.apply_all(&batch)
    }

    /// Advances time by one millisecond and applies `count` reservation requests. The batch is built just
    /// before, so it is in the CPU cache, as a freshly decoded batch would be.
    pub(crate) fn reserve(&mut self, count: u64, buyers: Buyers, with_keys: bool) -> Timing {
        self.now.0 += 1;
        let batch = self.attempts(count, buyers, with_keys);
        self.apply_all(&batch)
    }

    /// Reserves one unit per new buyer until the shop has made `live` reservations in total.
    pub(crate) fn fill(&mut self, live: u64, with_keys: bool) {
        while self.next_number < live {
            self.reserve(BATCH.min(live - self.next_number), Buyers::New, with_keys);
        }
    }
}

pub(crate) fn reservation(number: u64) -> ReservationId {
    ReservationId::new(SHARD, START_MS, scatter(number))
}

pub(crate) fn order(number: u64) -> OrderId {
    OrderId::new(SHARD, START_MS, scatter(number))
}

/// Returns a distinct idempotency fingerprint for each number.
pub(crate) fn fingerprint(number: u64) -> Fingerprint {
    let half = scatter(number).to_le_bytes();
    let [a, b, c, d, e, f, g, h] = half;
    Fingerprint { scope: [a, b, c, d, e, f, g, h, h, g, f, e, d, c, b, a], request: [h; 16] }
}

/// Parses any of the engine's bounded text types.
pub(crate) fn text<T: std::str::FromStr>(text: &str) -> T {
    text.parse().ok().expect("benchmark text should be valid")
}

pub(crate) fn price(amount: u64) -> Money {
    Money { amount, currency: text("usd") }
}

/// Maps a number to a unique pseudo-random number, using the splitmix64 finalizer (a bijection).
pub(crate) fn scatter(number: u64) -> u64 {
    let a = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let b = (a ^ (a >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let c = (b ^ (b >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    c ^ (c >> 31)
}

fn put(product: ProductId, stock: u64, hold: LogDuration, payment: PaymentMode) -> Command {
    let terms = SaleTerms {
        name: text("A shoe"),
        price: price(100),
        stock,
        max_per_buyer: 1_000,
        max_per_buyer_in_group: None,
        hold,
        opens_at: LogTime(START_MS),
        closes_at: None,
        payment,
        lanes: 1,
    };
    Command::PutProduct(Box::new(PutProduct { product, terms, if_revision: None }))
}
