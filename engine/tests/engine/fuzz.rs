//! Checks that the decoders never panic on arbitrary input, and that memory use is linear in the input size.
//!
//! Runs the fuzz targets of `engine/fuzz` on mutated samples and random bytes. A failure prints its seed.
//! `FUZZ_SEED` sets the first seed, and `FUZZ_CASES` the number of cases.

#[path = "../../fuzz/harness.rs"]
mod harness;

use std::panic::{AssertUnwindSafe, catch_unwind};

use allocation_counter::measure;
use engine::archive::RestoreOrder;
use engine::cart::ReserveExtras;
use engine::command::{
    AdjustStock, ChangeGroup, ChangeStatus, ChangeStock, Confirm, GroupChange, Refund, Reserve, ReturnUnits,
    SaveProduct, StatusChange, StockChange, UpgradeStateMachine,
};
use engine::operator::RecordedCommand;
use engine::quota::{QuotaTerms, SetQuota};
use engine::{
    ApplyOutcome, Batch, Command, DurationMillis, MAX_STATE_MACHINE_VERSION, Metadata, MetadataPatch,
    OmittedIfDefault, OrderId, ProductDetails, Proposal, ReservationId, Shard, UnixMillis, codec,
};

use crate::fixtures::{
    ApplyOutput, INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, activity, apply, case_count,
    create_token, env_number, load_snapshot, parse_valid, refund_id, reserve_one_unit, return_id, upload,
    usd,
};
use crate::{sample_access, sample_shards};

/// A decoder's peak memory allowance per input byte. See `codec::decode`.
const ALLOCATION_PER_INPUT_BYTE_MAX: usize = 128;
/// The memory that a decoder may allocate regardless of the input size.
const BASE_ALLOCATION_BYTES: usize = 32 * 1_024;
/// Extra memory that the snapshot loader may use, because even a small shard allocates its indexes and the
/// first chunk of each array. The first admitted buyer adds a filter of 256 KiB.
const SNAPSHOT_LOADER_ALLOCATION_BYTES: usize = (512 + 256) * 1_024;

#[test]
fn command_and_batch_decoders_never_panic() {
    fuzz_decoder(&encoded_command_samples(), |bytes| {
        let (command, batch) = (
            decode_within_memory_limit(bytes, 0, harness::decode_command),
            decode_within_memory_limit(bytes, 0, harness::decode_batch),
        );
        batch.iter().for_each(harness::apply_to_new_shard);
        command.is_some() || batch.is_some()
    });
}

/// Mutates a batch of checkout commands that all succeed. Most mutated commands then still apply, so unusual
/// values reach the code for reservation edits, returns and updates from the payment provider.
#[test]
fn checkout_commands_with_arbitrary_values_never_panic() {
    let proposals = sample_shards::checkout_commands().into_iter().map(Proposal::new).collect();
    let batch = Batch { now: START_TIME, state_machine_version: MAX_STATE_MACHINE_VERSION, proposals };
    fuzz_decoder(&[codec::encode(&batch)], |bytes| {
        harness::decode_batch(bytes).inspect(harness::apply_to_new_shard).is_some()
    });
}

/// Mutates a batch of queue, waitlist and draw commands. Applies it before the queue opens, when it opens
/// and long afterwards, so that unusual values reach every phase of a sale.
#[test]
fn access_commands_with_arbitrary_values_never_panic() {
    let proposals = sample_access::sample_commands().into_iter().flatten().map(Proposal::new).collect();
    let batch = Batch { now: START_TIME, state_machine_version: MAX_STATE_MACHINE_VERSION, proposals };
    fuzz_decoder(&[codec::encode(&batch)], |bytes| {
        let Some(Batch { now, proposals, .. }) = harness::decode_batch(bytes) else { return false };
        let mut shard = Shard::new(sample_shards::SHARD);
        apply(&mut shard, START_TIME, [INIT_SHARD, UPGRADE_STATE_MACHINE_TO_V2].map(Proposal::new));
        for now in [now, sample_access::QUEUE_OPENS_AT, UnixMillis::NEVER] {
            apply(&mut shard, now, proposals.clone());
            harness::check_state_hash(&shard);
        }
        true
    });
}

