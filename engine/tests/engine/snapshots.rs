//! Tests shard snapshots. Loading a snapshot that is corrupt, truncated, reordered or from another shard must
//! return an error or the original state, and must never panic.

use engine::command::{InitShard, Reserve, UpgradeStateMachine};
use engine::record_lists::{self, ListFilter, ShardListIndex};
use engine::snapshot::Error;
use engine::{
    Batch, Command, INITIAL_STATE_MACHINE_VERSION, Metadata, PaymentMode, Proposal, Query, SaleTerms, Shard,
    ShardId, ShardResponse, SnapshotLoader, UnixMillis, codec,
};

use crate::fixtures::{
    self, INIT_SHARD, START_TIME, apply, order_id, proposal, put_product, reload_from_snapshot,
    reservation_id, reserve_one_unit, sale_terms, usd,
};
use crate::sample_shards::{SHARD, shard_with_payments as shard, snapshot_chunks};

fn load_chunks(chunks: &[Vec<u8>]) -> Result<Shard, Error> {
    fixtures::load_snapshot(SHARD, chunks)
}

fn without_chunk(chunks: &[Vec<u8>], index: usize) -> Vec<Vec<u8>> {
    let mut chunks = chunks.to_vec();
    chunks.remove(index);
    chunks
}

#[test]
fn snapshot_round_trips() {
    let shard = shard();
    let loaded = reload_from_snapshot(&shard);
    assert_eq!(loaded.state_hash(), shard.state_hash());
    assert_eq!(loaded.recompute_state_hash(), shard.state_hash());
    assert_eq!(loaded.event_sequence(), shard.event_sequence());
    assert_eq!(loaded.next_deadline(), shard.next_deadline());
    assert!(loaded.products().eq(shard.products()));
    assert_eq!(loaded.snapshot().audit_stock(None), shard.snapshot().audit_stock(None));
    assert_eq!(loaded.snapshot().audit_payments(None), shard.snapshot().audit_payments(None));
    assert_eq!(loaded.alarms(), shard.alarms());
    assert!(loaded.payment_tasks(None).eq(shard.payment_tasks(None)));
    assert!(shard.payment_tasks(None).count() > 4);
}

#[test]
fn large_metadata_does_not_make_large_chunks() {
    let metadata =
        Metadata::new((0..15).map(|key| (key.to_string(), "x".repeat(500))).collect()).expect("metadata");
    let free = SaleTerms { payment_mode: PaymentMode::None, price: usd(0), ..sale_terms(250, 1) };
    let setup = [put_product("held", sale_terms(250, 1)), put_product("ordered", free)];
    let attempts = (0..500).map(|number| {
        let product = if number < 250 { "held" } else { "ordered" };
        let attempt = reserve_one_unit(number, product, &number.to_string());
        let metadata = codec::OmittedIfDefault(metadata.clone());
        Command::Reserve(Reserve { metadata, order_immediately: number >= 250, ..attempt })
    });
    let shard = fixtures::shard_after(engine::MAX_STATE_MACHINE_VERSION, setup.into_iter().chain(attempts));

    let chunks = snapshot_chunks(&shard);
    assert!(chunks.iter().map(Vec::len).sum::<usize>() > 500 * 7_500);
    assert!(chunks.iter().all(|chunk| chunk.len() < 300 << 10));
    assert_eq!(reload_from_snapshot(&shard).state_hash(), shard.state_hash());
}

#[test]
fn loaded_shard_reports_pending_payment_tasks_as_changed_once() {
    let mut loaded = reload_from_snapshot(&shard());
    let changed = loaded.take_changed_tasks();
    let pending_tasks = changed.into_iter().filter(|saga| !saga.tasks.is_empty()).collect::<Vec<_>>();
    assert_eq!(pending_tasks, loaded.payment_tasks(None).collect::<Vec<_>>());
    assert!(loaded.take_changed_tasks().is_empty());
}

