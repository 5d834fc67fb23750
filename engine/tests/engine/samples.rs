//! Format compatibility: samples of every released encoding, stored as hex lines, must stay readable.
//!
//! Never regenerate a sample. A change of encoding needs a new format byte in `engine::codec` and a new
//! sample next to the old ones; `WRITE_SAMPLES=1` writes missing samples. Snapshots include the state hash,
//! so the samples also pin the hash function.

use std::path::Path;

use engine::archive::ArchivedOrder;
use engine::command::Register;
use engine::lane::{LaneUsage, SyncLane, Transfer};
use engine::{
    Batch, Command, EventBlock, INITIAL_RULES_VERSION, ProductId, Proposal, SaleTerms, Shard, codec,
};

use crate::fixtures::{self, START};
use crate::sample::{
    SHARD, chunks, commands, history, payment_commands, shard, shard_with_outbox, shard_with_payments,
};
use crate::sample_access;

#[test]
fn reads_format_1_batches() {
    for (name, commands) in [("batch-1.hex", commands()), ("batch-1-payments.hex", payment_commands())] {
        let proposals = commands.into_iter().map(Proposal::new).collect();
        let batch = Batch { now: START, rules_version: INITIAL_RULES_VERSION, proposals };
        let stored = read_sample(name, || vec![codec::encode(&batch)]);
        assert_eq!(codec::decode(&stored[0]), Ok(batch), "{name}");
    }
}

#[test]
fn reads_format_1_snapshot() {
    let stored = read_sample("snapshot-1.hex", || chunks(&shard()));
    assert_eq!(load(&stored).hash(), shard().hash());
    assert_eq!(stored, chunks(&shard()), "the encoding without provider payments must not change");
}

#[test]
fn reads_format_1_snapshot_with_payments() {
    let stored = read_sample("snapshot-1-payments.hex", || chunks(&shard_with_payments()));
    let (loaded, shard) = (load(&stored), shard_with_payments());
    assert_eq!(loaded.hash(), shard.hash());
    assert!(loaded.tasks(None).eq(shard.tasks(None)));
}

/// Replicas of the last release must compute the same bytes and hash until rules (state machine) version 2 is
/// active.
#[test]
fn reads_format_1_snapshot_with_outbox() {
    let stored = read_sample("snapshot-1-outbox.hex", || chunks(&shard_with_outbox()));
    assert_eq!(stored, chunks(&shard_with_outbox()));
    assert_eq!(load(&stored).take_event_blocks(), shard_with_outbox().take_event_blocks());
}

#[test]
fn reads_format_1_snapshot_with_archive() {
    let stored = read_sample("snapshot-1-archive.hex", || chunks(&history().shard));
    assert_eq!(load(&stored).hash(), history().shard.hash());
}

/// `ArchiveOrders` carries a hash of the orders, so this sample also pins that hash.
#[test]
fn reads_format_1_batch_with_archive_commands() {
    let proposals = history().commands.into_iter().map(Proposal::new).collect();
    let batch = Batch { now: START, rules_version: 2, proposals };
    let stored = read_sample("batch-1-archive.hex", || vec![codec::encode(&batch)]);
    assert_eq!(codec::decode(&stored[0]), Ok(batch));
}

#[test]
fn reads_format_1_archived_orders() {
    let orders: Vec<ArchivedOrder> = history().archived.into_iter().map(|at| at.order).collect();
    let stored = read_sample("archived-orders-1.hex", || orders.iter().map(codec::encode).collect());
    assert_eq!(stored.iter().map(|bytes| codec::decode(bytes)).collect::<Result<Vec<_>, _>>(), Ok(orders));
}

#[test]
fn reads_format_1_event_blocks() {
    let blocks = history().shard.take_event_blocks();
    let stored = read_sample("event-blocks-1.hex", || blocks.iter().map(codec::encode).collect());
    let stored: Result<Vec<EventBlock>, _> = stored.iter().map(|bytes| codec::decode(bytes)).collect();
    assert_eq!(stored, Ok(blocks));
}

#[test]
fn reads_format_1_batch_with_access_commands() {
    let proposals = sample_access::commands().into_iter().flatten().map(Proposal::new).collect();
    let batch = Batch { now: START, rules_version: 2, proposals };
    let stored = read_sample("batch-1-access.hex", || vec![codec::encode(&batch)]);
    assert_eq!(codec::decode(&stored[0]), Ok(batch));
}

/// The state hash also pins the queue order that a shuffle seed produces, and the reservation ids of waitlist
/// offers.
#[test]
fn reads_format_1_snapshot_with_access_lists() {
    let shard = sample_access::shard();
    let loaded = load(&read_sample("snapshot-1-access.hex", || chunks(&shard)));
    assert_eq!((loaded.hash(), loaded.access_tasks()), (shard.hash(), shard.access_tasks()));
}

