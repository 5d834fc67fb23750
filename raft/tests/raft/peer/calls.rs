//! Calls (application-level RPCs) between two nodes, and their failure modes.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use raft::peer::{
    CallKind, Direction, Error, FrameKind, Options, PeerPool, PeerRefusal, PeerRegistry, PeerServer,
};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::peer::support::node::{ANY_PORT, call_node_2, client_for_node, listen, start_server};
use crate::peer::support::request_handler::{
    ECHO_CALL, HOSTED_SHARD, INLINE_CALL, JOINING_NODE, NEVER_ANSWERED_CALL, OVERSIZED_RESPONSE_CALL,
    PANICKING_CALL, TestHandler,
};
use crate::peer::support::{CALL_TIMEOUT_MS, TEST_TIMEOUT, deadline_in_ms, peer_options, wait_until};

/// Starts node 2's server and node 1's client.
async fn start_server_and_client() -> (PeerServer, Arc<TestHandler>, PeerPool) {
    let (server, handler) = start_server(peer_options(2), ANY_PORT).await;
    let peers = client_for_node(peer_options(1), 2, server.address());
    (server, handler, peers)
}

/// Spawns a call that node 2 never answers.
fn spawn_unanswered_call(peers: &PeerPool, timeout_ms: u64) -> JoinHandle<Result<Bytes, Error>> {
    let peers = peers.clone();
    tokio::spawn(async move {
        peers.call(2, 0, NEVER_ANSWERED_CALL, Bytes::new(), deadline_in_ms(timeout_ms)).await
    })
}

