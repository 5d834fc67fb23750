//! Tests that a dead leader is replaced before the election timeout, and that a live leader never is.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use node::base::peer_call::Call;
use node::{Node, NodeEnvironment, RaftTiming};
use raft::peer::{Direction, FrameKind, SplitStream, TcpTransport, Transport};
use tokio::io::{copy, duplex, split};
use tokio_util::sync::CancellationToken;

use crate::cluster::{Cluster, RAFT_TIMING, TEST_TIMEOUT, put_products, shard_stats, wait_until};

/// Returns the leader that each node currently knows.
fn known_leaders<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Vec<Option<u64>> {
    nodes.into_iter().flat_map(|node| node.replicas.leaders().map(|(_, leader)| leader)).collect()
}

/// Starts a cluster whose election timeouts exceed the test's timeout.
async fn start_without_elections(env: impl Fn(u64, &BTreeMap<u64, String>) -> NodeEnvironment) -> Cluster {
    let timing =
        RaftTiming { election_min: 10 * TEST_TIMEOUT, election_max: 20 * TEST_TIMEOUT, ..RAFT_TIMING };
    let cluster = Cluster::start_with_env(timing, env).await;
    // Wait until all logs are equal, because a follower denies its vote if its log is longer than the
    // candidate's. A new cluster's logs stop growing once the newest state machine version is active.
    wait_until("the newest rules version is active on all nodes", async || {
        cluster
            .nodes()
            .all(|node| shard_stats(node).active_state_machine_version() == engine::MAX_STATE_MACHINE_VERSION)
    })
    .await;
    cluster.wait_until_all_applied().await;
    cluster
}

/// The leader stops while one follower is shutting down. That follower starts no election, but it must still
/// vote for the other follower.
#[tokio::test(flavor = "local")]
async fn follower_that_is_shutting_down_still_votes_to_replace_dead_leader() {
    for departing_index in [0, 1] {
        let cluster = start_without_elections(|_, _| NodeEnvironment::real()).await;
        let Cluster { leader, followers, data_dir: _data_dir } = cluster;
        followers[departing_index].transfer_leadership().await;
        leader.stop().await;
        let successor = followers[1 - departing_index].config.node;
        wait_until("the remaining follower is the leader", async || {
            known_leaders(&followers) == [Some(successor); 2]
        })
        .await;
        for node in followers {
            node.stop().await;
        }
    }
}

/// TCP transport with injected network faults.
#[derive(Clone, Debug, Default)]
struct FaultyTransport {
    /// Address at which all connections are refused, as if the process had exited.
    refused_address: Option<String>,
    /// Addresses that become unreachable when `partition_trigger` is cancelled.
    partitioned_addresses: Vec<String>,
    partition_trigger: CancellationToken,
}

impl Transport for FaultyTransport {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<SplitStream>> {
        Box::pin(async move {
            if self.refused_address.as_deref() == Some(address) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            if !self.partitioned_addresses.iter().any(|partitioned| partitioned == address) {
                return TcpTransport::default().dial(address).await;
            }
            if self.partition_trigger.is_cancelled() {
                return pending().await;
            }
            let SplitStream { mut reader, mut writer } = TcpTransport::default().dial(address).await?;
            let (client_stream, proxy_stream) = duplex(1 << 20);
            let partition_trigger = self.partition_trigger.clone();
            tokio::spawn(async move {
                let (mut outbound, mut inbound) = split(proxy_stream);
                tokio::select! {
                    biased;
                    () = partition_trigger.cancelled() => {}
                    _ = copy(&mut outbound, &mut writer) => {}
                    _ = copy(&mut reader, &mut inbound) => {}
                }
            });
            let (reader, writer) = split(client_stream);
            Ok(SplitStream { reader: Box::new(reader), writer: Box::new(writer) })
        })
    }
}

