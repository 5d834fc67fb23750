//! Tests how a shard's leader limits new payments to what the payment provider can handle. The leader admits
//! a payment only if it can take a slot, which reserves provider capacity for that payment.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use engine::limits::PROVIDER_PAYMENT_GRACE;
use engine::{AccountName, DurationMillis, PaymentMode};
use node::replica::shard::leader::payment_admission::PaymentAdmission;
use node::replica::shard::message::{BatchLoss, ShardMessage};
use node::replica::shard::request::{LeaderReply, NotExecutedReason};

use crate::shard_core::harness::ShardHarness;
use crate::shard_core::{is_done, is_not_executed};

/// Payment admission that a test can close. Counts the slots that were granted and not released.
#[derive(Default)]
pub(crate) struct FakePaymentAdmission {
    pub(crate) is_closed: AtomicBool,
    held_slot_count: AtomicI64,
}

impl FakePaymentAdmission {
    pub(crate) fn slots_held(&self) -> i64 {
        self.held_slot_count.load(Ordering::Relaxed)
    }
}

impl PaymentAdmission for FakePaymentAdmission {
    fn try_admit(&self, account: &AccountName, timeout: DurationMillis) -> bool {
        let expected_timeout = DurationMillis(60_000 + PROVIDER_PAYMENT_GRACE.0);
        assert_eq!((&**account, timeout), ("main", expected_timeout));
        let is_admitted = !self.is_closed.load(Ordering::Relaxed);
        self.held_slot_count.fetch_add(i64::from(is_admitted), Ordering::Relaxed);
        is_admitted
    }

    fn release(&self, account: &AccountName) {
        assert_eq!(&**account, "main");
        self.held_slot_count.fetch_sub(1, Ordering::Relaxed);
    }
}

fn leader_with_admission(admission: &Arc<FakePaymentAdmission>, stock: u64) -> ShardHarness {
    let mut shard = ShardHarness::with_payment_admission(Arc::<FakePaymentAdmission>::clone(admission));
    shard.become_leader();
    shard.commit_all();
    shard.put_product_with_payment("shoe", stock, PaymentMode::Provider);
    shard
}

#[test]
fn inflight_purchase_keeps_its_unit_from_other_buyers() {
    let mut shard = leader_with_admission(&Arc::default(), 1);
    shard.purchase("a", "shoe", "ann", "1");
    shard.flush();
    shard.reserve("b", "bob", "1");
    shard.purchase("c", "shoe", "cyd", "1");
    shard.flush();
    assert_eq!(shard.proposed_batches.len(), 1, "the unit is claimed, so the other requests are parked");
    shard.commit_oldest_proposal();
    shard.finish_leadership_check(true);
    assert!(is_done(shard.replies.get("a"), false));
    assert!(
        crate::shard_core::is_sold_out(shard.replies.get("b"))
            && crate::shard_core::is_sold_out(shard.replies.get("c"))
    );
    assert_eq!(shard.core.engine().payment_tasks(None).count(), 1);
}

#[test]
fn closed_admission_rejects_new_purchases_but_not_retries_or_reservations() {
    let admission = Arc::<FakePaymentAdmission>::default();
    let mut shard = leader_with_admission(&admission, 5);
    shard.purchase("a", "shoe", "ann", "1");
    shard.flush();
    shard.commit_oldest_proposal();
    admission.is_closed.store(true, Ordering::Relaxed);
    shard.purchase("b", "shoe", "bob", "1");
    assert!(is_not_executed(shard.replies.get("b"), NotExecutedReason::Overloaded));
    shard.purchase("again", "shoe", "ann", "1");
    assert!(is_done(shard.replies.get("again"), true));
    shard.reserve("c", "cyd", "1");
    shard.flush();
    shard.commit_oldest_proposal();
    assert!(is_done(shard.replies.get("c"), false), "a hold needs no payment slot");
}