#[test]
fn reads_format_1_access_events() {
    let blocks = sample_access::shard().take_event_blocks();
    let stored = read_sample("event-blocks-1-access.hex", || blocks.iter().map(codec::encode).collect());
    assert_eq!(stored.iter().map(|bytes| codec::decode(bytes)).collect::<Result<Vec<_>, _>>(), Ok(blocks));
}

#[test]
fn reads_format_1_access_views() {
    let reads = sample_access::reads();
    let stored = read_sample("views-1-access.hex", || reads.iter().map(codec::encode).collect());
    assert_eq!(stored.iter().map(|bytes| codec::decode(bytes)).collect::<Result<Vec<_>, _>>(), Ok(reads));
}

#[test]
fn reads_format_1_register() {
    let command = Command::SetRegister(Box::new(Register { version: 1, value: b"layout".to_vec() }));
    let batch = Batch { now: START, rules_version: 2, proposals: vec![Proposal::new(command.clone())] };
    let stored = read_sample("batch-1-register.hex", || vec![codec::encode(&batch)]);
    assert_eq!(codec::decode(&stored[0]), Ok(batch));

    let mut shard = Shard::new(SHARD);
    for command in [fixtures::INIT, fixtures::ACTIVATE_RULES_2, command] {
        fixtures::apply(&mut shard, START, [Proposal::new(command)]).assert_done();
    }
    let loaded = load(&read_sample("snapshot-1-register.hex", || chunks(&shard)));
    assert_eq!((loaded.hash(), loaded.register()), (shard.hash(), shard.register()));
}

/// The product's stock is split into lanes, one per shard. Lane 0 has a settled stock transfer, a transfer in
/// transit, and a report of lane 1's counts. Lane 1 has received the first transfer.
#[test]
fn reads_format_1_lanes() {
    let product: ProductId = fixtures::text("shoe");
    let run = |shard: &mut Shard, command: Command| {
        fixtures::apply(shard, START, [Proposal::new(command)]).assert_done();
    };
    let mut lanes = [Shard::new(SHARD), Shard::new(SHARD)];
    for shard in &mut lanes {
        run(shard, fixtures::INIT);
        run(shard, fixtures::ACTIVATE_RULES_2);
    }
    let put = fixtures::put_product("shoe", SaleTerms { lanes: 3, ..fixtures::sale_terms(1_000, 2) });
    run(&mut lanes[0], put);
    let source = lanes[0].lane_terms(&product).expect("lane 0 exists");
    let transfer = |to, units| Transfer { product: product.clone(), from: 0, to, number: 1, units };
    let usage = LaneUsage { lane: 1, held: 2, sold: 3, version: 4 };
    let steps = [
        (1, Command::SyncLane(Box::new(SyncLane { lane: 1, source }))),
        (0, Command::SendUnits(transfer(1, 300))),
        (1, Command::ReceiveUnits(transfer(1, 300))),
        (0, Command::SettleUnits(transfer(1, 300))),
        (0, Command::SendUnits(transfer(2, 7))),
        (0, Command::ReportLanes(product.clone(), vec![usage])),
    ];
    let proposals = steps.iter().map(|(_, command)| Proposal::new(command.clone())).collect();
    let batch = Batch { now: START, rules_version: 2, proposals };
    let stored = read_sample("batch-1-lanes.hex", || vec![codec::encode(&batch)]);
    assert_eq!(codec::decode(&stored[0]), Ok(batch));

    for (lane, command) in steps {
        run(&mut lanes[lane], command);
    }
    for (lane, shard) in lanes.iter().enumerate() {
        let loaded = load(&read_sample(&format!("snapshot-1-lane-{lane}.hex"), || chunks(shard)));
        assert_eq!((loaded.hash(), loaded.lane(&product)), (shard.hash(), shard.lane(&product)));
        assert_eq!(loaded.product(&product), shard.product(&product));
    }
}

fn load(chunks: &[Vec<u8>]) -> Shard {
    fixtures::load(SHARD, chunks).expect("the sample should load")
}

fn read_sample(name: &str, generate: impl FnOnce() -> Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples").join(name);
    if !path.exists() && std::env::var_os("WRITE_SAMPLES").is_some() {
        let lines = generate().iter().map(|bytes| hex(bytes)).collect::<String>();
        std::fs::write(&path, lines).expect("failed to write the sample");
    }
    let text = std::fs::read_to_string(&path).expect("failed to read the sample");
    text.lines().map(unhex).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).chain(["\n".to_owned()]).collect()
}

fn unhex(line: &str) -> Vec<u8> {
    let byte_at =
        |offset: usize| u8::from_str_radix(&line[offset..offset + 2], 16).expect("hexadecimal digits");
    (0..line.len()).step_by(2).map(byte_at).collect()
}
