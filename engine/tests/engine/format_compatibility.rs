//! Format compatibility: samples of every released encoding, stored as hex lines, must stay readable.
//!
//! Never regenerate a sample. A change of encoding needs a new format byte in `engine::codec` and a new
//! sample next to the old ones; `WRITE_SAMPLES=1` writes missing samples. Snapshots include the state hash,
//! so the samples also pin the hash function.

use std::path::Path;

use engine::archive::ArchivedOrder;
use engine::command::CasRegister;
use engine::lane::{LaneTransfer, LaneUsage, SyncLane};
use engine::{
    Batch, Command, EventBlock, INITIAL_STATE_MACHINE_VERSION, ProductId, Proposal, SaleTerms, Shard, codec,
};

use crate::fixtures::{self, START_TIME};
use crate::sample_access;
use crate::sample_shards::{
    SHARD, archived_sample, base_commands, base_shard, payment_commands, shard_with_outbox,
    shard_with_payments, snapshot_chunks,
};

#[test]
fn reads_format_1_batches() {
    for (name, commands) in [("batch-1.hex", base_commands()), ("batch-1-payments.hex", payment_commands())] {
        let proposals = commands.into_iter().map(Proposal::new).collect();
        let batch =
            Batch { now: START_TIME, state_machine_version: INITIAL_STATE_MACHINE_VERSION, proposals };
        let stored = read_sample(name, || vec![codec::encode(&batch)]);
        assert_eq!(codec::decode(&stored[0]), Ok(batch), "{name}");
    }
}

#[test]
fn reads_format_1_snapshot() {
    let stored = read_sample("snapshot-1.hex", || snapshot_chunks(&base_shard()));
    assert_eq!(load_shard(&stored).state_hash(), base_shard().state_hash());
    assert_eq!(
        stored,
        snapshot_chunks(&base_shard()),
        "the encoding without provider payments must not change"
    );
}

#[test]
fn reads_format_1_snapshot_with_payments() {
    let stored = read_sample("snapshot-1-payments.hex", || snapshot_chunks(&shard_with_payments()));
    let (loaded, shard) = (load_shard(&stored), shard_with_payments());
    assert_eq!(loaded.state_hash(), shard.state_hash());
    assert!(loaded.payment_tasks(None).eq(shard.payment_tasks(None)));
}

/// The outbox is the shard's queue of undelivered events. Under state machine version 1, this release must
/// produce the same snapshot bytes and hash as the previous one, because both run together during an upgrade.
#[test]
fn reads_format_1_snapshot_with_outbox() {
    let stored = read_sample("snapshot-1-outbox.hex", || snapshot_chunks(&shard_with_outbox()));
    assert_eq!(stored, snapshot_chunks(&shard_with_outbox()));
    assert_eq!(load_shard(&stored).take_event_blocks(), shard_with_outbox().take_event_blocks());
}

#[test]
fn reads_format_1_snapshot_with_archive() {
    let stored = read_sample("snapshot-1-archive.hex", || snapshot_chunks(&archived_sample().shard));
    assert_eq!(load_shard(&stored).state_hash(), archived_sample().shard.state_hash());
}

/// `ArchiveOrders` carries a hash of the orders, so this sample also pins that hash.
#[test]
fn reads_format_1_batch_with_archive_commands() {
    let proposals = archived_sample().commands.into_iter().map(Proposal::new).collect();
    let batch = Batch { now: START_TIME, state_machine_version: 2, proposals };
    let stored = read_sample("batch-1-archive.hex", || vec![codec::encode(&batch)]);
    assert_eq!(codec::decode(&stored[0]), Ok(batch));
}

#[test]
fn reads_format_1_archived_orders() {
    let orders: Vec<ArchivedOrder> =
        archived_sample().archived_orders.into_iter().map(|entry| entry.order).collect();
    let stored = read_sample("archived-orders-1.hex", || orders.iter().map(codec::encode).collect());
    assert_eq!(stored.iter().map(|bytes| codec::decode(bytes)).collect::<Result<Vec<_>, _>>(), Ok(orders));
}

#[test]
fn reads_format_1_event_blocks() {
    let blocks = archived_sample().shard.take_event_blocks();
    let stored = read_sample("event-blocks-1.hex", || blocks.iter().map(codec::encode).collect());
    let stored: Result<Vec<EventBlock>, _> = stored.iter().map(|bytes| codec::decode(bytes)).collect();
    assert_eq!(stored, Ok(blocks));
}

#[test]
fn reads_format_1_batch_with_access_commands() {
    let proposals = sample_access::sample_commands().into_iter().flatten().map(Proposal::new).collect();
    let batch = Batch { now: START_TIME, state_machine_version: 2, proposals };
    let stored = read_sample("batch-1-access.hex", || vec![codec::encode(&batch)]);
    assert_eq!(codec::decode(&stored[0]), Ok(batch));
}

/// The state hash covers the order of a shuffled queue, and the ids of the reservations that a waitlist
/// creates for its buyers. This sample therefore also pins how both are computed.
#[test]
fn reads_format_1_snapshot_with_access() {
    let shard = sample_access::build_sample_shard();
    let loaded = load_shard(&read_sample("snapshot-1-access.hex", || snapshot_chunks(&shard)));
    assert_eq!((loaded.state_hash(), loaded.access_tasks()), (shard.state_hash(), shard.access_tasks()));
}