#[test]
fn listed_reservations_and_orders_match_queries_by_id() {
    let shard = shard();
    let lists = ShardListIndex::new(shard.snapshot());
    for view in record_lists::list_reservations([&lists], &ListFilter::default(), None, usize::MAX).items {
        let response = shard.query(&Query::Reservation(view.id, None));
        assert_eq!(response, Ok(ShardResponse::Reservation(Box::new(view))));
    }
    for view in record_lists::list_orders([&lists], &ListFilter::default(), None, usize::MAX).items {
        assert_eq!(shard.query(&Query::Order(view.id, None)), Ok(ShardResponse::Order(Box::new(view))));
    }
}

#[test]
fn loaded_shard_reports_products_as_changed_once() {
    let mut loaded = reload_from_snapshot(&shard());
    let product_ids = loaded.products().map(|view| view.id).collect::<Vec<_>>();
    let mut changed = loaded.take_changed_products().into_iter().map(|view| view.id).collect::<Vec<_>>();
    changed.sort();
    assert_eq!(changed, product_ids);
    assert!(loaded.take_changed_products().is_empty());
}

#[test]
fn every_bit_flip_is_detected() {
    let shard = shard();
    let chunks = snapshot_chunks(&shard);
    let mut undetected_count = 0;
    for (index, chunk) in chunks.iter().enumerate() {
        for offset in 0..chunk.len() {
            for bit in 0..8 {
                let mut corrupted = chunks.clone();
                corrupted[index][offset] ^= 1 << bit;
                if let Ok(loaded) = load_chunks(&corrupted) {
                    assert_eq!(
                        loaded.recompute_state_hash(),
                        shard.state_hash(),
                        "chunk {index}, byte {offset}, bit {bit}"
                    );
                    undetected_count += 1;
                }
            }
        }
    }
    assert_eq!(undetected_count, 0, "every bit flip in this sample should be detected");
}

#[test]
fn loader_does_not_panic_on_chunks_after_an_error() {
    let chunks = snapshot_chunks(&shard());
    for index in 0..chunks.len() {
        for offset in 0..chunks[index].len() {
            let mut loader = SnapshotLoader::new(SHARD);
            for (number, chunk) in chunks.iter().enumerate() {
                let mut chunk = chunk.clone();
                if number == index {
                    chunk[offset] = chunk[offset].wrapping_add(0x5b);
                }
                // The loader must not panic even if the caller ignores its errors.
                let _ = loader.feed(&chunk);
            }
            let _ = loader.finish();
        }
    }
}

#[test]
fn truncated_chunk_is_an_error() {
    let chunks = snapshot_chunks(&shard());
    for (index, chunk) in chunks.iter().enumerate() {
        for len in 0..chunk.len() {
            let mut corrupted = chunks.clone();
            corrupted[index].truncate(len);
            assert!(load_chunks(&corrupted).is_err(), "chunk {index} truncated to {len} bytes");
        }
    }
}

#[test]
fn missing_repeated_and_swapped_chunks_are_errors() {
    let chunks = snapshot_chunks(&shard());
    for index in 0..chunks.len() {
        assert!(load_chunks(&without_chunk(&chunks, index)).is_err(), "without chunk {index}");
        let mut repeated = chunks.clone();
        repeated.insert(index, chunks[index].clone());
        assert!(load_chunks(&repeated).is_err(), "chunk {index} twice");
        for other in index + 1..chunks.len() {
            let mut swapped = chunks.clone();
            swapped.swap(index, other);
            assert!(load_chunks(&swapped).is_err(), "chunks {index} and {other} swapped");
        }
    }
    assert!(matches!(load_chunks(&[]), Err(Error::OutOfOrder)));
}

