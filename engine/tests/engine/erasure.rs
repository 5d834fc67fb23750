//! Tests the erasure of a buyer's personal data in the cases that need many idempotency keys or every kind of
//! event. The engine's golden-script tests and its reference-model test cover the other cases.

use engine::command::Refund;
use engine::limits::IDEMPOTENCY_KEYS_PER_BUYER;
use engine::{ApplyOutcome, Command, PaymentMode, Proposal, SaleTerms, Shard, ShardId, codec};

use crate::fixtures::{
    INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, apply, cancel_reservation_command, order_id,
    parse_valid, proposal, put_product, refund_id, reload_from_snapshot, reserve_one_unit, sale_terms,
    take_decoded_events,
};
use crate::sample_shards;

#[test]
fn every_kind_of_event_is_redacted_for_the_erased_buyer_only() {
    let mut shard = sample_shards::archived_sample().shard;
    let events = take_decoded_events(&mut shard);
    apply(&mut shard, START_TIME, [Proposal::new(Command::EraseBuyer(parse_valid("buyer-31")))])
        .assert_all_succeeded();
    let erased_buyers = reload_from_snapshot(&shard).erased_buyers();
    assert_eq!(
        [parse_valid("buyer-31"), parse_valid("buyer-32")]
            .map(|buyer| erased_buyers.erasure_sequence(&buyer)),
        [Some(shard.event_sequence()), None]
    );
    let contains = |bytes: &[u8], text: &[u8]| bytes.windows(text.len()).any(|window| window == text);
    let mut redacted_event_kinds = Vec::new();
    for event in events {
        let mut redacted = event.clone();
        erased_buyers.redact_event(&mut redacted);
        if contains(&codec::encode(&event), b"buyer-31") {
            let bytes = codec::encode(&redacted);
            assert!(!contains(&bytes, b"buyer-31") && !contains(&bytes, b"12A"), "{redacted:?}");
            let kind = std::mem::discriminant(&event.payload);
            if !redacted_event_kinds.contains(&kind) {
                redacted_event_kinds.push(kind);
            }
        } else {
            assert_eq!(redacted, event);
        }
    }
    // The buyer appears in four kinds of event: reservation, order, dispute and return.
    assert_eq!(redacted_event_kinds.len(), 4);
}

/// An erased buyer's orders must stay refundable. Erasure moves a buyer's orders and idempotency keys to one
/// shared placeholder buyer. This test erases a buyer who is at the per-buyer limit of keys, so the
/// placeholder is at the limit too.
#[test]
fn idempotency_keys_of_erased_buyers_do_not_block_refunds() {
    let mut shard = Shard::new(ShardId(0));
    let terms = SaleTerms { payment_mode: PaymentMode::None, ..sale_terms(5, 5) };
    let setup = [
        INIT_SHARD,
        UPGRADE_STATE_MACHINE_TO_V2,
        put_product("held", sale_terms(5, 5)),
        put_product("free", terms),
    ];
    let reserve_commands =
        [reserve_one_unit(1, "held", "alice"), reserve_one_unit(2, "free", "alice")].map(Command::Reserve);
    apply(&mut shard, START_TIME, setup.into_iter().chain(reserve_commands).map(Proposal::new))
        .assert_all_succeeded();
    apply(
        &mut shard,
        START_TIME,
        (0..IDEMPOTENCY_KEYS_PER_BUYER).map(|key| proposal(Some(key), cancel_reservation_command(1))),
    )
    .assert_all_succeeded();
    let erase_commands =
        [Command::ArchiveProduct(parse_valid("free")), Command::EraseBuyer(parse_valid("alice"))];
    apply(&mut shard, START_TIME, erase_commands.map(Proposal::new)).assert_all_succeeded();

    let refund = Refund {
        id: refund_id(1),
        order: order_id(2),
        amount: None,
        restock: false,
        lines: Default::default(),
        extension: Default::default(),
    };
    let refund = proposal(Some(IDEMPOTENCY_KEYS_PER_BUYER), Command::Refund(refund));
    let outcomes = apply(&mut reload_from_snapshot(&shard), START_TIME, [refund.clone(), refund]).outcomes;
    assert!(matches!(outcomes[..], [ApplyOutcome::Done(_), ApplyOutcome::Replayed(_)]), "{outcomes:?}");
}
