//! Tests of the framing and handshake of connections between nodes, over in-memory streams.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use smallvec::SmallVec;
use tokio::io::{AsyncWrite, AsyncWriteExt, duplex, split};
use tokio::time::{Instant, timeout};

use super::*;
use crate::peer::{Dispute, Options, TrafficCounters};

const FRAME_BYTES_MAX: usize = 1 << 20;

fn call_frame(request_id: u64, body: &[u8]) -> OutgoingFrame {
    let header = FrameHeader::new(FrameKind::Call, 3, request_id, Duration::from_millis(250));
    OutgoingFrame::new(header, SmallVec::from([Bytes::copy_from_slice(body)]))
}

/// Writes `frames` with `write_frames`, and returns the output and the number of write calls.
async fn write_to_bytes(frames: impl IntoIterator<Item = (Priority, OutgoingFrame)>) -> (Vec<u8>, usize) {
    let (queue, queue_receiver) = new_send_queue(100, 100);
    for (priority, frame) in frames {
        assert!(queue.send_or_drop(priority, frame));
    }
    drop(queue);
    let sink = RecordingWriter::default();
    write_frames(sink.clone(), queue_receiver, Duration::from_secs(5), Arc::default()).await.unwrap();
    let state = sink.state.lock().unwrap();
    (state.bytes.clone(), state.write_count)
}

/// A writer that accepts everything and counts write calls.
#[derive(Debug, Clone, Default)]
struct RecordingWriter {
    state: Arc<Mutex<RecordedWrites>>,
}

#[derive(Debug, Default)]
struct RecordedWrites {
    bytes: Vec<u8>,
    write_count: usize,
}

