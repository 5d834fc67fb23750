//! Writes a data directory whose sales ended days ago. A release binary's clock cannot be shifted, so this
//! module runs the engine directly, with past timestamps.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use engine::command::{Confirm, InitShard, PutProduct, Reserve, UpgradeStateMachine};
use engine::{
    ApplyOutcome, Batch, Command, DurationMillis, IdempotencyFingerprint, MAX_STATE_MACHINE_VERSION,
    Metadata, Money, OmittedIfDefault, OrderId, PaymentMode, ProductId, Proposal, ReservationId, SaleTerms,
    Shard, ShardId, UnixMillis,
};
use openraft::{BasicNode, Membership};
use raft::data_dir::{DataDir, DataDirOwner};
use raft::disk::{Disk, RealDisk};
use raft::snapshot::SnapshotStore;
use raft::types::{LeaderId, LogId, SnapshotMeta, StoredMembership};

use crate::load::SHIPPING_METADATA;

const DAY_MS: u64 = 86_400_000;
/// Orders per batch. Batches are a millisecond apart.
const ORDERS_PER_BATCH: usize = 100;

pub(crate) fn buyer_id(number: u64) -> String {
    format!("buyer-{number:012}")
}

/// Creates the data directory of a single-node cluster, with one archived product per shard and `order_count`
/// paid orders in total. The orders' reservations and idempotency keys have already expired.
pub(crate) fn write_data_dir(path: &Path, owner: &DataDirOwner, peer_address: &str, order_count: u64) {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk);
    let data_dir = DataDir::open(&disk, path, owner).expect("the data directory is created");
    let snapshot_store =
        SnapshotStore::open(disk, &data_dir.snapshot_dir()).expect("the snapshot store opens");
    // Imitate a directory restored from a backup: the snapshots have term 0 and contain the Raft membership.
    let last_log_id = Some(LogId::new(LeaderId { term: 0, node_id: 0 }, 1));
    let nodes = BTreeMap::from([(owner.node, BasicNode::new(peer_address))]);
    let membership = Membership::new(vec![[owner.node].into()], nodes).expect("the voter has an address");
    let meta = SnapshotMeta { last_log_id, last_membership: StoredMembership::new(last_log_id, membership) };
    let write_shard = |id: ShardId| {
        let buyer_numbers = Vec::from_iter((u64::from(id.0)..order_count).step_by(owner.shard_count.into()));
        let shard = run_sale(id, owner.shard_count, &buyer_numbers);
        let mut writer = snapshot_store.create(id, meta.clone()).expect("the snapshot is created");
        for chunk in shard.snapshot().chunks() {
            let length = u32::try_from(chunk.len()).expect("chunks are small").to_le_bytes();
            writer.write(&length).and_then(|()| writer.write(&chunk)).expect("the chunk is written");
        }
        writer.finish().expect("the snapshot is written");
    };
    std::thread::scope(|scope| {
        for id in 0..owner.shard_count {
            scope.spawn(move || write_shard(ShardId(id)));
        }
    });
}

fn run_sale(shard_id: ShardId, shard_count: u16, buyer_numbers: &[u64]) -> Shard {
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is set").as_secs() * 1_000;
    let (mut shard, opens_at) = (Shard::new(shard_id), now_ms - 5 * DAY_MS);
    let product: ProductId =
        crate::nodes::product_id_on_shard("ticket", shard_id.0, shard_count).parse().expect("a product id");
    let price = Money { amount: 1_999, currency: "usd".parse().expect("a currency") };
    let terms = SaleTerms {
        name: "Ticket".parse().expect("a name"),
        price,
        stock: buyer_numbers.len() as u64,
        max_per_buyer: 1,
        max_per_buyer_in_group: None,
        hold_duration: DurationMillis::from_secs(600),
        opens_at: UnixMillis::default(),
        closes_at: None,
        payment_mode: PaymentMode::External,
        lane_count: 1,
    };
    for command in [
        Command::InitShard(InitShard { secret: pseudo_random_bits(shard_id.0.into()).to_le_bytes() }),
        Command::UpgradeStateMachine(UpgradeStateMachine { version: MAX_STATE_MACHINE_VERSION }),
        Command::PutProduct(Box::new(PutProduct { product: product.clone(), terms, if_revision: None })),
    ] {
        apply(&mut shard, opens_at, vec![Proposal::new(command)]);
    }
    for (now, buyers) in (opens_at..).zip(buyer_numbers.chunks(ORDERS_PER_BATCH)) {
        let purchases =
            buyers.iter().flat_map(|&buyer| purchase_proposals(shard_id, now, &product, price, buyer));
        apply(&mut shard, now, purchases.collect());
    }
    apply(&mut shard, now_ms - 4 * DAY_MS, vec![Proposal::new(Command::ArchiveProduct(product))]);
    apply(&mut shard, now_ms - DAY_MS, Vec::new());
    assert_eq!(
        (shard.order_count(), shard.next_purge_time()),
        (buyer_numbers.len(), None),
        "only the orders are left"
    );
    shard
}

/// Returns the two commands of a purchase: a reservation with an idempotency key, and the confirmation of its
/// payment.
fn purchase_proposals(
    shard: ShardId,
    now_ms: u64,
    product: &ProductId,
    amount_paid: Money,
    buyer_number: u64,
) -> [Proposal; 2] {
    let bits = pseudo_random_bits(buyer_number);
    let [high, low] =
        [bits >> 64, bits & u128::from(u64::MAX)].map(|half| u64::try_from(half).expect("64 bits"));
    let (reservation, order) = (ReservationId::new(shard, now_ms, high), OrderId::new(shard, now_ms, low));
    let reserve = Command::Reserve(Reserve {
        reservation,
        order,
        product: product.clone(),
        buyer: buyer_id(buyer_number).parse().expect("a buyer id"),
        quantity: 1,
        metadata: OmittedIfDefault(Metadata::from_sorted(&SHIPPING_METADATA).expect("valid metadata")),
        reference: None,
        order_immediately: false,
        extras: Default::default(),
    });
    let key_fingerprint =
        Some(IdempotencyFingerprint { scope_hash: bits.to_le_bytes(), request_hash: bits.to_be_bytes() });
    let payment = format!("payment-{buyer_number}").parse().expect("a payment reference");
    let confirm = Command::Confirm(Confirm {
        reservation,
        buyer: None,
        order,
        payment,
        paid: amount_paid,
        options: Default::default(),
    });
    [Proposal { key_fingerprint, ..Proposal::new(reserve) }, Proposal::new(confirm)]
}

/// Spreads consecutive numbers over 128 bits, to imitate random ids. The server indexes orders by id when it
/// archives them, and consecutive ids would make that work unrealistically cheap.
fn pseudo_random_bits(number: u64) -> u128 {
    (u128::from(number) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)
}

fn apply(shard: &mut Shard, now_ms: u64, proposals: Vec<Proposal>) {
    let batch =
        Batch { now: UnixMillis(now_ms), state_machine_version: shard.state_machine_version(), proposals };
    let mut outcomes = Vec::new();
    shard.apply_without_events(&batch, &mut outcomes);
    assert!(outcomes.iter().all(|outcome| matches!(outcome, ApplyOutcome::Done(_))), "{outcomes:?}");
}
