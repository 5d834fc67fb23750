//! A benchmark fixture that holds a shard with a few products and builds batches of reservation requests.

use engine::command::{InitShard, PutProduct, Reserve, UpgradeStateMachine};
use engine::{
    ApplyOutcome, Batch, Command, DurationMillis, Event, IdempotencyFingerprint, MAX_STATE_MACHINE_VERSION,
    Money, OrderId, PaymentMode, ProductId, Proposal, ReservationId, SaleTerms, Shard, ShardId, UnixMillis,
    limits,
};

use super::{BATCH_SIZE, Timing};

pub(crate) const SHARD_ID: ShardId = ShardId(3);
pub(crate) const DAY: DurationMillis = DurationMillis::from_secs(86_400);
const START_MS: u64 = 1_795_737_600_000;
const PRODUCT_COUNT: u64 = 8;

/// The buyers that send the reservation requests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BuyerMix {
    /// A new buyer for each request.
    New,
    /// A random choice among this many existing buyers.
    Existing(u64),
}

pub(crate) struct ShardFixture {
    pub(crate) shard: Shard,
    pub(crate) now: UnixMillis,
    pub(crate) outcomes: Vec<ApplyOutcome>,
    pub(crate) events: Vec<Event>,
    products: Vec<ProductId>,
    next_reservation_number: u64,
}

impl ShardFixture {
    /// Creates a shard whose products have the maximum stock and are paid for outside flashsale. An unpaid
    /// reservation expires after `hold_duration`.
    pub(crate) fn new(hold_duration: DurationMillis) -> ShardFixture {
        ShardFixture::with_terms(limits::STOCK_MAX, hold_duration, PaymentMode::External)
    }

    /// Creates a shard whose products have the given stock, hold duration and payment mode.
    pub(crate) fn with_terms(
        stock: u64,
        hold_duration: DurationMillis,
        payment_mode: PaymentMode,
    ) -> ShardFixture {
        let mut fixture = ShardFixture {
            shard: Shard::new(SHARD_ID),
            now: UnixMillis(START_MS),
            outcomes: Vec::new(),
            events: Vec::new(),
            products: (0..PRODUCT_COUNT).map(|number| parse_text(&format!("shoe-{number}.42"))).collect(),
            next_reservation_number: 0,
        };
        let init = Command::InitShard(InitShard { secret: [5; 16] });
        let put =
            |product: &ProductId| put_product_command(product.clone(), stock, hold_duration, payment_mode);
        let commands = [init].into_iter().chain(fixture.products.iter().map(put)).collect::<Vec<_>>();
        let batch = fixture.build_batch(commands.into_iter().map(Proposal::new).collect());
        fixture.apply(&batch);
        fixture
    }

    /// Activates the newest version of the state machine.
    pub(crate) fn with_latest_state_machine(mut self) -> ShardFixture {
        self.execute([Command::UpgradeStateMachine(UpgradeStateMachine {
            version: MAX_STATE_MACHINE_VERSION,
        })]);
        self
    }

    /// Subscribes an event consumer that never acknowledges, so that events are retained.
    pub(crate) fn subscribe_idle_consumer(&mut self) {
        let batch = self.build_batch(vec![Proposal::new(Command::Subscribe(parse_text("outside")))]);
        self.apply_expecting_success(&batch);
    }

    pub(crate) fn next_reservation_number(&self) -> u64 {
        self.next_reservation_number
    }

    pub(crate) fn product_id(&self, number: u64) -> &ProductId {
        &self.products[usize::try_from(number % PRODUCT_COUNT).expect("the product index fits in usize")]
    }

    /// Builds a batch at the current time.
    pub(crate) fn build_batch(&self, proposals: Vec<Proposal>) -> Batch {
        Batch { now: self.now, state_machine_version: self.shard.state_machine_version(), proposals }
    }

    /// Builds a batch of the next `count` reservation requests, optionally with idempotency keys.
    pub(crate) fn next_reserve_batch(
        &mut self,
        count: u64,
        buyers: BuyerMix,
        with_idempotency_keys: bool,
    ) -> Batch {
        let numbers = self.next_reservation_number..self.next_reservation_number + count;
        self.next_reservation_number = numbers.end;
        let proposals = numbers.map(|number| {
            let buyer = match buyers {
                BuyerMix::New => number,
                BuyerMix::Existing(population) => splitmix64(number) % population,
            };
            Proposal {
                key_fingerprint: with_idempotency_keys.then(|| fingerprint(number)),
                ..Proposal::new(self.reserve_command(number, buyer))
            }
        });
        self.build_batch(proposals.collect())
    }

