//! Tests the journal in clusters whose nodes restart, fall behind, lose files and are replaced.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engine::command::{AcknowledgeEvents, Cancel, RecordLoss, Reserve};
use engine::{
    Command, CommandResult, Event, EventPayload, OrderId, ReservationId, ScopedIdempotencyKey, UnixMillis,
};
use node::replica::shard::leader::payment_admission::AdmitAllPayments;
use node::replica::shard::request::ShardOp;
use node::storage::event_journal::{EVENT_FEED_CONSUMER, JournalReadError, JournalStats};
use node::{
    Config, IndexStorage, JournalRetention, Node, NodeEnvironment, NodeReplacement, ReplicaChangeStage,
};
use raft::disk::SimDisk;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::Instant;

use crate::cluster::{
    SHARD, TEST_TIMEOUT, node_config, put_product_command, put_products, shard_stats, wait_until,
};

const SINK_CONSUMER: &str = "sink-test";
/// A journal size limit that is low enough for the journal to use its smallest segment files, of 64 KiB.
const SMALL_JOURNAL_BYTES: u64 = 512 << 10;

/// A cluster whose nodes purge their whole Raft log at each snapshot, so that only the journal has the
/// earlier events.
struct JournalCluster {
    addresses: BTreeMap<u64, String>,
    data_dir: TempDir,
    nodes: BTreeMap<u64, Node>,
    retention: JournalRetention,
}

async fn free_address() -> String {
    TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().to_string()
}

impl JournalCluster {
    async fn start(node_count: u64, configure: impl FnOnce(&mut JournalCluster)) -> JournalCluster {
        let mut cluster = JournalCluster {
            addresses: BTreeMap::new(),
            data_dir: tempfile::tempdir().unwrap(),
            nodes: BTreeMap::new(),
            retention: JournalRetention { max_bytes: SMALL_JOURNAL_BYTES, ..JournalRetention::default() },
        };
        configure(&mut cluster);
        for id in 1..=node_count {
            cluster.addresses.insert(id, free_address().await);
        }
        for id in 1..=node_count {
            cluster.start_node(id).await;
        }
        wait_until("the state machine is upgraded", async || {
            shard_stats(&cluster.nodes[&1]).active_state_machine_version()
                == engine::MAX_STATE_MACHINE_VERSION
        })
        .await;
        cluster.submit(Command::Subscribe(EVENT_FEED_CONSUMER.parse().unwrap())).await;
        cluster
    }

    async fn start_node(&mut self, id: u64) {
        let listener = TcpListener::bind(&self.addresses[&id]).await.unwrap();
        let config = Config {
            retained_entry_count: 0,
            journal_retention: self.retention,
            ..node_config(id, self.addresses.clone(), self.data_dir.path())
        };
        self.nodes.insert(id, Node::start(config, listener, Arc::new(AdmitAllPayments)).await.unwrap());
    }

    async fn stop_node(&mut self, id: u64) {
        self.nodes.remove(&id).unwrap().stop().await;
    }

    async fn stop(self) {
        for node in self.nodes.into_values() {
            node.stop().await;
        }
    }

    async fn submit(&self, command: Command) {
        self.submit_with_key(command, None).await;
    }

    async fn submit_with_key(&self, command: Command, key: Option<ScopedIdempotencyKey>) {
        let op = ShardOp::Command(command, key);
        let result = self.nodes[&1].router.request(SHARD, op, Instant::now() + TEST_TIMEOUT).await;
        assert!(matches!(result, Ok(CommandResult::Done { .. })), "{result:?}");
    }

    async fn snapshot_all(&self) {
        for node in self.nodes.values() {
            node.backups.take_backup_snapshot(SHARD, Instant::now() + TEST_TIMEOUT).await.unwrap();
        }
    }

    /// Returns the events of node 1, after checking that they are complete.
    async fn events(&self) -> Vec<Event> {
        let events = self.nodes[&1].events.read_events(SHARD, 0, usize::MAX).await.unwrap();
        assert!(events.iter().map(|event| event.sequence).eq(1..=newest_event_sequence(&self.nodes[&1])));
        events
    }

