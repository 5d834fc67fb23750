//! Tests the latency samples that a shard records for each stage of a request: queueing and committing.

use node::replica::shard::message::ShardMessage;
use node::replica::shard::stats::RequestStage;

use crate::shard_core::harness::ShardHarness;

#[test]
fn queue_and_commit_stages_are_timed() {
    let mut shard = ShardHarness::leader_with_stock(2);
    shard.stage_latencies.clear();
    let reserve_ops =
        [shard.reserve_op("ann", "1", 1), shard.reserve_op("bob", "1", 1), shard.reserve_op("cid", "1", 1)];
    let request_names = ["a", "b", "parked"];
    let requests = reserve_ops
        .into_iter()
        .zip(request_names)
        .map(|(op, name)| (shard.build_request(op), name))
        .collect();
    let arrived_at_us = shard.clock_reading.since_boot_us - 300;
    shard.handle_message(ShardMessage::Requests { arrived_at_us, is_leadership_confirmed: false, requests });
    assert_eq!(shard.stage_latencies, [], "nothing is decided yet");
    shard.clock_reading.since_boot_us += 50;
    shard.flush();
    assert_eq!(shard.stage_latencies, [(RequestStage::Queue, 350, 2)], "two requests are proposed");
    shard.stage_latencies.clear();
    shard.query_product("read");
    assert_eq!(shard.stage_latencies, [(RequestStage::Queue, 0, 1)], "a read is decided immediately");
    shard.stage_latencies.clear();
    shard.clock_reading.since_boot_us += 4_000;
    shard.commit_oldest_proposal();
    assert_eq!(
        shard.stage_latencies,
        [(RequestStage::Commit, 4_000, 2), (RequestStage::Queue, 4_350, 1)],
        "two requests commit and the parked one is refused"
    );
}