    /// Builds the request with which buyer number `buyer` creates reservation number `number`.
    pub(crate) fn reserve_command(&self, number: u64, buyer: u64) -> Command {
        Command::Reserve(Reserve {
            reservation: reservation_id(number),
            order: order_id(number),
            product: parse_text(self.product_id(number)),
            buyer: parse_text(&format!("buyer-{buyer:08}")),
            quantity: 1,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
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
    pub(crate) fn apply_expecting_success(&mut self, batch: &Batch) -> Timing {
        let timing = self.apply(batch);
        let refused = self.outcomes.iter().find(|outcome| !matches!(outcome, ApplyOutcome::Done(_)));
        assert!(refused.is_none(), "{refused:?}");
        timing
    }

    /// Applies the commands as one batch and asserts that each was executed.
    pub(crate) fn execute(&mut self, commands: impl IntoIterator<Item = Command>) -> Timing {
        let batch = self.build_batch(commands.into_iter().map(Proposal::new).collect());
        self.apply_expecting_success(&batch)
    }

    /// Advances time by one millisecond and applies `count` reservation requests. The batch is built right
    /// before it is applied, so it is in the CPU cache, as a freshly decoded batch would be.
    pub(crate) fn reserve(&mut self, count: u64, buyers: BuyerMix, with_idempotency_keys: bool) -> Timing {
        self.now.0 += 1;
        let batch = self.next_reserve_batch(count, buyers, with_idempotency_keys);
        self.apply_expecting_success(&batch)
    }

    /// Reserves one unit per new buyer, until the fixture has built `total_count` reservation requests.
    pub(crate) fn fill_with_holds(&mut self, total_count: u64, with_idempotency_keys: bool) {
        while self.next_reservation_number < total_count {
            self.reserve(
                BATCH_SIZE.min(total_count - self.next_reservation_number),
                BuyerMix::New,
                with_idempotency_keys,
            );
        }
    }
}

pub(crate) fn reservation_id(number: u64) -> ReservationId {
    ReservationId::new(SHARD_ID, START_MS, splitmix64(number))
}

pub(crate) fn order_id(number: u64) -> OrderId {
    OrderId::new(SHARD_ID, START_MS, splitmix64(number))
}

/// Returns a distinct idempotency fingerprint for each number.
pub(crate) fn fingerprint(number: u64) -> IdempotencyFingerprint {
    let half = splitmix64(number).to_le_bytes();
    let [a, b, c, d, e, f, g, h] = half;
    IdempotencyFingerprint {
        scope_hash: [a, b, c, d, e, f, g, h, h, g, f, e, d, c, b, a],
        request_hash: [h; 16],
    }
}

/// Parses any of the engine's bounded text types.
pub(crate) fn parse_text<T: std::str::FromStr>(text: &str) -> T {
    text.parse().ok().expect("benchmark text should be valid")
}

pub(crate) fn usd(amount: u64) -> Money {
    Money { amount, currency: parse_text("usd") }
}

/// Maps a number to a unique pseudo-random number, using the splitmix64 finalizer (a bijection).
pub(crate) fn splitmix64(number: u64) -> u64 {
    let a = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let b = (a ^ (a >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let c = (b ^ (b >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    c ^ (c >> 31)
}

pub(crate) fn put_product_command(
    product: ProductId,
    stock: u64,
    hold_duration: DurationMillis,
    payment_mode: PaymentMode,
) -> Command {
    let terms = SaleTerms {
        name: parse_text("A shoe"),
        price: usd(100),
        stock,
        max_per_buyer: 1_000,
        max_per_buyer_in_group: None,
        hold_duration,
        opens_at: UnixMillis(START_MS),
        closes_at: None,
        payment_mode,
        lane_count: 1,
    };
    Command::PutProduct(Box::new(PutProduct { product, terms, if_revision: None }))
}