#[test]
fn sold_out_is_reported_even_when_payment_admission_is_closed() {
    let admission = Arc::<FakePaymentAdmission>::default();
    let mut shard = leader_with_admission(&admission, 1);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.commit_oldest_proposal();
    admission.is_closed.store(true, Ordering::Relaxed);
    shard.purchase("b", "shoe", "bob", "1");
    shard.flush();
    shard.finish_leadership_check(true);
    assert!(crate::shard_core::is_sold_out(shard.replies.get("b")), "{:?}", shard.replies.get("b"));
}

#[test]
fn refused_purchase_releases_its_slot() {
    let admission = Arc::<FakePaymentAdmission>::default();
    let mut shard = leader_with_admission(&admission, 1);
    for (name, buyer) in [("a", "ann"), ("b", "bob"), ("c", "cyd")] {
        shard.purchase(name, "shoe", buyer, "1");
    }
    shard.flush();
    assert_eq!(admission.slots_held(), 3, "two purchases are parked behind the one in flight");
    shard.commit_oldest_proposal();
    shard.finish_leadership_check(true);
    assert!(is_done(shard.replies.get("a"), false) && crate::shard_core::is_sold_out(shard.replies.get("c")));
    assert_eq!(admission.slots_held(), 1, "only the successful purchase keeps its slot");
}

#[test]
fn competing_payments_for_one_hold_keep_one_slot() {
    let admission = Arc::<FakePaymentAdmission>::default();
    let mut shard = leader_with_admission(&admission, 1);
    let reservation = shard.reserve_and_commit("h", "ann", "1");
    shard.pay("a", reservation, "ann", "1");
    shard.pay("b", reservation, "ann", "2");
    shard.flush();
    assert_eq!(admission.slots_held(), 2, "either payment could still succeed");
    shard.commit_oldest_proposal();
    assert!(is_done(shard.replies.get("a"), false));
    assert!(matches!(shard.replies.get("b"), Some(LeaderReply::Refused(_))), "{:?}", shard.replies.get("b"));
    assert_eq!(admission.slots_held(), 1);
    shard.pay("c", reservation, "ann", "3");
    assert_eq!(
        admission.slots_held(),
        1,
        "a payment that is certain to be refused neither takes nor releases a slot"
    );
    shard.flush();
    shard.commit_oldest_proposal();
    assert_eq!(admission.slots_held(), 1);
}

#[test]
fn purchase_releases_its_slot_only_if_its_proposal_is_certainly_lost() {
    for (loss, expected_slots_held) in [(BatchLoss::Certain, 0), (BatchLoss::MayStillCommit, 1)] {
        let admission = Arc::<FakePaymentAdmission>::default();
        let mut shard = leader_with_admission(&admission, 5);
        shard.purchase("a", "shoe", "ann", "1");
        shard.flush();
        shard.lose_oldest_proposal(loss);
        assert_eq!(admission.slots_held(), expected_slots_held, "{loss:?}");
    }
}

#[test]
fn unproposed_purchase_releases_its_slot() {
    let setup = || {
        let admission = Arc::<FakePaymentAdmission>::default();
        let mut shard = leader_with_admission(&admission, 1);
        shard.purchase("in flight", "shoe", "ann", "1");
        shard.flush();
        shard.purchase("parked", "shoe", "bob", "1");
        assert_eq!(admission.slots_held(), 2);
        (admission, shard)
    };
    let (admission, mut shard) = setup();
    shard.advance_ms(6_000);
    assert!(is_not_executed(shard.replies.get("parked"), NotExecutedReason::Expired));
    assert_eq!(admission.slots_held(), 1, "the in-flight purchase may still commit");

    let (admission, mut shard) = setup();
    shard.handle_message(ShardMessage::LocalLeaderChanged(None));
    assert!(is_not_executed(shard.replies.get("parked"), NotExecutedReason::NotLeader));
    assert_eq!(admission.slots_held(), 1, "the in-flight purchase may still commit");

    let admission = Arc::<FakePaymentAdmission>::default();
    let mut shard = leader_with_admission(&admission, 5);
    shard.purchase("unproposed", "shoe", "ann", "1");
    shard.handle_message(ShardMessage::LocalLeaderChanged(None));
    assert_eq!(admission.slots_held(), 0, "a purchase that was never proposed cannot commit");
}