#[test]
fn cart_commands_with_arbitrary_values_never_panic() {
    let batch = Batch {
        now: START_TIME,
        state_machine_version: MAX_STATE_MACHINE_VERSION,
        proposals: cart_proposals(),
    };
    fuzz_decoder(&[codec::encode(&batch)], |bytes| {
        let Some(batch) = harness::decode_batch(bytes) else { return false };
        let mut shard = shard_with_rules(3, batch.proposals).0;
        apply(&mut shard, UnixMillis::NEVER, []);
        harness::check_state_hash(&shard);
        true
    });
}

/// Returns commands that leave a quota, used codes, a held cart and a partly returned one.
fn cart_proposals() -> Vec<Proposal> {
    let terms = Some(QuotaTerms { capacity: 9, products: ["x.a", "x.vip"].map(parse_valid).into() });
    let id = |number| ReservationId::new(sample_shards::SHARD, 0, number);
    let cart = |number| {
        let extras = ReserveExtras {
            more_lines: Some(vec![(parse_valid("x.vip"), 2)]),
            code: Some([2; 16]),
            ..ReserveExtras::default()
        };
        Command::Reserve(Reserve {
            extras: OmittedIfDefault(Some(Box::new(extras))),
            reservation: id(number),
            ..reserve_one_unit(number, "x.a", "ann")
        })
    };
    let (order, product) = (OrderId(id(1).0), OmittedIfDefault(Some(parse_valid("x.vip"))));
    let commands = [
        Command::SetQuota(Box::new(SetQuota { group: parse_valid("x"), name: parse_valid("q"), terms })),
        cart(1),
        cart(2),
        Command::Confirm(Confirm {
            reservation: id(1),
            buyer: None,
            order,
            payment: parse_valid("p"),
            paid: usd(360),
            options: Default::default(),
        }),
        Command::ReturnUnits(ReturnUnits {
            id: return_id(1),
            order,
            product,
            quantity: 1,
            extension: Default::default(),
        }),
    ];
    crate::model::carts::set_up_commands(engine::PaymentMode::External)
        .into_iter()
        .chain(commands)
        .map(Proposal::new)
        .collect()
}

#[test]
fn after_sale_commands_with_arbitrary_values_never_panic() {
    let batch = Batch {
        now: START_TIME,
        state_machine_version: MAX_STATE_MACHINE_VERSION,
        proposals: after_sale_proposals(),
    };
    fuzz_decoder(&[codec::encode(&batch)], |bytes| {
        let Some(batch) = harness::decode_batch(bytes) else { return false };
        let mut shard = shard_with_rules(4, cart_proposals()).0;
        apply(&mut shard, START_TIME, batch.proposals);
        harness::check_state_hash(&shard);
        true
    });
}

/// Returns commands that follow [`cart_proposals`] and fill every section of a snapshot that they can.
fn after_sale_proposals() -> Vec<Proposal> {
    let order = OrderId(ReservationId::new(sample_shards::SHARD, 0, 1).0);
    let commands = [
        Command::EditOrder(order, MetadataPatch::Clear),
        Command::CountRefusals(vec![(parse_valid("x.a"), u64::MAX); 2]),
        Command::Revoke([1; 16], Some(START_TIME)),
        Command::Storefront(Box::new(upload(1, 9, 0))),
        create_token(2, "ann"),
        Command::SetOrderNote(order, Some(parse_valid("note"))),
        Command::CancelSale(parse_valid("x")),
    ];
    let recorded =
        (1..).zip(commands).map(|(number, command)| RecordedCommand { activity: activity(number), command });
    recorded.map(|recorded| Proposal::new(Command::Recorded(Box::new(recorded)))).collect()
}

fn shard_with_rules(version: u16, proposals: Vec<Proposal>) -> (Shard, ApplyOutput) {
    let (mut shard, upgrade) =
        (Shard::new(sample_shards::SHARD), Command::UpgradeStateMachine(UpgradeStateMachine { version }));
    apply(&mut shard, START_TIME, [INIT_SHARD, upgrade].map(Proposal::new));
    let output = apply(&mut shard, START_TIME, proposals);
    (shard, output)
}

