use engine::archive::{ArchiveOrders, RestoreOrder};
use engine::command::{InitShard, PutProduct, Reserve, UpgradeStateMachine};
use engine::{
    Batch, Command, DurationMillis, MAX_STATE_MACHINE_VERSION, Money, OrderId, PaymentMode, ProductId,
    Proposal, ReservationId, SaleTerms, Shard, UnixMillis,
};
use raft::disk::RealDisk;

use super::index::{OrderKey, PositionsByFile};
use super::*;
use crate::base::config::IndexStorage;

const SHARD: ShardId = ShardId(0);
const INDEX_ENTRY_BUILDER: IndexEntryBuilder = IndexEntryBuilder { shard: SHARD, hash_key: [7; 16] };
const TWO_DAYS: UnixMillis = UnixMillis(48 * 3_600_000);

/// A shard with one archive file, which holds one order for each of three buyers.
struct Fixture {
    shard: Shard,
    orders: Vec<ArchivedOrder>,
    file_bytes: Vec<u8>,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::with_orders(3)
    }

    fn with_orders(count: u64) -> Fixture {
        let mut shard = Shard::new(SHARD);
        let product: ProductId = "ticket".parse().expect("valid id");
        let terms = SaleTerms {
            name: "Ticket".parse().expect("valid name"),
            price: Money { amount: 0, currency: "usd".parse().expect("valid currency") },
            stock: 10,
            max_per_buyer: 1,
            max_per_buyer_in_group: None,
            hold_duration: DurationMillis::from_secs(600),
            opens_at: UnixMillis(0),
            closes_at: None,
            payment_mode: PaymentMode::None,
            lane_count: 1,
        };
        let reserve = |number| {
            Command::Reserve(Reserve {
                reservation: ReservationId::new(SHARD, 1, number),
                order: OrderId::new(SHARD, 1, number),
                product: product.clone(),
                buyer: format!("buyer-{number}@example.org").parse().expect("valid id"),
                quantity: 1,
                metadata: Default::default(),
                reference: None,
                order_immediately: true,
                extras: Default::default(),
            })
        };
        let setup = [
            Command::InitShard(InitShard { secret: INDEX_ENTRY_BUILDER.hash_key }),
            Command::UpgradeStateMachine(UpgradeStateMachine { version: MAX_STATE_MACHINE_VERSION }),
            Command::PutProduct(Box::new(PutProduct { product: product.clone(), terms, if_revision: None })),
        ];
        setup
            .into_iter()
            .chain((0..count).map(reserve))
            .for_each(|command| apply(&mut shard, UnixMillis(1), command));
        apply(&mut shard, TWO_DAYS, Command::ArchiveProduct(product));
        let orders = shard.snapshot().into_archive_files(TWO_DAYS).next().expect("the orders are settled");
        let file_bytes = format::encode(orders.iter().map(Some));
        let id = ArchiveFileId { number: 0, version: 0, checksum: format::checksum(&file_bytes) };
        apply(&mut shard, TWO_DAYS, Command::ArchiveOrders(Box::new(ArchiveOrders::new(id, &orders))));
        Fixture { shard, orders, file_bytes }
    }

    fn manifest_entry(&self) -> ArchiveFile {
        ArchiveFile::clone(self.shard.archive_manifest().file(0).expect("the file is listed"))
    }
}

fn apply(shard: &mut Shard, now: UnixMillis, command: Command) {
    let proposals = vec![Proposal { command, key_fingerprint: None, not_after: now }];
    shard.apply_without_events(
        &Batch { now, state_machine_version: shard.state_machine_version(), proposals },
        &mut Vec::new(),
    );
}

#[test]
fn only_canonical_file_names_are_parsed() {
    let id = ArchiveFileId { number: 3, version: 12, checksum: [0x0a; 16] };
    assert_eq!(file_name(id), "3-12-0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a.orders");
    assert_eq!(parse_file_name(&file_name(id)), Some(id));
    for name in ["unfinished", "3-12.orders", "3-12-0a.orders", &format!("+{}", file_name(id))] {
        assert_eq!(parse_file_name(name), None, "{name}");
    }
}