impl AsyncWrite for RecordingWriter {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut state = self.state.lock().unwrap();
        state.bytes.extend_from_slice(bytes);
        state.write_count += 1;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.state.lock().unwrap();
        slices.iter().for_each(|slice| state.bytes.extend_from_slice(slice));
        state.write_count += 1;
        Poll::Ready(Ok(slices.iter().map(|slice| slice.len()).sum()))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

fn frame_reader(bytes: &[u8]) -> FrameReader<&[u8]> {
    FrameReader::new(bytes, FRAME_BYTES_MAX, Arc::default())
}

async fn read_all(bytes: &[u8]) -> Result<Vec<Frame>, ReadError> {
    let mut reader = frame_reader(bytes);
    let mut frames = Vec::new();
    while let Some(frame) = reader.next().await? {
        frames.push(frame);
    }
    Ok(frames)
}

#[tokio::test]
async fn frames_round_trip_in_batched_writes() {
    let bodies: Vec<Vec<u8>> = (0..40).map(|number| vec![7; number * number * 10]).collect();
    let frames = (0..).zip(&bodies).map(|(request_id, body)| (Priority::Bulk, call_frame(request_id, body)));
    let (bytes, write_call_count) = write_to_bytes(frames).await;
    let decoded_frames = read_all(&bytes).await.unwrap();
    assert_eq!(decoded_frames.len(), 40);
    for (request_id, (frame, body)) in (0..).zip(decoded_frames.iter().zip(&bodies)) {
        assert_eq!(
            frame.header,
            FrameHeader { kind: FrameKind::Call, shard: 3, request_id, time_left_ms: 250 }
        );
        assert_eq!(frame.body, body[..]);
    }
    assert!(write_call_count <= 4, "{write_call_count} system calls for 40 frames of 205 KB together");
}

#[tokio::test]
async fn try_next_returns_only_complete_buffered_frames() {
    let (bytes, _) =
        write_to_bytes((1..=3).map(|request_id| (Priority::Bulk, call_frame(request_id, b"body")))).await;
    let mut reader = frame_reader(&bytes[..bytes.len() - 1]);
    assert_eq!(reader.try_next().unwrap(), None);
    assert_eq!(reader.next().await.unwrap().unwrap().header.request_id, 1);
    assert_eq!(reader.try_next().unwrap().unwrap().header.request_id, 2);
    assert_eq!(reader.try_next().unwrap(), None);
}

#[tokio::test]
async fn urgent_frames_overtake_bulk_frames() {
    let bulk = (0..10).map(|request_id| (Priority::Bulk, call_frame(request_id, &[0; 200_000])));
    let urgent = (10..13).map(|request_id| (Priority::Urgent, call_frame(request_id, b"heartbeat")));
    let (bytes, _) = write_to_bytes(bulk.chain(urgent)).await;
    let order: Vec<u64> =
        read_all(&bytes).await.unwrap().iter().map(|frame| frame.header.request_id).collect();
    assert_eq!(order[..3], [10, 11, 12]);
    assert_eq!(order[3..], (0..10).collect::<Vec<u64>>());
}

#[tokio::test]
async fn stalled_write_times_out() {
    let (near, _far) = duplex(100);
    let (queue, queue_receiver) = new_send_queue(10, 10);
    assert!(queue.send_or_drop(Priority::Bulk, call_frame(1, &[0; 1_000])));
    let written = write_frames(near, queue_receiver, Duration::from_millis(50), Arc::default()).await;
    assert_eq!(written.unwrap_err().kind(), io::ErrorKind::TimedOut);
}

#[tokio::test]
async fn invalid_frames_return_specific_errors() {
    let (valid_frame_bytes, _) = write_to_bytes([(Priority::Bulk, call_frame(1, b"body"))]).await;
    for length in 1..valid_frame_bytes.len() {
        assert!(
            matches!(read_all(&valid_frame_bytes[..length]).await, Err(ReadError::Truncated)),
            "{length} bytes"
        );
    }
    let with_length =
        |length: usize| [&u32::try_from(length).unwrap().to_le_bytes()[..], &valid_frame_bytes[4..]].concat();
    let too_large = read_all(&with_length(FRAME_BYTES_MAX + 1)).await;
    assert!(matches!(too_large, Err(ReadError::TooLarge { bytes_max: FRAME_BYTES_MAX, .. })));
    assert!(matches!(read_all(&with_length(14)).await, Err(ReadError::TooShort { bytes: 14 })));
    let mut unknown_kind_frame = valid_frame_bytes.clone();
    unknown_kind_frame[4] = 200;
    assert!(matches!(read_all(&unknown_kind_frame).await, Err(ReadError::UnknownKind { kind: 200 })));
}

#[tokio::test]
async fn read_buffer_grows_with_received_bytes_not_declared_length() {
    let (mut far, near) = duplex(FRAME_BYTES_MAX);
    let mut reader = FrameReader::new(near, FRAME_BYTES_MAX, Arc::default());
    let declared_length = u32::try_from(FRAME_BYTES_MAX).unwrap().to_le_bytes();
    far.write_all(&declared_length).await.unwrap();
    for arrived_byte_count in [10, 1_000, 100_000, 400_000] {
        far.write_all(&vec![16; arrived_byte_count]).await.unwrap();
        assert!(timeout(Duration::from_millis(20), reader.next()).await.is_err());
        let capacity = reader.capacity();
        assert!(
            capacity <= (arrived_byte_count * 4).max(200_000),
            "{capacity} bytes allocated for {arrived_byte_count} received"
        );
    }
}

#[tokio::test]
async fn inflight_budget_enforces_limits_and_releases_permits() {
    let budget = InflightBudget::new(2, 1_000);
    let first = budget.try_acquire(600).unwrap();
    assert!(budget.try_acquire(600).is_none(), "too many bytes");
    let second = budget.try_acquire(1).unwrap();
    assert!(budget.try_acquire(0).is_none(), "too many requests");
    assert!(budget.acquire(0, Instant::now() + Duration::from_millis(20)).await.is_none());
    drop((first, second));
    let oversized_permit = budget.acquire(5_000, Instant::now() + Duration::from_secs(5)).await;
    assert!(oversized_permit.is_some(), "an oversized request takes the whole budget");
    assert!(budget.try_acquire(1).is_none());
}

fn options(node: u64) -> Options {
    Options::new("shop", node)
}

async fn exchange_hello(
    dialler: Options,
    dialled_node_id: u64,
    acceptor: Options,
) -> (Result<u64, String>, Result<u64, String>) {
    let (near_end, far_end) = duplex(4096);
    let counters = Arc::<TrafficCounters>::default();
    let ends = [near_end, far_end].map(split);
    let [(near_in, near_out), (far_in, far_out)] = ends;
    let near_in = FrameReader::new(near_in, FRAME_BYTES_MAX, counters.clone());
    let far_in = FrameReader::new(far_in, FRAME_BYTES_MAX, counters);
    let (dialled, accepted) = tokio::join!(
        send_hello(near_in, near_out, &dialler, dialled_node_id),
        accept_hello(far_in, far_out, &acceptor, None)
    );
    let describe = |error: HelloError| error.to_string();
    (
        dialled.map(|dialled| dialled.node).map_err(describe),
        accepted.map(|accepted| accepted.node).map_err(describe),
    )
}

#[tokio::test]
async fn handshake_succeeds_or_both_sides_learn_why_it_failed() {
    assert_eq!(exchange_hello(options(1), 2, options(2)).await, (Ok(2), Ok(1)));
    let cases = [
        (
            Options { cluster_name: "stage".into(), ..options(1) },
            2,
            "node 1 belongs to cluster \"stage\", node 2 to cluster \"shop\"",
        ),
        (options(1), 3, "node 1 dialled node 3 and reached node 2"),
        (options(2), 2, "node 2 dialled itself"),
    ];
    let acceptor_options = options(2);
    acceptor_options.peer_registry.register(1, 77).await.expect("first registration");
    let dialler_options = options(1);
    let dialler_registry = dialler_options.peer_registry.clone();
    let cases = cases.map(|(near, to, reason)| (near, to, options(2), reason));
    let wrong_data_dir_case =
        (dialler_options, 2, acceptor_options, "node 1 is registered with a different data directory");
    for (near, to, far, reason) in cases.into_iter().chain([wrong_data_dir_case]) {
        let (Err(near), Err(far)) = exchange_hello(near, to, far).await else {
            panic!("hello succeeded despite: {reason}")
        };
        assert!(near.contains(reason) && far.contains(reason), "{near}; {far}");
    }
    assert!(!dialler_registry.is_evicted());
}

#[tokio::test]
async fn peer_without_the_release_mark_is_asked_for_its_rules() {
    use primitives::codec::encode;
    for (kind, answer, is_accepted) in [
        (FrameKind::Response, encode(&7_u16), true),
        (FrameKind::Response, encode(&6_u16), false),
        (FrameKind::Refusal, encode(&crate::peer::PeerRefusal::UnknownCallKind), false),
    ] {
        let header = FrameHeader::without_shard_or_deadline(kind, u64::MAX);
        let frame = OutgoingFrame::new(header, SmallVec::from([Bytes::from(answer)]));
        let (response, _) = write_to_bytes([(Priority::Urgent, frame)]).await;
        let mut connection = EstablishedConnection {
            node: 2,
            instance_id: 1,
            unregistered_peer: None,
            is_release_known: false,
            reader: frame_reader(&response),
            writer: Vec::new(),
        };

        let result = check_release(&mut connection, Duration::from_secs(1)).await;

        let call = read_all(&connection.writer).await.unwrap().remove(0);
        assert_eq!((call.header.kind, &call.body[..]), (FrameKind::Call, &[8][..]));
        assert_eq!(result.is_ok(), is_accepted);
        if let Err(error) = result {
            assert!(error.to_string().starts_with("node 2 runs a release before 0.7.0"), "{error}");
            assert_eq!(error.dispute(), Some(Dispute::PeerOutdated));
        }
    }
}

#[tokio::test]
async fn outdated_dialler_is_told_why_until_it_has_the_release_mark() {
    let acceptor = options(2);
    acceptor.peer_registry.set_dispute(1, Some(Dispute::PeerOutdated));
    let mut hello = Vec::new();
    write_probe(&mut hello, &options(1), 2).await.unwrap();
    assert!(accept_hello(frame_reader(&hello), Vec::new(), &acceptor, None).await.is_ok());

    let shard_field = 5..7;
    hello[shard_field].fill(0);
    let mut response = Vec::new();
    assert!(accept_hello(frame_reader(&hello), &mut response, &acceptor, None).await.is_err());
    let rejection: HelloRejection =
        primitives::codec::decode(&read_all(&response).await.unwrap()[0].body).unwrap();
    assert!(
        rejection.reason.contains("upgrade every node to 0.7.0") && !rejection.is_permanent,
        "{rejection:?}"
    );
}

#[tokio::test]
async fn only_a_registered_voter_evicts_the_dialler() {
    for (is_voter, registered_instance, is_evicted) in [(true, 2, true), (false, 2, false), (true, 22, false)]
    {
        let (dialler, acceptor) = (options(1), options(2));
        acceptor.peer_registry.register(1, 77).await.expect("first registration");
        acceptor.peer_registry.set_is_voter(is_voter);
        dialler.peer_registry.register(2, registered_instance).await.expect("first registration");
        assert!(exchange_hello(dialler.clone(), 2, acceptor).await.0.is_err());
        assert_eq!(dialler.peer_registry.is_evicted(), is_evicted, "{is_voter}, {registered_instance}");
    }
}
