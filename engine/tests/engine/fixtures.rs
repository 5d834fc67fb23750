//! Default values and helpers shared by the engine's tests.

use std::fmt::Debug;
use std::str::FromStr;

use engine::access::{AccessCommand, AccessMode, BeaconRound, DrawSettings, QueueSettings};
use engine::command::{Cancel, InitShard, PutProduct, Reserve, SaveProduct, UpgradeStateMachine};
use engine::limits::{self, IMAGE_PART_BYTES};
use engine::operator::{Activity, StaffRole, StaffToken};
use engine::quota::{QuotaTerms, SetQuota};
use engine::saga::PaymentParams;
use engine::storefront::{ImageFormat, ImageId, ImagePart, StorefrontCommand};
use engine::{
    ActivityId, AdjustmentId, ApplyOutcome, Batch, Command, DurationMillis, Event, EventBlock,
    IdempotencyFingerprint, Money, OrderId, PaymentMode, ProductDetails, Proposal, RefundId, ReservationId,
    ReturnId, SaleTerms, ScopedIdempotencyKey, Shard, ShardId, ShardResponse, SnapshotLoader, UnixMillis,
    snapshot,
};

/// Friday, 27 November 2026, midnight.
pub(crate) const START_TIME: UnixMillis = UnixMillis(1_795_737_600_000);
pub(crate) const SHARD_SECRET: [u8; 16] = [5; 16];
pub(crate) const INIT_SHARD: Command = Command::InitShard(InitShard { secret: SHARD_SECRET });
pub(crate) const UPGRADE_STATE_MACHINE_TO_V2: Command =
    Command::UpgradeStateMachine(UpgradeStateMachine { version: 2 });

/// Parses text that is known to be valid.
pub(crate) fn parse_valid<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("fixture text should be valid")
}

pub(crate) fn usd(amount: u64) -> Money {
    Money { amount, currency: parse_valid("usd") }
}

pub(crate) fn reservation_id(number: u64) -> ReservationId {
    ReservationId::new(ShardId(0), 0, number)
}

pub(crate) fn order_id(number: u64) -> OrderId {
    OrderId::new(ShardId(0), 0, number)
}

pub(crate) fn refund_id(number: u64) -> RefundId {
    RefundId::new(ShardId(0), 0, number)
}

pub(crate) fn return_id(number: u64) -> ReturnId {
    ReturnId::new(ShardId(0), 0, number)
}

pub(crate) fn adjustment_id(number: u64) -> AdjustmentId {
    AdjustmentId::new(ShardId(0), 0, number)
}

/// An entry of the activity log, with `number` as the time in its id.
pub(crate) fn activity(number: u64) -> Activity {
    let [operator, action, summary] = ["ann", "change", "A change"].map(parse_valid);
    let id = ActivityId::new(ShardId(0), number, 0);
    Activity { id, operator, action, summary, object: None, detail: None, amount: None }
}

/// The terms of a product that is on sale from the start.
///
/// Do not change the values: the files in `engine/tests/samples/` encode them.
pub(crate) fn sale_terms(stock: u64, max_per_buyer: u32) -> SaleTerms {
    SaleTerms {
        name: parse_valid("A thing"),
        price: usd(100),
        stock,
        max_per_buyer,
        max_per_buyer_in_group: None,
        hold_duration: DurationMillis::from_secs(600),
        opens_at: UnixMillis(0),
        closes_at: None,
        payment_mode: PaymentMode::External,
        lane_count: 1,
    }
}

pub(crate) fn put_product(product: &str, terms: SaleTerms) -> Command {
    Command::PutProduct(Box::new(PutProduct { product: parse_valid(product), terms, if_revision: None }))
}

pub(crate) fn put_product_with_waitlist(product: &str, terms: SaleTerms) -> Command {
    let put = PutProduct { product: parse_valid(product), terms, if_revision: None };
    let details = ProductDetails {
        has_waitlist: true,
        offer_duration: Some(DurationMillis::from_secs(120)),
        ..ProductDetails::default()
    };
    Command::SaveProduct(Box::new(SaveProduct { put, details, inherited: Default::default(), paused: None }))
}