#[test]
fn every_changed_bit_and_truncation_is_detected() {
    let Fixture { orders, file_bytes, .. } = Fixture::new();
    let content: Vec<_> = orders.into_iter().map(Some).collect();
    assert_eq!(format::decode_without_manifest(&file_bytes).expect("intact"), content);
    for offset in 0..file_bytes.len() {
        assert!(format::decode_without_manifest(&file_bytes[..offset]).is_err(), "truncated to {offset}");
        for bit in 0..8 {
            let mut damaged = file_bytes.clone();
            damaged[offset] ^= 1 << bit;
            assert!(format::decode_without_manifest(&damaged).is_err(), "bit {bit} of byte {offset}");
        }
    }
}

/// Corrupts one byte of the table at the start of an archive file, or one byte of an order record. Recomputes
/// the checksum so that the corrupt data reaches the decoder.
#[test]
fn decoding_corrupt_tables_and_records_does_not_panic() {
    let Fixture { orders, file_bytes, .. } = Fixture::new();
    let table_end = format::offset_table_bytes(orders.len()) - 4;
    for seed in 0..5_000_u32 {
        let [offset, value, ..] = format::checksum(&seed.to_le_bytes());
        let mut file = file_bytes.clone();
        file[usize::from(offset) % table_end] = value;
        let crc = crc32c::crc32c(&file[..table_end]).to_le_bytes();
        file[table_end..table_end + 4].copy_from_slice(&crc);
        drop(format::decode_without_manifest(&file));

        let mut order = engine::codec::encode(&orders[0]);
        let offset = usize::from(offset) % order.len();
        order[offset] = value;
        drop(format::decode_record(&[&crc32c::crc32c(&order).to_le_bytes()[..], &order].concat()));
    }
}

#[test]
fn backup_accepts_only_a_file_that_matches_the_manifest() {
    let fixture = Fixture::new();
    let (file, other_totals) =
        (fixture.manifest_entry(), ArchiveFile { totals: Default::default(), ..fixture.manifest_entry() });
    for refused in
        [verify_file(&file, &fixture.file_bytes[1..]), verify_file(&other_totals, &fixture.file_bytes)]
    {
        assert_eq!(refused.map_err(|error| error.kind()), Err(io::ErrorKind::InvalidData));
    }
    verify_file(&file, &fixture.file_bytes).expect("the file is intact");
}

#[test]
fn rewriting_a_file_removes_its_old_version_and_index_entries() {
    let (mut fixture, dir) = (Fixture::new(), tempfile::tempdir().expect("a directory"));
    let archive = Archive::open(Arc::new(RealDisk), dir.path(), 1, IndexStorage::Memory).expect("opens");
    let (shard, index) = (archive.shard(SHARD), &*archive.index);
    let update_index = |state: &Shard| {
        index::update_index_and_delete_obsolete_files(
            shard,
            index,
            INDEX_ENTRY_BUILDER,
            state.archive_manifest(),
        )
    };
    let [restored_order_key, kept_order_key] =
        [1, 2].map(|position| OrderKey::SearchTerm(fixture.orders[position].buyer().to_string()));
    let (old_id, old_manifest) = (fixture.manifest_entry().id, fixture.shard.archive_manifest().clone());
    shard.files.write(old_id, &fixture.file_bytes).expect("written");
    index.open().expect("opens");
    assert!(
        index.find(INDEX_ENTRY_BUILDER, &old_manifest, &restored_order_key).is_err(),
        "an incomplete index gives no answer"
    );
    assert!(update_index(&fixture.shard).expect("indexed"));
    assert_eq!(
        index.find(INDEX_ENTRY_BUILDER, &old_manifest, &restored_order_key).expect("covered"),
        PositionsByFile::from([(0, vec![1])])
    );

    let restore = RestoreOrder { file: old_id, position: 1, order: fixture.orders[1].clone() };
    apply(&mut fixture.shard, TWO_DAYS, Command::RestoreOrder(Box::new(restore)));
    let bytes = format::encode([Some(&fixture.orders[0]), None, Some(&fixture.orders[2])].into_iter());
    let new_id = ArchiveFileId { number: 0, version: 2, checksum: format::checksum(&bytes) };
    shard.files.write(new_id, &bytes).expect("written");
    update_index(&fixture.shard).expect("nothing to do");
    assert_eq!(shard.files.ids(), [old_id, new_id], "a file that may still be listed is kept");

    apply(&mut fixture.shard, TWO_DAYS, Command::RewriteArchiveFile(new_id));
    assert!(update_index(&fixture.shard).expect("updated"));
    assert_eq!(shard.files.ids(), [new_id]);
    let find = |key| index.find(INDEX_ENTRY_BUILDER, fixture.shard.archive_manifest(), key).expect("covered");
    assert_eq!(
        (find(&restored_order_key), find(&kept_order_key)),
        (PositionsByFile::new(), PositionsByFile::from([(0, vec![2])]))
    );
    assert!(
        index.find(INDEX_ENTRY_BUILDER, &old_manifest, &restored_order_key).is_err(),
        "the old state has an order that is gone"
    );
}

