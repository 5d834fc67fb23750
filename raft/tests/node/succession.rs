//! Fast failover replaces a dead leader but never a live one.

use std::future::pending;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use raft::node::{Ground, Node, Timing};
use raft::peer::{Direction, Kind, Stream, Tcp, Transport};
use tokio::io::{copy, duplex, split};
use tokio_util::sync::CancellationToken;

use crate::cluster::{Cluster, PATIENCE, TIMING, put, until};

/// Returns the leader that each node currently knows.
fn leaders<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Vec<Option<u64>> {
    nodes.into_iter().flat_map(|node| node.leaders().map(|(_, leader)| leader)).collect()
}

#[tokio::test(flavor = "local")]
async fn a_follower_that_leaves_lets_go_of_a_leader_that_is_gone_and_leaves_its_place_to_the_other() {
    // Election timeouts exceed the test's timeout, so only fast failover can elect a leader.
    let timing = Timing { election_min: 10 * PATIENCE, election_max: 20 * PATIENCE, ..TIMING };
    for leaving in [0, 1] {
        let Cluster { leader, others, data: _data } =
            Cluster::start_on(timing, |_, _| Ground::machine()).await;
        others[leaving].hand_over().await;
        leader.stop().await;
        let heir = others[1 - leaving].config().node;
        until("the remaining follower is the leader", async || leaders(&others) == [Some(heir); 2]).await;
        for node in others {
            node.stop().await;
        }
    }
}

/// TCP transport with injected network faults.
#[derive(Clone, Debug, Default)]
struct Roads {
    /// Address at which all connections are refused, as if the process had exited.
    refused: Option<String>,
    /// Address that becomes unreachable when `partition` is cancelled.
    severed: Option<String>,
    cut: CancellationToken,
}

impl Transport for Roads {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            if self.refused.as_deref() == Some(address) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            if self.severed.as_deref() != Some(address) {
                return Tcp.dial(address).await;
            }
            if self.cut.is_cancelled() {
                return pending().await;
            }
            let Stream { mut reader, mut writer } = Tcp.dial(address).await?;
            let (near, far) = duplex(1 << 20);
            let cut = self.cut.clone();
            tokio::spawn(async move {
                let (mut said, mut told) = split(far);
                tokio::select! {
                    _ = copy(&mut said, &mut writer) => {}
                    _ = copy(&mut reader, &mut told) => {}
                    () = cut.cancelled() => {}
                }
            });
            let (reader, writer) = split(near);
            Ok(Stream { reader: Box::new(reader), writer: Box::new(writer) })
        })
    }
}

#[tokio::test(flavor = "local")]
async fn a_living_leader_stays_whose_address_refuses_one_and_which_is_cut_off_from_the_other() {
    let cut = CancellationToken::new();
    let cluster = Cluster::start_on(TIMING, |node, addresses| {
        let address = |of: u64| Some(addresses[&of].clone());
        let (refused, severed) = match node {
            1 => (None, address(3)),
            2 => (address(1), None),
            _ => (None, address(1)),
        };
        let transport = Arc::new(Roads { refused, severed, cut: cut.clone() });
        Ground { transport, ..Ground::machine() }
    })
    .await;
    put(&cluster.leader, 0..10).await;
    cluster.settled().await;

    let [refused, severed] = &cluster.others[..] else { panic!("three nodes") };
    // Node 2 cannot connect to the leader, but still receives its heartbeats.
    let turned_away = refused.peers().counters().turned_away();
    until("node 2 has failed to connect repeatedly", async || {
        refused.peers().counters().turned_away() > turned_away + 10
    })
    .await;
    cut.cancel();
    // Node 3 requests a pre-vote from node 2. A second request shows that the first was denied.
    let asked = || severed.peers().counters().frames(Direction::Out, Kind::PreVote);
    let before = asked();
    until("the leader changes or the pre-vote is denied", async || {
        leaders([refused]) != [Some(1)] || asked() >= before + 2
    })
    .await;
    assert_eq!(leaders([&cluster.leader, refused]), [Some(1); 2]);
    put(&cluster.leader, 10..20).await;
    cluster.stop().await;
}