#[tokio::test(flavor = "local")]
async fn stopping_leader_repeats_a_lost_transfer() {
    let partition_trigger = CancellationToken::new();
    let cluster = start_without_elections(|node, addresses| {
        // With equal logs, node 1 asks node 2 first.
        let transport = Arc::new(FaultyTransport {
            refused_address: None,
            partitioned_addresses: Vec::from_iter((node == 1).then(|| addresses[&2].clone())),
            partition_trigger: partition_trigger.clone(),
        });
        NodeEnvironment { transport, ..NodeEnvironment::real() }
    })
    .await;
    partition_trigger.cancel();
    cluster.leader.transfer_leadership().await;
    wait_until("node 3 leads", async || known_leaders(&cluster.followers) == [Some(3); 2]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn live_leader_survives_refused_connections_and_partition() {
    let partition_trigger = CancellationToken::new();
    let cluster = Cluster::start_with_env(RAFT_TIMING, |node, addresses| {
        let address = |id: u64| Some(addresses[&id].clone());
        let (refused_address, partitioned_address) = match node {
            1 => (None, address(3)),
            2 => (address(1), None),
            _ => (None, address(1)),
        };
        let transport = Arc::new(FaultyTransport {
            refused_address,
            partitioned_addresses: Vec::from_iter(partitioned_address),
            partition_trigger: partition_trigger.clone(),
        });
        NodeEnvironment { transport, ..NodeEnvironment::real() }
    })
    .await;
    // The leader would hand over to a node with better links, unless that is draining. Such a node still votes.
    for follower in &cluster.followers {
        follower.transfer_leadership().await;
    }
    put_products(&cluster.leader, 0..10).await;
    cluster.wait_until_all_applied().await;

    let [refused_follower, partitioned_follower] = &cluster.followers[..] else { panic!("three nodes") };
    // Node 2 cannot connect to the leader, but still receives its heartbeats.
    let failures_before = refused_follower.peers.counters().connect_failures();
    wait_until("node 2 has failed to connect repeatedly", async || {
        refused_follower.peers.counters().connect_failures() > failures_before + 10
    })
    .await;
    partition_trigger.cancel();
    // Node 3 is now cut off from the leader, so it requests a pre-vote from node 2. A second request shows
    // that node 2 denied the first.
    let pre_vote_count = || partitioned_follower.peers.counters().frames(Direction::Out, FrameKind::PreVote);
    let pre_votes_before = pre_vote_count();
    wait_until("the leader changes or the pre-vote is denied", async || {
        known_leaders([refused_follower]) != [Some(1)] || pre_vote_count() >= pre_votes_before + 2
    })
    .await;
    assert_eq!(known_leaders([&cluster.leader, refused_follower]), [Some(1); 2]);
    put_products(&cluster.leader, 10..20).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn silent_leader_is_replaced_only_when_a_quorum_misses_it() {
    // Election timeouts exceed the test's timeout, so only fast failover can elect a leader.
    let timing = RaftTiming {
        election_min: 10 * TEST_TIMEOUT,
        election_max: 20 * TEST_TIMEOUT,
        detects_silence: true,
        ..RAFT_TIMING
    };
    for cut_off in [&[3][..], &[2, 3]] {
        let partition_trigger = CancellationToken::new();
        let cluster = Cluster::start_with_env(timing, |node, addresses| {
            let is_cut = |other: &u64| {
                (node == 1 && cut_off.contains(other)) || (*other == 1 && cut_off.contains(&node))
            };
            let transport = Arc::new(FaultyTransport {
                refused_address: None,
                partitioned_addresses: (1..=3)
                    .filter(is_cut)
                    .map(|other| addresses[&other].clone())
                    .collect(),
                partition_trigger: partition_trigger.clone(),
            });
            NodeEnvironment { transport, ..NodeEnvironment::real() }
        })
        .await;
        put_products(&cluster.leader, 0..1).await;
        cluster.wait_until_all_applied().await;
        partition_trigger.cancel();
        if cut_off == [3] {
            let counters = cluster.followers[1].peers.counters();
            let pre_votes = counters.frames(Direction::Out, FrameKind::PreVote);
            wait_until("node 3 has asked node 2 repeatedly", async || {
                counters.calls(node::IsLeaderSilentCall::KIND) > 8
            })
            .await;
            assert_eq!(counters.frames(Direction::Out, FrameKind::PreVote), pre_votes);
            assert_eq!(known_leaders(cluster.nodes()), [Some(1); 3]);
        } else {
            wait_until("a follower leads", async || {
                known_leaders(&cluster.followers).iter().all(|leader| matches!(leader, Some(2 | 3)))
            })
            .await;
        }
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "local")]
async fn short_heartbeat_is_a_ping_that_keeps_an_idle_leader() {
    // Within the test's timeout, the shard sends no heartbeat of its own.
    let timing = RaftTiming {
        heartbeat: Duration::from_millis(20),
        election_min: 10 * TEST_TIMEOUT,
        election_max: 20 * TEST_TIMEOUT,
        detects_silence: true,
    };
    let cluster = Cluster::start_with_env(timing, |_, _| NodeEnvironment::real()).await;
    put_products(&cluster.leader, 0..1).await;
    cluster.wait_until_all_applied().await;

    let sent = |node: &Node, kind| node.peers.counters().frames(Direction::Out, kind);
    let pings_before = sent(&cluster.followers[0], FrameKind::Ping);
    let heartbeats_before = sent(&cluster.leader, FrameKind::Heartbeat);
    wait_until("a follower has pinged for a second", async || {
        sent(&cluster.followers[0], FrameKind::Ping) >= pings_before + 50
    })
    .await;

    let heartbeats = sent(&cluster.leader, FrameKind::Heartbeat) - heartbeats_before;
    assert!(heartbeats < 10, "the leader has sent {heartbeats} heartbeats");
    assert_eq!(known_leaders(cluster.nodes()), [Some(1); 3]);
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn leader_that_exits_is_replaced_without_waiting_for_a_heartbeat() {
    let timing = RaftTiming {
        heartbeat: 2 * TEST_TIMEOUT,
        election_min: 10 * TEST_TIMEOUT,
        election_max: 20 * TEST_TIMEOUT,
        ..RAFT_TIMING
    };
    let cluster = Cluster::start_with_env(timing, |_, _| NodeEnvironment::real()).await;
    put_products(&cluster.leader, 0..1).await;
    cluster.wait_until_all_applied().await;

    let Cluster { leader, followers, data_dir: _data_dir } = cluster;
    leader.stop().await;
    put_products(&followers[1], 1..2).await;
    for node in followers {
        node.stop().await;
    }
}

/// Closes the connections to some addresses when its trigger is cancelled, and then fails new ones with `error`.
#[derive(Debug)]
struct Firewall {
    inner: FaultyTransport,
    error: io::ErrorKind,
}

impl Transport for Firewall {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<SplitStream>> {
        let FaultyTransport { partitioned_addresses, partition_trigger, .. } = &self.inner;
        if partition_trigger.is_cancelled() && partitioned_addresses.iter().any(|cut| cut == address) {
            return Box::pin(async { Err(self.error.into()) });
        }
        self.inner.dial(address)
    }
}

/// Node 2 has both signs of an exit. Node 3 has none, or has only lost its connections.
#[tokio::test(flavor = "local")]
async fn firewall_that_rejects_one_follower_and_resets_the_other_deposes_nobody() {
    for cut_off in [&[2][..], &[2, 3]] {
        let partition_trigger = CancellationToken::new();
        let cluster = start_without_elections(|node, addresses| {
            let others: &[u64] = if node == 1 {
                cut_off
            } else if cut_off.contains(&node) {
                &[1]
            } else {
                &[]
            };
            let inner = FaultyTransport {
                refused_address: None,
                partitioned_addresses: others.iter().map(|other| addresses[other].clone()).collect(),
                partition_trigger: partition_trigger.clone(),
            };
            let error =
                if node == 2 { io::ErrorKind::ConnectionRefused } else { io::ErrorKind::ConnectionReset };
            NodeEnvironment { transport: Arc::new(Firewall { inner, error }), ..NodeEnvironment::real() }
        })
        .await;
        let counters = cluster.followers[0].peers.counters();
        let votes = counters.frames(Direction::Out, FrameKind::Vote);
        let pre_votes = counters.frames(Direction::Out, FrameKind::PreVote);

        partition_trigger.cancel();
        wait_until("node 3 has not confirmed the exit, and has denied pre-votes", async || {
            counters.calls(node::LeaderExitCall::KIND) > 0
                && counters.frames(Direction::Out, FrameKind::PreVote) > pre_votes + 2
        })
        .await;
        assert_eq!(counters.frames(Direction::Out, FrameKind::Vote), votes);
        cluster.stop().await;
    }
}