#[tokio::test]
async fn call_is_answered_and_counted() {
    let (server, _, peers) = start_server_and_client().await;
    let response =
        peers.call(2, 9, ECHO_CALL, Bytes::from_static(b"hello"), deadline_in_ms(CALL_TIMEOUT_MS)).await;
    assert_eq!(response, Ok(Bytes::from_static(b"1 9 hello")));
    assert_eq!(peers.connected_nodes(), [2]);
    assert_eq!((peers.counters().calls(ECHO_CALL), server.counters().calls(ECHO_CALL)), (1, 1));
    assert_eq!(server.counters().frames(Direction::In, FrameKind::Call), 1);
    assert!(peers.counters().bytes(Direction::Out) > 20);
    assert!(server.counters().bytes(Direction::In) > 20);
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn concurrent_calls_share_one_connection() {
    let (server, _, peers) = start_server_and_client().await;
    let calls = (0..200_u8).map(|number| {
        let body = Bytes::from(vec![number; usize::from(number % 7) * 100_000]);
        let peers = &peers;
        async move {
            let response =
                peers.call(2, 0, ECHO_CALL, body.clone(), deadline_in_ms(CALL_TIMEOUT_MS)).await.unwrap();
            assert_eq!(response, [b"1 0 ", &body[..]].concat());
        }
    });
    timeout(TEST_TIMEOUT, futures_util::future::join_all(calls)).await.unwrap();
    assert_eq!(server.counters().connects(), 1);
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn deadline_cancels_caller_and_handler() {
    let (server, handler, peers) = start_server_and_client().await;
    // Connect first, because a deadline that expires while connecting gives a different error.
    call_node_2(&peers, ECHO_CALL).await.unwrap();
    let error = peers.call(2, 0, NEVER_ANSWERED_CALL, Bytes::new(), deadline_in_ms(100)).await.unwrap_err();
    assert!(matches!(
        error,
        Error::Timeout { node: 2, .. } | Error::Refused { refusal: PeerRefusal::Expired, .. }
    ));
    assert!(error.is_outcome_unknown());
    wait_until("the handler was dropped", async || handler.running_call_count() == 0).await;
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn call_handled_without_own_task_is_answered_or_refused() {
    let (server, _, peers) = start_server_and_client().await;
    let call = async |body: &'static str| {
        peers.call(2, 0, INLINE_CALL, body.into(), deadline_in_ms(CALL_TIMEOUT_MS)).await
    };
    assert_eq!(call("3").await, Ok(Bytes::from_static(&[0; 3])));
    let oversized = call("9437184").await.unwrap_err();
    assert!(matches!(oversized, Error::Refused { refusal: PeerRefusal::Failed { .. }, .. }), "{oversized}");
    assert_eq!(call("").await, Err(Error::Refused { node: 2, refusal: PeerRefusal::Abandoned }));
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn errors_indicate_whether_call_may_have_run() {
    let (server, _, peers) = start_server_and_client().await;
    let unknown_kind_error = call_node_2(&peers, CallKind(99)).await.unwrap_err();
    assert_eq!(unknown_kind_error, Error::Refused { node: 2, refusal: PeerRefusal::UnknownCallKind });
    assert!(!unknown_kind_error.is_outcome_unknown());
    let panicked = call_node_2(&peers, PANICKING_CALL).await.unwrap_err();
    assert_eq!(panicked, Error::Refused { node: 2, refusal: PeerRefusal::Abandoned });
    assert!(panicked.is_outcome_unknown());
    let oversized = call_node_2(&peers, OVERSIZED_RESPONSE_CALL).await.unwrap_err();
    assert!(matches!(oversized, Error::Refused { refusal: PeerRefusal::Failed { .. }, .. }), "{oversized}");
    let unknown_node =
        peers.call(3, 0, ECHO_CALL, Bytes::new(), deadline_in_ms(CALL_TIMEOUT_MS)).await.unwrap_err();
    assert_eq!(unknown_node, Error::NoAddress { node: 3 });
    let response = call_node_2(&peers, ECHO_CALL).await;
    assert_eq!(response, Ok(Bytes::from_static(b"1 0 ")), "the connection is still usable");
    assert_eq!(server.counters().connects(), 1);
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn oversized_request_is_not_sent() {
    let (server, _, peers) = start_server_and_client().await;
    let error = peers
        .call(2, 0, ECHO_CALL, Bytes::from(vec![0; 9 << 20]), deadline_in_ms(CALL_TIMEOUT_MS))
        .await
        .unwrap_err();
    assert!(matches!(error, Error::TooLarge { node: 2, .. }));
    assert_eq!(server.counters().frames(Direction::In, FrameKind::Call), 0);
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn calls_over_client_limit_wait_then_fail_unsent() {
    let (server, handler) = start_server(peer_options(2), ANY_PORT).await;
    let peers = client_for_node(Options { calls_in_flight_max: 2, ..peer_options(1) }, 2, server.address());
    let unanswered_calls = [(); 2].map(|()| spawn_unanswered_call(&peers, 60_000));
    wait_until("both calls are running", async || handler.running_call_count() == 2).await;
    let mut queued = pin!(call_node_2(&peers, ECHO_CALL));
    assert_eq!(queued.as_mut().now_or_never(), None);
    let error = peers.call(2, 0, ECHO_CALL, Bytes::new(), deadline_in_ms(50)).await.unwrap_err();
    assert_eq!(error, Error::Overloaded { node: 2 });
    assert!(!error.is_outcome_unknown());
    assert_eq!(server.counters().calls(ECHO_CALL), 0);

    unanswered_calls[0].abort();
    queued.await.expect("the cancelled call frees its slot");
    assert_eq!(server.counters().calls(ECHO_CALL), 1);
    peers.shutdown().await;
    server.shutdown().await;
}

#[tokio::test]
async fn server_limits_calls_per_connection() {
    let (server, handler) =
        start_server(Options { calls_in_flight_max: 2, ..peer_options(2) }, ANY_PORT).await;
    let peers = client_for_node(peer_options(1), 2, server.address());
    let unanswered_calls = [(); 2].map(|()| spawn_unanswered_call(&peers, CALL_TIMEOUT_MS));
    wait_until("both calls are running", async || handler.running_call_count() == 2).await;
    let error = call_node_2(&peers, ECHO_CALL).await.unwrap_err();
    assert_eq!(error, Error::Refused { node: 2, refusal: PeerRefusal::Busy });
    peers.shutdown().await;
    for call in unanswered_calls {
        let error = call.await.unwrap().unwrap_err();
        assert!(matches!(error, Error::ConnectionLost { .. }) && error.is_outcome_unknown(), "{error}");
    }
    server.shutdown().await;
}

#[tokio::test]
async fn calls_fail_fast_while_node_is_down_then_recover() {
    let (original_server, _) = start_server(peer_options(2), ANY_PORT).await;
    let address = original_server.address();
    let peers = client_for_node(peer_options(1), 2, address);
    assert!(call_node_2(&peers, ECHO_CALL).await.is_ok());
    let lost_call = spawn_unanswered_call(&peers, CALL_TIMEOUT_MS);
    wait_until("the call has arrived", async || original_server.counters().calls(NEVER_ANSWERED_CALL) == 1)
        .await;
    original_server.shutdown().await;
    let error = lost_call.await.unwrap().unwrap_err();
    assert!(matches!(error, Error::ConnectionLost { node: 2, .. }) && error.is_outcome_unknown(), "{error}");

    wait_until("the node is known to be down", async || {
        let error = call_node_2(&peers, ECHO_CALL).await.unwrap_err();
        assert!(!error.is_outcome_unknown() || matches!(error, Error::ConnectionLost { .. }), "{error}");
        error.to_string().contains("connecting to")
    })
    .await;
    let result = call_node_2(&peers, ECHO_CALL).now_or_never().expect("the call does not wait");
    assert!(matches!(result, Err(Error::Unreachable { node: 2, .. })), "{result:?}");

    let (restarted_server, _) = start_server(peer_options(2), &address.to_string()).await;
    wait_until("the node is reachable again", async || call_node_2(&peers, ECHO_CALL).await.is_ok()).await;
    peers.shutdown().await;
    restarted_server.shutdown().await;
}

#[tokio::test]
async fn silent_connection_is_closed() {
    let listener = listen(ANY_PORT).await;
    let (relay_address, server_and_handler) =
        (listener.local_addr().unwrap(), start_server(peer_options(2), ANY_PORT).await);
    let stall_channel = tokio::sync::watch::channel(false);
    let mut stall_receiver = stall_channel.1.clone();
    let relay_task = tokio::spawn(async move {
        let (mut client_side, _) = listener.accept().await.unwrap();
        let mut server_side = tokio::net::TcpStream::connect(server_and_handler.0.address()).await.unwrap();
        tokio::select! {
            _ = tokio::io::copy_bidirectional(&mut client_side, &mut server_side) => {}
            _ = stall_receiver.changed() => {}
        }
        // Keep both connections open without forwarding data.
        std::future::pending::<()>().await;
        drop((client_side, server_side, server_and_handler));
    });
    let peers = client_for_node(peer_options(1), 2, relay_address);
    assert!(call_node_2(&peers, ECHO_CALL).await.is_ok());
    stall_channel.0.send(true).unwrap();
    let error = call_node_2(&peers, ECHO_CALL).await.unwrap_err();
    assert!(
        matches!(&error, Error::ConnectionLost { reason, .. } if reason.contains("no data received")),
        "{error}"
    );
    peers.shutdown().await;
    relay_task.abort();
}

#[tokio::test]
async fn handshake_mismatch_error_names_expected_and_actual_peer() {
    let (server, _) = start_server(peer_options(2), ANY_PORT).await;
    let cases = [
        (Options { cluster_name: "staging".into(), ..peer_options(1) }, 2, ["\"staging\"", "\"test\""]),
        (peer_options(1), 5, ["dialled node 5", "reached node 2"]),
        (peer_options(2), 2, ["node 2 dialled itself", "has its id"]),
    ];
    for (options, dialled_node, fragments) in cases {
        let peers = client_for_node(options, dialled_node, server.address());
        let error = peers
            .call(dialled_node, 0, ECHO_CALL, Bytes::new(), deadline_in_ms(CALL_TIMEOUT_MS))
            .await
            .unwrap_err();
        assert!(!error.is_outcome_unknown());
        assert!(fragments.iter().all(|fragment| error.to_string().contains(fragment)), "{error}");
        peers.shutdown().await;
    }
    assert_eq!(server.counters().connects(), 0);
    server.shutdown().await;
}

#[tokio::test]
async fn address_change_reconnects() {
    let (old_server, _) = start_server(peer_options(2), ANY_PORT).await;
    let (new_server, _) = start_server(peer_options(2), ANY_PORT).await;
    let peers = client_for_node(peer_options(1), 2, old_server.address());
    assert!(call_node_2(&peers, ECHO_CALL).await.is_ok());
    peers.set_address(2, &new_server.address().to_string());
    wait_until("calls go to the new address", async || {
        let answered = call_node_2(&peers, ECHO_CALL).await.is_ok();
        answered && new_server.counters().calls(ECHO_CALL) > 0
    })
    .await;
    peers.shutdown().await;
    old_server.shutdown().await;
    new_server.shutdown().await;
}

#[tokio::test]
async fn shutdown_stops_calls_and_listener() {
    let (server, handler) = start_server(peer_options(2), ANY_PORT).await;
    let address = server.address();
    let peers = client_for_node(peer_options(1), 2, address);
    let unanswered_call = spawn_unanswered_call(&peers, 60_000);
    wait_until("the call is running", async || handler.running_call_count() == 1).await;
    server.shutdown().await;
    assert_eq!(handler.running_call_count(), 0, "shutdown waits for running handlers");
    assert!(unanswered_call.await.unwrap().is_err());
    peers.shutdown().await;
    let error = call_node_2(&peers, ECHO_CALL).await.unwrap_err();
    assert!(matches!(error, Error::Unreachable { .. }));
    assert!(tokio::net::TcpStream::connect(address).await.is_err());
    let idle_pool = PeerPool::new(peer_options(1), []);
    timeout(TEST_TIMEOUT, idle_pool.shutdown()).await.unwrap();
}

/// Two clusters have the same name, and each has a node 1. Node 1 of the first cluster calls node 2 of the
/// second over a temporary connection. Node 2 must not record the caller as its own node 1. Once node 2 has
/// met its own node 1, it rejects the caller. The caller must not treat that as eviction from its own
/// cluster.
#[tokio::test]
async fn temporary_connection_to_another_cluster_has_no_effect() {
    let (server, _) = start_server(peer_options(2), ANY_PORT).await;
    let (own_options, address) = (peer_options(1), server.address().to_string());
    let (registry, peers) = (own_options.peer_registry.clone(), PeerPool::new(own_options, []));
    let probe_node_2 = || {
        peers.call_via_temporary_connection(
            2,
            &address,
            ECHO_CALL,
            Bytes::new(),
            deadline_in_ms(CALL_TIMEOUT_MS),
        )
    };
    probe_node_2().await.expect("node 2 has not met its own node 1 yet");

    let other_node_1 = client_for_node(
        Options { peer_registry: PeerRegistry::in_memory(99), ..peer_options(1) },
        2,
        server.address(),
    );
    call_node_2(&other_node_1, ECHO_CALL).await.expect("node 2 has not registered the visitor");
    assert_eq!(probe_node_2().await, Err(Error::OtherCluster { node: 2 }));
    assert_eq!(registry.wait_for_eviction().now_or_never(), None);
    assert_eq!(peers.address(2), None);
    other_node_1.shutdown().await;
    server.shutdown().await;
}

/// The server ties a joining node's id to its data directory at the node's first Raft message, but not at an
/// application call. To show this, the node connects three times, each time with a different directory.
#[tokio::test]
async fn joining_node_is_registered_at_its_first_raft_message() {
    let (server, _) = start_server(peer_options(2), ANY_PORT).await;
    let [first_client, second_client, third_client] = [11, 12, 13].map(|data_directory_id| {
        let peer_registry = PeerRegistry::in_memory(data_directory_id);
        client_for_node(Options { peer_registry, ..peer_options(JOINING_NODE) }, 2, server.address())
    });
    call_node_2(&first_client, ECHO_CALL).await.expect("a waiting node can make calls");
    first_client.shutdown().await;
    let vote = second_client.fetch_vote(2, HOSTED_SHARD, deadline_in_ms(CALL_TIMEOUT_MS)).await;
    vote.expect("the first directory was not registered");
    let error = call_node_2(&third_client, ECHO_CALL).await.expect_err("the second directory was registered");
    assert!(error.to_string().contains("different data directory"), "{error}");
    second_client.shutdown().await;
    third_client.shutdown().await;
    server.shutdown().await;
}
