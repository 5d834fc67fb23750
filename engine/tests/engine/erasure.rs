//! Tests the erasure of a buyer's personal data in the cases that need many idempotency keys or every kind of
//! event. The script tests and the model test cover the other cases.

use engine::command::Refund;
use engine::limits::KEYS_PER_BUYER;
use engine::{Command, Outcome, PaymentMode, Proposal, SaleTerms, Shard, ShardId, codec};

use crate::fixtures::{
    ACTIVATE_RULES_2, INIT, START, apply, cancel, one_unit, order_id, proposal, put_product, refund_id,
    reloaded, sale_terms, take_journaled, text,
};
use crate::sample;

#[test]
fn every_kind_of_event_is_redacted_for_the_erased_buyer_only() {
    let mut shard = sample::history().shard;
    let events = take_journaled(&mut shard);
    apply(&mut shard, START, [Proposal::new(Command::EraseBuyer(text("buyer-31")))]).assert_done();
    let erasures = reloaded(&shard).erasures();
    assert_eq!(
        [text("buyer-31"), text("buyer-32")].map(|buyer| erasures.erased_at(&buyer)),
        [Some(shard.event_sequence()), None]
    );
    let contains = |bytes: &[u8], text: &[u8]| bytes.windows(text.len()).any(|window| window == text);
    let mut kinds = Vec::new();
    for event in events {
        let mut redacted = event.clone();
        erasures.redact_event(&mut redacted);
        if contains(&codec::encode(&event), b"buyer-31") {
            let bytes = codec::encode(&redacted);
            assert!(!contains(&bytes, b"buyer-31") && !contains(&bytes, b"12A"), "{redacted:?}");
            let kind = std::mem::discriminant(&event.payload);
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        } else {
            assert_eq!(redacted, event);
        }
    }
    // Reservation, order, dispute and return.
    assert_eq!(kinds.len(), 4);
}

/// A buyer at the limit of idempotency keys is erased. One placeholder buyer inherits the keys and orders of
/// all erased buyers, and its orders must stay refundable despite that limit.
#[test]
fn keys_of_erased_buyers_do_not_block_refunds() {
    let mut shard = Shard::new(ShardId(0));
    let terms = SaleTerms { payment: PaymentMode::None, ..sale_terms(5, 5) };
    let setup = [INIT, ACTIVATE_RULES_2, put_product("held", sale_terms(5, 5)), put_product("free", terms)];
    let reserves = [one_unit(1, "held", "alice"), one_unit(2, "free", "alice")].map(Command::Reserve);
    apply(&mut shard, START, setup.into_iter().chain(reserves).map(Proposal::new)).assert_done();
    apply(&mut shard, START, (0..KEYS_PER_BUYER).map(|key| proposal(Some(key), cancel(1)))).assert_done();
    let erase = [Command::ArchiveProduct(text("free")), Command::EraseBuyer(text("alice"))];
    apply(&mut shard, START, erase.map(Proposal::new)).assert_done();

    let refund = Refund { id: refund_id(1), order: order_id(2), amount: None, restock: false };
    let refund = proposal(Some(KEYS_PER_BUYER), Command::Refund(refund));
    let outcomes = apply(&mut reloaded(&shard), START, [refund.clone(), refund]).outcomes;
    assert!(matches!(outcomes[..], [Outcome::Done(_), Outcome::Replayed(_)]), "{outcomes:?}");
}