#[test]
fn snapshot_loader_never_panics() {
    let (shard_with_carts, output) = shard_with_rules(3, cart_proposals());
    output.assert_all_succeeded();
    let (cancelled_shard, output) = shard_with_rules(4, [cart_proposals(), after_sale_proposals()].concat());
    output.assert_all_succeeded();
    let samples = [
        shard_with_carts,
        cancelled_shard,
        sample_shards::base_shard(),
        sample_shards::shard_with_payments(),
        sample_shards::shard_with_checkout(),
        shard_with_catalog_fields(),
        sample_shards::shard_with_outbox(),
        sample_shards::archived_sample().shard,
        sample_access::build_sample_shard(),
    ]
    .map(|shard| harness::encode_snapshot_chunks(&sample_shards::snapshot_chunks(&shard)));
    fuzz_decoder(&samples, |bytes| {
        let loaded =
            decode_within_memory_limit(bytes, SNAPSHOT_LOADER_ALLOCATION_BYTES, harness::load_snapshot);
        loaded.iter().for_each(harness::check_state_hash);
        loaded.is_some()
    });
}

#[test]
fn decoders_of_runs_never_panic() {
    let (batch, mut shard) = crate::hold_runs::sample_run(5, 8);
    fuzz_decoder(&[codec::encode(&batch)], |bytes| {
        let Some(batch) = decode_within_memory_limit(bytes, 0, harness::decode_batch) else { return false };
        let mut shard = crate::hold_runs::sample_run(5, 0).1;
        apply(&mut shard, batch.now, batch.proposals);
        assert_eq!(shard.state_hash(), shard.recompute_state_hash());
        true
    });
    fuzz_decoder(&[codec::encode(&shard.take_event_blocks()[0])], |bytes| {
        decode_within_memory_limit(bytes, 0, harness::decode_event_block).is_some()
    });
}

#[test]
fn event_block_decoder_never_panics() {
    let blocks = [sample_shards::archived_sample().shard, sample_access::build_sample_shard()]
        .map(|mut shard| shard.take_event_blocks().remove(0));
    let samples = blocks.iter().flat_map(|block| {
        let starts = (block.first_sequence..block.last_sequence()).step_by(2);
        starts.filter_map(|first| block.slice(&(first..=first + 2)))
    });
    fuzz_decoder(&samples.map(|block| codec::encode(&block)).collect::<Vec<_>>(), |bytes| {
        decode_within_memory_limit(bytes, 0, harness::decode_event_block).is_some()
    });
}

/// Old orders are moved to archive files, and a command can restore one. The engine cannot verify that the
/// restored order is the one that was archived, so it must not panic on an arbitrary order.
#[test]
fn restoring_an_arbitrary_order_never_panics() {
    let sample_shards::ArchivedSample { shard, archived_orders, .. } = sample_shards::archived_sample();
    let chunks = sample_shards::snapshot_chunks(&shard);
    let samples: Vec<_> = archived_orders.iter().map(|restore| codec::encode(&restore.order)).collect();
    fuzz_decoder(&samples, |bytes| {
        let Some(order) = decode_within_memory_limit(bytes, 0, harness::decode_archived_order) else {
            return false;
        };
        let view = order.view();
        let template_command = archived_orders
            .iter()
            .find(|restore| restore.order.view().product == view.product)
            .unwrap_or(&archived_orders[0]);
        let commands = [
            Command::RestoreOrder(Box::new(RestoreOrder { order, ..*template_command })),
            Command::ReturnUnits(ReturnUnits {
                id: return_id(1),
                order: view.id,
                quantity: 1,
                product: Default::default(),
                extension: Default::default(),
            }),
            Command::EraseBuyer(view.buyer),
            Command::Refund(Refund {
                id: refund_id(1),
                order: view.id,
                amount: None,
                restock: true,
                lines: Default::default(),
                extension: Default::default(),
            }),
        ];
        let mut shard = load_snapshot(sample_shards::SHARD, &chunks).expect("the sample should load");
        apply(&mut shard, START_TIME, commands.map(Proposal::new));
        harness::check_state_hash(&shard);
        true
    });
}