    async fn wait_for_events(&self, id: u64, expected: &[Event]) {
        wait_until("the node has every event", async || {
            let result = self.nodes[&id].events.read_events(SHARD, 0, expected.len()).await;
            assert!(!matches!(result, Err(JournalReadError::Missed { .. })), "{result:?}");
            result.is_ok_and(|events| events == expected)
        })
        .await;
    }

    fn journal_dir(&self, id: u64) -> PathBuf {
        self.data_dir.path().join(format!("{id}/journal/0"))
    }

    /// Returns the paths of the node's finished journal segment files, oldest first.
    fn segment_paths(&self, id: u64) -> Vec<PathBuf> {
        let paths = std::fs::read_dir(self.journal_dir(id)).unwrap().map(|entry| entry.unwrap().path());
        let mut segments: Vec<_> = paths.filter(|path| path.extension().unwrap() == "events").collect();
        segments.sort();
        segments
    }
}

fn newest_event_sequence(node: &Node) -> u64 {
    *shard_stats(node).watch_event_sequence().borrow()
}

fn journal_stats(node: &Node) -> JournalStats {
    node.replicas.journal_stats().next().unwrap().1
}

/// Flips a bit in the first frame's body.
fn corrupt_segment(segment: &Path) {
    let mut bytes = std::fs::read(segment).unwrap();
    bytes[60] ^= 1;
    std::fs::write(segment, bytes).unwrap();
}

