//! Per-stage latency samples that the core records.

use node::shard::message::Message;
use node::shard::stats::Stage;

use crate::harness::Harness;

#[test]
fn queue_and_commit_stages_are_timed() {
    let mut shard = Harness::leader(2);
    shard.stage_samples.clear();
    let ops =
        [shard.reserve_op("ann", "1", 1), shard.reserve_op("bob", "1", 1), shard.reserve_op("cid", "1", 1)];
    let names = ["a", "b", "parked"];
    let requests = ops.into_iter().zip(names).map(|(op, name)| (shard.request(op), name)).collect();
    let arrived_at = shard.reading.boot_us - 300;
    shard.handle(Message::Requests { arrived_at, is_confirmed: false, requests });
    assert_eq!(shard.stage_samples, [], "nothing is decided yet");
    shard.reading.boot_us += 50;
    shard.flush();
    assert_eq!(shard.stage_samples, [(Stage::Queue, 350, 2)], "two requests are proposed");
    shard.stage_samples.clear();
    shard.query("read");
    assert_eq!(shard.stage_samples, [(Stage::Queue, 0, 1)], "a read is decided immediately");
    shard.stage_samples.clear();
    shard.reading.boot_us += 4_000;
    shard.commit();
    assert_eq!(
        shard.stage_samples,
        [(Stage::Commit, 4_000, 2), (Stage::Queue, 4_350, 1)],
        "two requests commit and the parked one is refused"
    );
}
