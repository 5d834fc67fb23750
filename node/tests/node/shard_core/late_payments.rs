//! Tests that no copy of a late payment succeeds after the shop has seen it refused.

use engine::command::{Cancel, Confirm, ConfirmOptions, UpgradeStateMachine};
use engine::{Command, MAX_STATE_MACHINE_VERSION, OmittedIfDefault, OrderId, ReservationId, ShardId};
use node::replica::shard::request::{NotExecutedReason, ShardOp};

use super::harness::ShardHarness;
use super::{is_done, is_not_executed, is_sold_out};

/// Returns a shard whose only unit has gone to a second buyer, the first buyer's late payment, and the second's
/// cancellation.
fn sold_out_shard() -> (ShardHarness, ShardOp, ShardOp) {
    let mut shard = ShardHarness::leader_with_stock(1);
    let upgrade = UpgradeStateMachine { version: MAX_STATE_MACHINE_VERSION };
    shard.submit_op("upgrade", ShardOp::Command(Command::UpgradeStateMachine(upgrade), None));
    settle(&mut shard);

    let reservation = shard.reserve_and_commit("ann", "ann", "k");
    shard.advance_ms(60_000);
    shard.commit_all();
    let cancel = Cancel { reservation: shard.reserve_and_commit("bob", "bob", "k"), buyer: None };

    let replacement = Some(ReservationId::new(ShardId(0), 1, 999));
    let confirm = Confirm {
        reservation,
        buyer: None,
        order: OrderId::new(ShardId(0), 1, 999),
        options: OmittedIfDefault(Some(Box::new(ConfirmOptions { replacement, ..Default::default() }))),
        payment: "pay-1".parse().unwrap(),
        paid: shard.core.engine().product(&"shoe".parse().unwrap()).unwrap().terms.price,
    };
    (
        shard,
        ShardOp::Command(Command::Confirm(confirm), None),
        ShardOp::Command(Command::Cancel(cancel), None),
    )
}

fn settle(shard: &mut ShardHarness) {
    shard.flush();
    shard.commit_all();
    shard.advance_ms(60);
}

#[test]
fn copy_from_before_the_refusal_is_fenced() {
    let (mut shard, payment, cancel) = sold_out_shard();
    let delayed = shard.build_request(payment.clone());
    shard.submit_op("retry", payment.clone());
    shard.submit_op("cancel", cancel);
    settle(&mut shard);
    assert!(is_sold_out(shard.replies.get("retry")));

    shard.deliver_request(delayed, "delayed");
    shard.submit_op("undated", payment.clone());
    shard.flush();
    shard.finish_leadership_check(true);
    settle(&mut shard);
    assert!(is_not_executed(shard.replies.get("delayed"), NotExecutedReason::KeyFenced));
    assert!(is_not_executed(shard.replies.get("undated"), NotExecutedReason::KeyFenced));
    assert_eq!(shard.available_units(), 1);

    shard.submit_op("new", payment);
    settle(&mut shard);
    assert!(is_done(shard.replies.get("new"), false));
}

#[test]
fn refusal_is_withheld_while_a_copy_is_in_the_log() {
    for is_one_batch in [true, false] {
        let (mut shard, payment, cancel) = sold_out_shard();
        shard.submit_op("retry", payment.clone());
        if !is_one_batch {
            shard.flush();
        }
        shard.submit_op("cancel", cancel);
        shard.submit_op("delayed", payment);
        settle(&mut shard);

        assert!(is_not_executed(shard.replies.get("retry"), NotExecutedReason::KeyFenced));
        assert!(is_done(shard.replies.get("delayed"), false));
    }
}