#[test]
fn duplicate_records_are_detected_after_their_last_chunk() {
    let chunks = snapshot_chunks(&shard());
    // A chunk's second byte tags the kind of record that it holds: 2 is buyers, 3 reservations and 4 orders.
    for tag in [2, 3, 4] {
        let index = chunks.iter().position(|chunk| chunk[1] == tag).expect("the sample has every kind");
        let mut repeated = chunks.clone();
        repeated.insert(index, chunks[index].clone());
        assert_eq!(load_chunks(&repeated).err(), Some(Error::DuplicateId), "section {tag}");
    }
    // Tag 7 is idempotency records, which must be in order of age. Use a shard whose records all have the
    // same age, so that the repeated chunk is refused as a duplicate and not as out of order.
    let mut chunks = crate::sample_shards::snapshot_chunks(&shard_with_orders(2));
    let index = chunks.iter().position(|chunk| chunk[1] == 7).expect("the shard has idempotency records");
    chunks.insert(index, chunks[index].clone());
    assert_eq!(load_chunks(&chunks).err(), Some(Error::DuplicateId));
}

/// Returns a proposal that orders one unit of a product that costs nothing. Its ids and idempotency key are
/// derived from `number`. The product is limited to one unit per buyer, so a buyer's second order is refused.
fn order_proposal(number: u32, buyer: u32) -> Proposal {
    let reserve = reserve_one_unit(number.into(), "free", &format!("buyer-{buyer}"));
    proposal(Some(number), Command::Reserve(Reserve { order_immediately: true, ..reserve }))
}

fn shard_with_orders(count: u32) -> Shard {
    let mut shard = Shard::new(SHARD);
    let product = put_product(
        "free",
        SaleTerms { payment_mode: PaymentMode::None, price: usd(0), ..sale_terms(1_000_000, 1) },
    );
    apply(&mut shard, START_TIME, [INIT_SHARD, product].map(Proposal::new)).assert_all_succeeded();
    apply(&mut shard, START_TIME, (0..count).map(|number| order_proposal(number, number)))
        .assert_all_succeeded();
    shard
}

/// A shard that is loaded from a snapshot builds its indexes in bulk, and must behave like the original. The
/// test uses enough orders that each kind of record spans several chunks, and that each partition of an index
/// gets several entries.
#[test]
fn indexes_built_in_bulk_answer_like_those_built_by_commands() {
    const ORDER_COUNT: u32 = 7_000;
    let original = shard_with_orders(ORDER_COUNT);
    let [loaded, original] = [reload_from_snapshot(&original), original].map(|mut shard| {
        let queries = (0..u64::from(ORDER_COUNT) + 10).flat_map(|number| {
            [Query::Reservation(reservation_id(number), None), Query::Order(order_id(number), None)]
        });
        let responses = Vec::from_iter(queries.map(|query| shard.query(&query)));
        // For each order, send a retry, a new request by the same buyer, and a request by a new buyer.
        let proposals = (0..ORDER_COUNT).flat_map(|n| {
            [
                order_proposal(n, n),
                order_proposal(ORDER_COUNT + n, n),
                order_proposal(2 * ORDER_COUNT + n, ORDER_COUNT + n),
            ]
        });
        let applied = apply(&mut shard, START_TIME, proposals);
        assert_eq!(shard.order_count(), 2 * ORDER_COUNT as usize);
        (responses, applied, shard.state_hash())
    });
    assert!(loaded == original);
}

#[test]
fn wrong_shard_and_unknown_format_have_distinct_errors() {
    let chunks = snapshot_chunks(&shard());
    let mut loader = SnapshotLoader::new(ShardId(4));
    assert_eq!(loader.feed(&chunks[0]), Err(Error::WrongShard { found: SHARD, expected: ShardId(4) }));
    let mut newer_format_chunk = chunks[0].clone();
    newer_format_chunk[0] = 2;
    let unknown_format = Error::Codec(codec::Error::UnknownFormat { found: 2 });
    assert_eq!(SnapshotLoader::new(SHARD).feed(&newer_format_chunk), Err(unknown_format));
}