/// The decoder picks its allocation limit by input length. Valid input must decode even in the worst case. A
/// batch of the smallest command needs the most memory per input byte, so this test decodes such batches at
/// lengths just below and above each step of the limit.
#[test]
fn smallest_commands_decode_at_any_batch_length() {
    let smallest =
        Proposal { not_after: UnixMillis(0), ..Proposal::new(Command::ResumeProduct(parse_valid("x"))) };
    let batch = |count| Batch {
        now: UnixMillis(0),
        state_machine_version: MAX_STATE_MACHINE_VERSION,
        proposals: vec![smallest.clone(); count],
    };
    let command_len = codec::encode(&batch(2)).len() - codec::encode(&batch(1)).len();
    for threshold in [0x400, 0x1000, 0x4000, 0x1_0000] {
        for count in threshold / command_len - 4..=threshold / command_len + 1 {
            let bytes = codec::encode(&batch(count));
            assert_eq!(codec::decode(&bytes).as_ref(), Ok(&batch(count)), "{} bytes", bytes.len());
        }
    }
}

/// Runs `try_decode` on mutated samples. Asserts that it never panics and rejects at least one input.
fn fuzz_decoder(samples: &[Vec<u8>], try_decode: impl Fn(&[u8]) -> bool) {
    samples.iter().for_each(|sample| assert!(try_decode(sample), "unmodified samples should decode"));
    let first_seed = env_number("FUZZ_SEED").unwrap_or(1);
    let cases = env_number("FUZZ_CASES").unwrap_or(case_count(30_000).into());
    let mut rejections = 0;
    for seed in first_seed..first_seed + cases {
        let mut random = SplitMix64(seed);
        let bytes = random.next_input(samples);
        let result = catch_unwind(AssertUnwindSafe(|| try_decode(&bytes)));
        let Ok(is_decoded) = result else {
            panic!("reproduce with FUZZ_SEED={seed} FUZZ_CASES=1; input: {bytes:02x?}")
        };
        rejections += u64::from(!is_decoded);
    }
    assert!(rejections > 0, "no input was rejected");
}

/// Runs `decode` and asserts that its peak memory stays within the limit for the size of `bytes`, plus
/// `extra_bytes`.
fn decode_within_memory_limit<T>(
    bytes: &[u8],
    extra_bytes: usize,
    decode: impl Fn(&[u8]) -> Option<T>,
) -> Option<T> {
    let mut value = None;
    let used = measure(|| value = decode(bytes)).bytes_max;
    let limit = (extra_bytes + BASE_ALLOCATION_BYTES + ALLOCATION_PER_INPUT_BYTE_MAX * bytes.len()) as u64;
    assert!(used <= limit, "decoding {} bytes allocated {used} bytes", bytes.len());
    value
}

/// Returns encoded samples: each command alone and in its own batch, an empty batch, and a batch of all
/// commands.
fn encoded_command_samples() -> Vec<Vec<u8>> {
    let batch = |proposals| {
        codec::encode(&Batch { now: START_TIME, state_machine_version: MAX_STATE_MACHINE_VERSION, proposals })
    };
    let all_proposals = sample_shards::base_commands()
        .into_iter()
        .chain(sample_shards::payment_commands())
        .chain(catalog_commands())
        .chain(sample_shards::checkout_commands())
        .chain(sample_shards::archived_sample().commands)
        .chain(sample_access::sample_commands().concat())
        .map(Proposal::new)
        .collect::<Vec<_>>();
    let singles = all_proposals
        .iter()
        .flat_map(|proposal| [codec::encode(&proposal.command), batch(vec![proposal.clone()])]);
    singles.chain([batch(Vec::new()), batch(all_proposals.clone())]).collect()
}