#[test]
fn file_that_takes_the_number_of_a_lost_one_is_indexed() {
    let dir = tempfile::tempdir().expect("a directory");
    let archive = Archive::open(Arc::new(RealDisk), dir.path(), 1, IndexStorage::Memory).expect("opens");
    let shard = archive.shard(SHARD);
    let current = Fixture::with_orders(3);
    for fixture in [&Fixture::with_orders(1), &current] {
        shard.files.write(fixture.manifest_entry().id, &fixture.file_bytes).expect("written");
        let manifest = fixture.shard.archive_manifest();
        index::update_index_and_delete_obsolete_files(shard, &archive.index, INDEX_ENTRY_BUILDER, manifest)
            .expect("indexed");
    }

    let key = OrderKey::Buyer(current.orders[2].buyer().clone());
    let found = archive.index.find(INDEX_ENTRY_BUILDER, current.shard.archive_manifest(), &key);
    assert_eq!(found.expect("covered"), PositionsByFile::from([(0, vec![2])]));
}

#[test]
fn index_of_the_previous_release_gains_search_terms() {
    let (fixture, dir) = (Fixture::new(), tempfile::tempdir().expect("a directory"));
    let archive = Archive::open(Arc::new(RealDisk), dir.path(), 1, IndexStorage::Disk).expect("opens");
    let (shard, index, manifest) = (archive.shard(SHARD), &*archive.index, fixture.shard.archive_manifest());
    shard.files.write(fixture.manifest_entry().id, &fixture.file_bytes).expect("written");
    let key = OrderKey::SearchTerm("buyer-1@example.org".to_owned());
    // The second round is an upgrade after a rollback, during which entries could have become stale.
    for table in ["files", "files-2"] {
        let database = redb::Database::create(dir.path().join("archive/index.redb")).expect("opens");
        let transaction = database.begin_write().expect("writable");
        let files = redb::TableDefinition::<(u16, u64), u64>::new(table);
        transaction.open_table(files).expect("opens").insert((SHARD.0, 0), 0).expect("written");
        transaction.commit().expect("committed");
        drop(database);
        index.open().expect("opens");
        assert!(index.find(INDEX_ENTRY_BUILDER, manifest, &key).is_err(), "an old index gives no answer");
        index::update_index_and_delete_obsolete_files(shard, index, INDEX_ENTRY_BUILDER, manifest)
            .expect("indexed");
        index.close();
        index.open().expect("opens");
        let found = index.find(INDEX_ENTRY_BUILDER, manifest, &key).expect("covered");
        assert_eq!(found, PositionsByFile::from([(0, vec![1])]));
        index.close();
    }
}

#[tokio::test]
async fn removed_shard_leaves_no_files_or_index_entries() {
    let (fixture, dir) = (Fixture::new(), tempfile::tempdir().expect("a directory"));
    let archive = Archive::open(Arc::new(RealDisk), dir.path(), 2, IndexStorage::Memory).expect("opens");
    let (index, manifest) = (&*archive.index, fixture.shard.archive_manifest());
    let builders = [INDEX_ENTRY_BUILDER, IndexEntryBuilder { shard: ShardId(1), ..INDEX_ENTRY_BUILDER }];
    for builder in builders {
        let shard = archive.shard(builder.shard);
        shard.files.write(fixture.manifest_entry().id, &fixture.file_bytes).expect("written");
        index::update_index_and_delete_obsolete_files(shard, index, builder, manifest).expect("indexed");
    }
    archive.remove_shard(SHARD).await.expect("removed");
    let key = OrderKey::Buyer(fixture.orders[0].buyer().clone());
    assert_eq!(builders.map(|builder| archive.shard(builder.shard).files.ids().len()), [0, 1]);
    assert_eq!(
        builders.map(|builder| index.find(builder, manifest, &key).is_ok()),
        [false, true],
        "coverage"
    );
    let empty_shard = Shard::new(SHARD);
    let entry_counts = builders
        .map(|builder| index.find(builder, empty_shard.archive_manifest(), &key).expect("covered").len());
    assert_eq!(entry_counts, [0, 1]);
}