#[test]
fn reads_format_1_access_events() {
    let blocks = sample_access::build_sample_shard().take_event_blocks();
    let stored = read_sample("event-blocks-1-access.hex", || blocks.iter().map(codec::encode).collect());
    assert_eq!(stored.iter().map(|bytes| codec::decode(bytes)).collect::<Result<Vec<_>, _>>(), Ok(blocks));
}

#[test]
fn reads_format_1_access_views() {
    let queries_with_responses = sample_access::queries_with_responses();
    let stored =
        read_sample("views-1-access.hex", || queries_with_responses.iter().map(codec::encode).collect());
    assert_eq!(
        stored.iter().map(|bytes| codec::decode(bytes)).collect::<Result<Vec<_>, _>>(),
        Ok(queries_with_responses)
    );
}

#[test]
fn reads_format_1_cas_register() {
    let command = Command::SetCasRegister(Box::new(CasRegister { version: 1, value: b"layout".to_vec() }));
    let batch =
        Batch { now: START_TIME, state_machine_version: 2, proposals: vec![Proposal::new(command.clone())] };
    let stored = read_sample("batch-1-register.hex", || vec![codec::encode(&batch)]);
    assert_eq!(codec::decode(&stored[0]), Ok(batch));

    let mut shard = Shard::new(SHARD);
    for command in [fixtures::INIT_SHARD, fixtures::UPGRADE_STATE_MACHINE_TO_V2, command] {
        fixtures::apply(&mut shard, START_TIME, [Proposal::new(command)]).assert_all_succeeded();
    }
    let loaded = load_shard(&read_sample("snapshot-1-register.hex", || snapshot_chunks(&shard)));
    assert_eq!((loaded.state_hash(), loaded.cas_register()), (shard.state_hash(), shard.cas_register()));
}

/// The product's stock is split into lanes, one per shard. Lane 0 has completed a stock transfer to lane 1,
/// has a transfer to lane 2 in transit, and has recorded lane 1's held and sold counts.
#[test]
fn reads_format_1_lanes() {
    let product: ProductId = fixtures::parse_valid("shoe");
    let run = |shard: &mut Shard, command: Command| {
        fixtures::apply(shard, START_TIME, [Proposal::new(command)]).assert_all_succeeded();
    };
    let mut lane_shards = [Shard::new(SHARD), Shard::new(SHARD)];
    for shard in &mut lane_shards {
        run(shard, fixtures::INIT_SHARD);
        run(shard, fixtures::UPGRADE_STATE_MACHINE_TO_V2);
    }
    let put_product =
        fixtures::put_product("shoe", SaleTerms { lane_count: 3, ..fixtures::sale_terms(1_000, 2) });
    run(&mut lane_shards[0], put_product);
    let shared_state = lane_shards[0].lane_terms(&product).expect("lane 0 exists");
    let transfer = |to, units| LaneTransfer { product: product.clone(), from: 0, to, number: 1, units };
    let usage = LaneUsage { lane: 1, held: 2, sold: 3, stock_version: 4 };
    let steps = [
        (1, Command::SyncLane(Box::new(SyncLane { lane: 1, shared_state }))),
        (0, Command::SendUnits(transfer(1, 300))),
        (1, Command::ReceiveUnits(transfer(1, 300))),
        (0, Command::SettleUnits(transfer(1, 300))),
        (0, Command::SendUnits(transfer(2, 7))),
        (0, Command::ReportLanes(product.clone(), vec![usage])),
    ];
    let proposals = steps.iter().map(|(_, command)| Proposal::new(command.clone())).collect();
    let batch = Batch { now: START_TIME, state_machine_version: 2, proposals };
    let stored = read_sample("batch-1-lanes.hex", || vec![codec::encode(&batch)]);
    assert_eq!(codec::decode(&stored[0]), Ok(batch));

    for (lane, command) in steps {
        run(&mut lane_shards[lane], command);
    }
    for (lane, shard) in lane_shards.iter().enumerate() {
        let loaded =
            load_shard(&read_sample(&format!("snapshot-1-lane-{lane}.hex"), || snapshot_chunks(shard)));
        assert_eq!(
            (loaded.state_hash(), loaded.lane_view(&product)),
            (shard.state_hash(), shard.lane_view(&product))
        );
        assert_eq!(loaded.product(&product), shard.product(&product));
    }
}

#[test]
fn reads_format_1_runs() {
    let (batch, mut shard) = crate::hold_runs::sample_run(5, 8);
    let blocks = shard.take_event_blocks();
    let stored = read_sample("runs-1.hex", || vec![codec::encode(&batch), codec::encode(&blocks)]);

    assert_eq!(codec::decode(&stored[0]), Ok(batch));
    assert_eq!(codec::decode(&stored[1]), Ok(blocks));
}

fn load_shard(chunks: &[Vec<u8>]) -> Shard {
    fixtures::load_snapshot(SHARD, chunks).expect("the sample should load")
}

fn read_sample(name: &str, generate: impl FnOnce() -> Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples").join(name);
    if !path.exists() && std::env::var_os("WRITE_SAMPLES").is_some() {
        let lines = generate().iter().map(|bytes| to_hex_line(bytes)).collect::<String>();
        std::fs::write(&path, lines).expect("failed to write the sample");
    }
    let text = std::fs::read_to_string(&path).expect("failed to read the sample");
    text.lines().map(from_hex_line).collect()
}

fn to_hex_line(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).chain(["\n".to_owned()]).collect()
}

fn from_hex_line(line: &str) -> Vec<u8> {
    let byte_at =
        |offset: usize| u8::from_str_radix(&line[offset..offset + 2], 16).expect("hexadecimal digits");
    (0..line.len()).step_by(2).map(byte_at).collect()
}