/// Returns commands that use every product catalog field and variant added in state machine version 2.
fn catalog_commands() -> Vec<Command> {
    let metadata = Metadata::new([("city".to_owned(), "Köln".to_owned())].into()).expect("metadata");
    let (sku, description, image_url) =
        ("Größe M".parse().ok(), "a\nb".parse().ok(), "https://a/b".parse().ok());
    let details = ProductDetails {
        sku,
        description,
        image_url,
        metadata: metadata.clone(),
        buyer_can_edit: true,
        require_charges: false,
        has_waitlist: true,
        offer_duration: Some(DurationMillis::from_secs(60)),
        ..ProductDetails::default()
    };
    let to_version_2 = |command| match command {
        Command::PutProduct(put) => Command::SaveProduct(Box::new(SaveProduct {
            put: *put,
            details: details.clone(),
            inherited: Default::default(),
            paused: None,
        })),
        Command::Reserve(reserve) => {
            Command::Reserve(Reserve { metadata: OmittedIfDefault(metadata.clone()), ..reserve })
        }
        Command::PauseProduct(product) => {
            Command::ChangeStatus(ChangeStatus { product, change: StatusChange::Pause, if_revision: 1 })
        }
        Command::AdjustStock(AdjustStock { id, product, reason, .. }) => {
            let change = StockChange::OnHand(30);
            Command::ChangeStock(Box::new(ChangeStock {
                extension: Default::default(),
                id,
                product,
                change,
                reason,
                expected_sold: None,
                if_revision: Some(1),
            }))
        }
        other => other,
    };
    let change = GroupChange { paused: Some(true), opens_at: Some(UnixMillis(1)), closes_at: Some(None) };
    let group_command = Command::ChangeGroup(ChangeGroup::new(parse_valid("shoe"), change));
    sample_shards::base_commands().into_iter().map(to_version_2).chain([group_command]).collect()
}

fn shard_with_catalog_fields() -> Shard {
    let mut commands = catalog_commands();
    commands
        .insert(1, Command::UpgradeStateMachine(UpgradeStateMachine { version: MAX_STATE_MACHINE_VERSION }));
    let (mut shard, mut outcomes) = (Shard::new(sample_shards::SHARD), Vec::new());
    for command in commands {
        let batch = Batch {
            now: START_TIME,
            state_machine_version: shard.state_machine_version(),
            proposals: vec![Proposal::new(command)],
        };
        shard.apply_without_events(&batch, &mut outcomes);
    }
    assert!(outcomes.iter().all(|outcome| matches!(outcome, ApplyOutcome::Done(_))), "{outcomes:?}");
    shard
}

struct SplitMix64(u64);

impl SplitMix64 {
    fn next_below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let a = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let b = (a ^ (a >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((b ^ (b >> 31)) >> 33).unwrap_or(0) % bound.max(1)
    }

    fn next_byte(&mut self) -> u8 {
        /// Byte values that are likely to expose decoder bugs: small lengths, varint markers and boundary
        /// values.
        const EDGE_CASE_BYTES: [u8; 10] = [0, 1, 2, 127, 128, 250, 251, 252, 253, 255];
        if self.next_below(2) == 0 {
            EDGE_CASE_BYTES[self.next_below(10)]
        } else {
            u8::try_from(self.next_below(256)).unwrap_or(0)
        }
    }

    /// Returns a sample with a few mutations or, one time in eight, random bytes.
    fn next_input(&mut self, samples: &[Vec<u8>]) -> Vec<u8> {
        if self.next_below(8) == 0 {
            return (0..self.next_below(300)).map(|_| self.next_byte()).collect();
        }
        let mut bytes = samples[self.next_below(samples.len())].clone();
        (0..=self.next_below(4)).for_each(|_| self.mutate(&mut bytes, samples));
        bytes
    }

    fn mutate(&mut self, bytes: &mut Vec<u8>, samples: &[Vec<u8>]) {
        let offset = self.next_below(bytes.len());
        match self.next_below(6) {
            _ if bytes.is_empty() => bytes.push(self.next_byte()),
            0 => bytes.truncate(offset),
            1 => bytes[offset] ^= 1 << self.next_below(8),
            2 => bytes[offset] = self.next_byte(),
            3 => bytes.insert(offset, self.next_byte()),
            4 => {
                let to = (offset + self.next_below(16)).min(bytes.len());
                bytes.drain(offset..to);
            }
            _ => {
                let other = &samples[self.next_below(samples.len())];
                let from = self.next_below(other.len());
                let to = (from + self.next_below(200)).min(other.len());
                bytes.splice(offset..offset, other[from..to].iter().copied());
            }
        }
    }
}