#[tokio::test(flavor = "local")]
async fn follower_fetches_events_after_snapshot_install_and_damage() {
    let mut cluster = JournalCluster::start(3, |_| {}).await;
    put_products(&cluster.nodes[&1], 0..100).await;
    cluster.wait_for_events(3, &cluster.events().await).await;
    cluster.stop_node(3).await;
    put_products(&cluster.nodes[&1], 100..101).await;
    let missed_index = shard_stats(&cluster.nodes[&1]).applied_index();
    put_products(&cluster.nodes[&1], 101..2_500).await;
    cluster.snapshot_all().await;
    // openraft postpones purging the entries that it is still trying to send. Wait for the purge, or node 3
    // could catch up from the log instead of a snapshot.
    wait_until("the entries that node 3 lacks are purged", async || {
        let mut statuses = cluster.nodes.values().flat_map(|node| node.replicas.raft_group_statuses());
        statuses.all(|(_, status)| status.purged_index > Some(missed_index))
    })
    .await;
    cluster.start_node(3).await;
    let events = cluster.events().await;
    cluster.wait_for_events(3, &events).await;
    wait_until("node 3 has installed a snapshot", async || {
        let reports = cluster.nodes[&1].cluster_view.replica_reports(SHARD, false, None).await;
        reports.iter().any(|report| report.node == 3 && report.snapshot_index > 0)
    })
    .await;

    cluster.stop_node(3).await;
    let segments = cluster.segment_paths(3);
    corrupt_segment(&segments[0]);
    std::fs::remove_file(&segments[1]).unwrap();
    cluster.start_node(3).await;
    cluster.wait_for_events(3, &events).await;
    let JournalStats { damaged_segments, missing_events, .. } = journal_stats(&cluster.nodes[&3]);
    assert_eq!((damaged_segments, missing_events), (1, 0));
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn single_node_reports_damaged_events_as_missed() {
    let mut cluster = JournalCluster::start(1, |_| {}).await;
    put_products(&cluster.nodes[&1], 0..2_500).await;
    let events = cluster.events().await;
    cluster.snapshot_all().await;
    cluster.stop_node(1).await;
    corrupt_segment(&cluster.segment_paths(1)[0]);
    cluster.start_node(1).await;
    let node = &cluster.nodes[&1];
    wait_until("the events are missed", async || {
        matches!(node.events.read_events(SHARD, 0, 1).await, Err(JournalReadError::Missed { .. }))
    })
    .await;
    let resume_after = node.events.oldest_event_cursor(SHARD).await.unwrap();
    assert_eq!(node.events.read_events(SHARD, 0, 1).await, Err(JournalReadError::Missed { resume_after }));
    assert_eq!(node.events.event_cursor_at(SHARD, UnixMillis(0)).await, Ok(resume_after));
    let remaining_events = node.events.read_events(SHARD, resume_after, usize::MAX).await.unwrap();
    assert!(
        !remaining_events.is_empty() && remaining_events == events[usize::try_from(resume_after).unwrap()..]
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn snapshot_flushes_journal_to_disk() {
    let cluster = JournalCluster::start(1, |_| {}).await;
    put_products(&cluster.nodes[&1], 0..10).await;
    cluster.snapshot_all().await;
    assert!(journal_stats(&cluster.nodes[&1]).bytes > 0);
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn postponed_snapshot_starts_without_a_further_entry() {
    let disk = SimDisk::new();
    disk.report_available_space(100 << 30);
    let env = NodeEnvironment {
        disk: disk.process_handle(),
        archive_index_storage: IndexStorage::Memory,
        ..NodeEnvironment::real()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = BTreeMap::from([(1, listener.local_addr().unwrap().to_string())]);
    let data_dir = tempfile::tempdir().unwrap();
    let config = Config {
        snapshot_log_bytes: 2 << 10,
        postpones_snapshots: true,
        ..node_config(1, addresses, data_dir.path())
    };
    let node = Node::start_with_env(env, config, listener, Arc::new(AdmitAllPayments)).await.unwrap();
    wait_until("the state machine is upgraded", async || {
        shard_stats(&node).active_state_machine_version() == engine::MAX_STATE_MACHINE_VERSION
    })
    .await;

    let started_at = Instant::now();
    put_products(&node, 0..200).await;
    wait_until("the node has a snapshot", async || {
        let reports = node.cluster_view.replica_reports(SHARD, false, None).await;
        reports.iter().any(|report| report.snapshot_index > 0)
    })
    .await;

    assert!(started_at.elapsed() >= Duration::from_secs(1), "the snapshot waits for a quiet second");
    node.stop().await;
}

#[tokio::test(flavor = "local")]
async fn age_limit_drops_only_acknowledged_events() {
    let mut cluster = JournalCluster::start(1, |cluster| cluster.retention.max_age = Duration::ZERO).await;
    cluster.submit(Command::Subscribe(SINK_CONSUMER.parse().unwrap())).await;
    put_products(&cluster.nodes[&1], 0..2_500).await;
    let (events, sequence) = (cluster.events().await, 2_000);
    let consumer = SINK_CONSUMER.parse().unwrap();
    cluster
        .submit(Command::AcknowledgeEvents(AcknowledgeEvents {
            consumer,
            replay_count: Default::default(),
            sequence,
        }))
        .await;
    let node = &cluster.nodes[&1];
    wait_until("old events are dropped", async || node.events.read_events(SHARD, 0, 1).await.is_err()).await;
    let resume_after = node.events.oldest_event_cursor(SHARD).await.unwrap();
    assert!((1..=sequence).contains(&resume_after), "{resume_after}");

    // Replaying the Raft log after a restart must not bring the dropped events back.
    cluster.stop_node(1).await;
    cluster.start_node(1).await;
    let node = &cluster.nodes[&1];
    wait_until("the log is replayed", async || newest_event_sequence(node) == events.len() as u64).await;
    assert_eq!(node.events.read_events(SHARD, 0, 1).await, Err(JournalReadError::Missed { resume_after }));
    assert!(node.events.read_events(SHARD, sequence, usize::MAX).await.unwrap() == events[2_000..]);
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn size_limit_drops_unacknowledged_events() {
    let max_bytes = 128 << 10;
    let cluster = JournalCluster::start(1, |cluster| cluster.retention.max_bytes = max_bytes).await;
    cluster.submit(Command::Subscribe(SINK_CONSUMER.parse().unwrap())).await;
    let node = &cluster.nodes[&1];
    put_products(node, 0..4_000).await;
    wait_until("the oldest events are dropped", async || {
        node.events.read_events(SHARD, 0, 1).await.is_err() && journal_stats(node).bytes <= max_bytes
    })
    .await;
    assert_eq!(journal_stats(node).unacknowledged_bytes, journal_stats(node).bytes);
    assert_eq!(
        node.events.read_events(SHARD, newest_event_sequence(node) - 10, 100).await.unwrap().len(),
        10
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn new_node_votes_only_once_it_has_every_event() {
    let mut cluster = JournalCluster::start(3, |_| {}).await;
    put_products(&cluster.nodes[&1], 0..2_000).await;
    cluster.snapshot_all().await;
    cluster.stop_node(3).await;
    cluster.addresses.remove(&3);
    cluster.addresses.insert(4, free_address().await);
    cluster.start_node(4).await;
    // A file in place of the directory makes the journal's writes fail.
    let blocking_file = cluster.journal_dir(4).parent().unwrap().to_owned();
    std::fs::write(&blocking_file, "").unwrap();
    let replacement = NodeReplacement { old: 3, new: 4, address: cluster.addresses[&4].clone() };
    let copying_stage = ReplicaChangeStage::Waiting("node 4 is copying the event journal".into());
    wait_until("the replacement waits for the journal", async || {
        let Ok(progress) = cluster.nodes[&1].membership.replace_node(&replacement).await else {
            return false;
        };
        assert!(!cluster.nodes[&1].replicas.members(SHARD).is_voter(4));
        progress.shard_stages[0].1 == copying_stage && journal_stats(&cluster.nodes[&4]).is_write_failing
    })
    .await;
    std::fs::remove_file(blocking_file).unwrap();
    wait_until("the replacement is done", async || {
        cluster.nodes[&1].membership.replace_node(&replacement).await.is_ok_and(|progress| progress.is_done)
    })
    .await;
    assert!(
        cluster.nodes[&4].events.read_events(SHARD, 0, usize::MAX).await.unwrap() == cluster.events().await
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn events_can_be_found_by_time_and_read_as_blocks() {
    let cluster = JournalCluster::start(1, |_| {}).await;
    let node = &cluster.nodes[&1];
    for first in (0..200).step_by(10) {
        put_products(node, first..first + 10).await;
    }
    let events = cluster.events().await;
    for time in events.iter().step_by(7).map(|event| event.occurred_at).chain([UnixMillis::NEVER]) {
        let expected = events.partition_point(|event| event.occurred_at < time) as u64;
        assert_eq!(node.events.event_cursor_at(SHARD, time).await, Ok(expected));
    }
    let blocks = node.events.read_event_blocks(SHARD, 15, 155).await.unwrap();
    let copied: Vec<Event> =
        blocks.iter().flat_map(|block| block.events_after(0)).map(Result::unwrap).collect();
    assert!(copied == events[15..155]);
    assert_eq!(node.events.read_events(SHARD, u64::MAX, 10).await, Ok(Vec::new()));
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn reads_hide_an_erased_buyer() {
    let cluster = JournalCluster::start(1, |_| {}).await;
    put_products(&cluster.nodes[&1], 0..1).await;
    let reserve = Reserve {
        reservation: ReservationId::new(SHARD, 1, 1),
        order: OrderId::new(SHARD, 1, 1),
        product: put_product_command(0).product,
        buyer: "alice".parse().unwrap(),
        quantity: 1,
        metadata: Default::default(),
        reference: None,
        order_immediately: false,
        extras: Default::default(),
    };
    let key = ScopedIdempotencyKey { principal: "alice".into(), route: "POST".into(), key: "1".into() };
    cluster.submit_with_key(Command::Reserve(reserve), Some(key)).await;
    cluster
        .submit(Command::Cancel(Cancel { reservation: ReservationId::new(SHARD, 1, 1), buyer: None }))
        .await;
    let buyer_erased_flags = async || {
        let is_erased = |event: Event| match event.payload {
            EventPayload::Reservation(reservation) => Some(reservation.buyer.is_erased()),
            _ => None,
        };
        cluster.events().await.into_iter().filter_map(is_erased).collect::<Vec<_>>()
    };
    assert_eq!(buyer_erased_flags().await, [false, false]);
    cluster.submit(Command::EraseBuyer("alice".parse().unwrap())).await;
    assert_eq!(buyer_erased_flags().await, [true, true]);
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn oldest_shared_cursor_skips_events_that_another_node_dropped() {
    let mut cluster = JournalCluster::start(3, |_| {}).await;
    cluster.stop_node(3).await;
    cluster.retention.max_bytes = 128 << 10;
    cluster.start_node(3).await;
    put_products(&cluster.nodes[&1], 0..3_000).await;
    let (complete_node, trimmed_node) = (&cluster.nodes[&1], &cluster.nodes[&3]);
    wait_until("node 3 drops events", async || trimmed_node.events.read_events(SHARD, 0, 1).await.is_err())
        .await;
    let oldest_trimmed_cursor = trimmed_node.events.oldest_event_cursor(SHARD).await.unwrap();
    assert_eq!(complete_node.events.oldest_event_cursor(SHARD).await, Ok(0));
    wait_until("node 1 skips them", async || {
        complete_node.events.oldest_cluster_wide_event_cursor(SHARD).await.unwrap() >= oldest_trimmed_cursor
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn leader_with_an_unwritable_journal_transfers_leadership_and_loses_nothing() {
    let cluster = JournalCluster::start(3, |_| {}).await;
    let leader = || cluster.nodes[&1].replicas.leaders().next().unwrap().1;
    let failing_node = leader().unwrap();
    let dir = cluster.journal_dir(failing_node);
    // A file in place of the directory makes every attempt to create a segment fail.
    let _may_not_exist = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(dir.parent().unwrap()).unwrap();
    std::fs::write(&dir, "").unwrap();
    put_products(&cluster.nodes[&1], 0..3).await;
    wait_until("another node leads", async || leader().is_some_and(|leader| leader != failing_node)).await;

    std::fs::remove_file(&dir).unwrap();
    std::fs::create_dir(&dir).unwrap();
    let is_stored = |stats: JournalStats| !stats.is_write_failing && stats.bytes > 0;
    wait_until("the events are written", async || is_stored(journal_stats(&cluster.nodes[&failing_node])))
        .await;
    cluster.wait_for_events(failing_node, &cluster.events().await).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn replica_that_learns_of_a_loss_from_a_snapshot_replaces_its_events() {
    let mut other_history = JournalCluster::start(1, |_| {}).await;
    let mut cluster = JournalCluster::start(3, |_| {}).await;
    for cluster in [&other_history, &cluster] {
        put_products(&cluster.nodes[&1], 0..5).await;
    }
    cluster.wait_for_events(3, &cluster.events().await).await;

    // Node 3 has applied other events than the rest of the shard, at the same positions.
    other_history.stop_node(1).await;
    cluster.stop_node(3).await;
    std::fs::remove_dir_all(cluster.journal_dir(3)).unwrap();
    std::fs::rename(other_history.journal_dir(1), cluster.journal_dir(3)).unwrap();

    cluster.submit(Command::RecordLoss(RecordLoss { id: 7, intact_through: 0 })).await;
    let missed_index = shard_stats(&cluster.nodes[&1]).applied_index();
    put_products(&cluster.nodes[&1], 5..10).await;
    let events = cluster.events().await;
    cluster.wait_for_events(2, &events).await;
    cluster.snapshot_all().await;
    wait_until("the entries that node 3 lacks are purged", async || {
        let mut statuses = cluster.nodes.values().flat_map(|node| node.replicas.raft_group_statuses());
        statuses.all(|(_, status)| status.purged_index > Some(missed_index))
    })
    .await;

    cluster.start_node(3).await;
    wait_until("node 3 has the snapshot", async || {
        newest_event_sequence(&cluster.nodes[&3]) == events.len() as u64
    })
    .await;
    cluster.wait_for_events(3, &events).await;
    cluster.stop().await;
}