pub(crate) fn set_quota(group: &str, name: &str, capacity: u64, products: &[&str]) -> Command {
    let terms = QuotaTerms { capacity, products: products.iter().copied().map(parse_valid).collect() };
    let terms = (!products.is_empty()).then_some(terms);
    Command::SetQuota(Box::new(SetQuota { group: parse_valid(group), name: parse_valid(name), terms }))
}

/// Wraps a command for a queue, waitlist or draw.
pub(crate) fn access_command(command: AccessCommand) -> Command {
    Command::Access(Box::new(command))
}

pub(crate) fn set_access_mode(group: &str, mode: AccessMode) -> Command {
    access_command(AccessCommand::SetMode { group: parse_valid(group), mode, force: false })
}

/// The settings of a queue that is open from the start.
///
/// Do not change the values: the files in `engine/tests/samples/` encode them.
pub(crate) fn queue_settings(max_active: u32) -> QueueSettings {
    QueueSettings {
        max_active,
        admit_per_minute: None,
        admission_duration: DurationMillis::from_secs(300),
        opens_at: None,
        max_waiting: limits::ACCESS_ENTRIES_MAX,
        paused: false,
        message: None,
    }
}

/// The access mode for a draw that accepts entries from the start.
///
/// Do not change the values: the files in `engine/tests/samples/` encode them.
pub(crate) fn draw_mode(closes_at: UnixMillis) -> AccessMode {
    let beacon_round = BeaconRound {
        chain_hash: [4; 32],
        round: 123,
        due_at: closes_at.after(DurationMillis::from_secs(300)),
    };
    AccessMode::Draw(DrawSettings {
        opens_at: None,
        closes_at,
        beacon_round,
        extension: Default::default(),
        offer_duration: None,
        message: None,
    })
}

/// A request to reserve one unit. Its reservation and order ids derive from `number`.
pub(crate) fn reserve_one_unit(number: u64, product: &str, buyer: &str) -> Reserve {
    Reserve {
        reservation: reservation_id(number),
        order: order_id(number),
        product: parse_valid(product),
        buyer: parse_valid(buyer),
        quantity: 1,
        metadata: Default::default(),
        reference: None,
        order_immediately: false,
        extras: Default::default(),
    }
}

pub(crate) fn payment_params(account: &str, method: &str) -> PaymentParams {
    PaymentParams {
        account: parse_valid(account),
        options: Default::default(),
        method: parse_valid(method),
        return_url: None,
    }
}

pub(crate) fn cancel_reservation_command(number: u64) -> Command {
    Command::Cancel(Cancel { reservation: reservation_id(number), buyer: None })
}

/// A proposal without a deadline. Every idempotency key gets the same principal and route.
///
/// Do not change the principal or route: the files in `engine/tests/samples/` encode them.
pub(crate) fn proposal(key: Option<u32>, command: Command) -> Proposal {
    let scoped_key = |key: u32| ScopedIdempotencyKey {
        principal: "anybody".into(),
        route: "POST /".into(),
        key: key.to_string(),
    };
    let key_fingerprint =
        key.map(|key| IdempotencyFingerprint::new(&SHARD_SECRET, &scoped_key(key), &command));
    Proposal { key_fingerprint, ..Proposal::new(command) }
}

/// The outcomes and events of some commands.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct ApplyOutput {
    pub(crate) outcomes: Vec<ApplyOutcome>,
    pub(crate) events: Vec<Event>,
}

impl ApplyOutput {
    #[track_caller]
    pub(crate) fn assert_all_succeeded(&self) {
        let outcomes = &self.outcomes;
        assert!(outcomes.iter().all(|outcome| matches!(outcome, ApplyOutcome::Done(_))), "{outcomes:?}");
    }
}

pub(crate) fn apply_batch(shard: &mut Shard, batch: &Batch) -> ApplyOutput {
    let mut applied = ApplyOutput::default();
    shard.apply(batch, &mut applied.outcomes, &mut applied.events);
    assert_eq!(applied.outcomes.len(), batch.proposals.len(), "one outcome per command");
    applied
}