#[test]
fn loader_rejects_unsupported_state_machine_version() {
    let mut shard = Shard::new(SHARD).with_max_state_machine_version(2);
    let init = Command::InitShard(InitShard { secret: [7; 16] });
    let commands = [init, Command::UpgradeStateMachine(UpgradeStateMachine { version: 2 })];
    let batch =
        Batch { now: UnixMillis(1), state_machine_version: 1, proposals: commands.map(Proposal::new).into() };
    assert_eq!(batch.activated_state_machine_version(), Some(2));
    shard.apply(&batch, &mut Vec::new(), &mut Vec::new());
    assert_eq!(shard.state_machine_version(), 2);
    let chunks = snapshot_chunks(&shard);
    assert_eq!(
        SnapshotLoader::new(SHARD).with_max_state_machine_version(1).feed(&chunks[0]),
        Err(Error::UnsupportedStateMachineVersion { found: 2, max_supported: 1 })
    );
    let mut loader = SnapshotLoader::new(SHARD).with_max_state_machine_version(2);
    chunks.iter().for_each(|chunk| loader.feed(chunk).expect("the loader supports rules version 2"));
    assert_eq!(loader.finish().expect("a fresh snapshot should load").state_hash(), shard.state_hash());
}

#[test]
fn snapshot_ignores_later_changes() {
    let mut shard = shard();
    let snapshot = shard.snapshot();
    let (hash_before, sequence) = (shard.state_hash(), shard.event_sequence());
    let later_batch = Batch {
        now: UnixMillis(shard.now().0 + 10_000_000_000),
        state_machine_version: INITIAL_STATE_MACHINE_VERSION,
        proposals: Vec::new(),
    };
    shard.apply(&later_batch, &mut Vec::new(), &mut Vec::new());
    assert_ne!(shard.state_hash(), hash_before);
    assert_eq!((snapshot.state_hash(), snapshot.recompute_state_hash()), (hash_before, hash_before));
    let loaded = load_chunks(&snapshot.chunks().collect::<Vec<_>>()).expect("a fresh snapshot should load");
    assert_eq!((loaded.state_hash(), loaded.event_sequence()), (hash_before, sequence));
}

#[test]
fn snapshot_can_be_encoded_on_another_thread() {
    let shard = shard();
    let snapshot = shard.snapshot();
    let encoded = std::thread::scope(|scope| scope.spawn(|| snapshot.chunks().collect::<Vec<_>>()).join());
    assert_eq!(encoded.expect("the thread does not panic"), snapshot_chunks(&shard));
}

#[test]
fn shard_snapshot_and_loader_are_send() {
    fn assert_send<T: Send + 'static>() {}
    assert_send::<Shard>();
    assert_send::<engine::StateSnapshot>();
    assert_send::<SnapshotLoader>();
}

#[test]
fn replicas_restored_with_different_options_follow_their_leader_and_resume_in_steps() {
    use crate::fixtures::{self, START_TIME, apply};
    let (mut backup, step) = (Shard::new(SHARD), engine::limits::DUE_TIMERS_MAX as u64);
    let setup = [fixtures::INIT_SHARD, fixtures::put_product("x", fixtures::sale_terms(2 * step, 1))];
    apply(&mut backup, START_TIME, setup.map(Proposal::new));
    let reserve = |number: u64| {
        Proposal::new(Command::Reserve(fixtures::reserve_one_unit(number, "x", &number.to_string())))
    };
    apply(&mut backup, START_TIME, (0..step).map(reserve));
    apply(&mut backup, engine::UnixMillis(START_TIME.0 + 1), [reserve(step)]);
    let later = engine::UnixMillis(START_TIME.0 + 3_600_000);
    for leader_pauses in [false, true] {
        let mut replicas = [leader_pauses, !leader_pauses].map(|is_paused| {
            let mut shard = fixtures::reload_from_snapshot(&backup);
            shard.mark_restored(is_paused);
            shard
        });
        assert_eq!(replicas[0].state_hash(), replicas[1].state_hash());
        let init = replicas[0].init_commands([7; 16], &[]);
        for shard in &mut replicas {
            let expired = apply(shard, later, init.iter().cloned().map(Proposal::new)).events.len() as u64;
            assert_eq!((expired, shard.is_paused()), (if leader_pauses { 0 } else { step }, true));
            assert_eq!(shard.next_deadline(), (!leader_pauses).then_some(later));
            apply(shard, later, []);
            assert_eq!(shard.is_paused(), leader_pauses);
        }
        assert_eq!(replicas[0].state_hash(), replicas[1].state_hash());
    }
}