/// Applies one batch under the shard's active state machine version.
pub(crate) fn apply(
    shard: &mut Shard,
    now: UnixMillis,
    proposals: impl IntoIterator<Item = Proposal>,
) -> ApplyOutput {
    let batch = Batch {
        now,
        state_machine_version: shard.state_machine_version(),
        proposals: proposals.into_iter().collect(),
    };
    apply_batch(shard, &batch)
}

/// Returns a shard with these rules that has applied `commands`.
pub(crate) fn shard_after(version: u16, commands: impl IntoIterator<Item = Command>) -> Shard {
    let mut shard = Shard::new(ShardId(0));
    let start = [INIT_SHARD, Command::UpgradeStateMachine(UpgradeStateMachine { version })];
    for command in start.into_iter().chain(commands) {
        apply(&mut shard, START_TIME, [Proposal::new(command)]).assert_all_succeeded();
    }
    shard
}

pub(crate) fn load_snapshot(
    shard: ShardId,
    chunks: impl IntoIterator<Item: AsRef<[u8]>>,
) -> Result<Shard, snapshot::Error> {
    let mut loader = SnapshotLoader::new(shard);
    chunks.into_iter().try_for_each(|chunk| loader.feed(chunk.as_ref()))?;
    loader.finish()
}

/// Returns a copy of the shard, loaded from its snapshot.
pub(crate) fn reload_from_snapshot(shard: &Shard) -> Shard {
    let loaded = load_snapshot(shard.id(), shard.snapshot().chunks()).expect("a fresh snapshot should load");
    assert_eq!(loaded.state_hash(), shard.state_hash(), "a loaded shard has the same hash");
    loaded
}

/// Returns whether `bytes` occur anywhere in the shard's encoded snapshot.
pub(crate) fn snapshot_contains(shard: &Shard, bytes: &[u8]) -> bool {
    shard.snapshot().chunks().any(|chunk| chunk.windows(bytes.len()).any(|window| window == bytes))
}

/// Takes the events that the shard has ready for writing to disk, and decodes them.
pub(crate) fn take_decoded_events(shard: &mut Shard) -> Vec<Event> {
    let blocks = shard.take_event_blocks();
    assert!(blocks.iter().all(EventBlock::is_well_formed), "every block should be well formed");
    let events = blocks.iter().flat_map(|block| block.events_after(0));
    events.collect::<Result<_, _>>().expect("every event should decode")
}

/// Fills in a payment's amount if it is missing, so that tests can compare responses across state machine
/// versions. Version 1 starts payments without a stored amount, which clients cannot notice.
pub(crate) fn with_payment_amount(mut response: ShardResponse) -> ShardResponse {
    if let ShardResponse::Reservation(view) = &mut response
        && let Some(payment) = &mut view.payment
    {
        payment.amount.0.get_or_insert(view.price.amount);
    }
    response
}

pub(crate) fn env_number(name: &str) -> Option<u64> {
    std::env::var_os(name)
        .map(|value| value.to_string_lossy().parse().expect("the variable must be a number"))
}

/// Returns how many of a randomized test's `usual` cases to run. `.ci/run` runs them all, and a plain `cargo test` a
/// fifth.
pub(crate) fn case_count(usual: u32) -> u32 {
    let runs_all = ["FLASHSALE_ALL_CASES", "FLASHSALE_FULL"].iter().any(|name| env_number(name) == Some(1));
    if runs_all { usual } else { usual.div_ceil(5) }
}

pub(crate) fn image_id(number: u16) -> ImageId {
    ImageId { format: ImageFormat::Png, hash: number.into() }
}

pub(crate) fn upload(image: u16, image_bytes: u32, index: u32) -> StorefrontCommand {
    let len = image_bytes.saturating_sub(index * IMAGE_PART_BYTES).min(IMAGE_PART_BYTES);
    let part = ImagePart { image: image_id(image), index, bytes: vec![7; len as usize].into() };
    StorefrontCommand::Upload { image_bytes, part }
}

pub(crate) fn create_token(number: u8, name: &str) -> Command {
    Command::CreateToken(Box::new(StaffToken {
        name: parse_valid(name),
        role: StaffRole::Support,
        credential: [number; 16],
        session_proof: [1; 16],
        session_key: [2; 16],
        created_by: parse_valid("admin"),
        created_at: START_TIME,
    }))
}
