//! Entry points to the private decoders, for the fuzz targets in the `node` crate.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use primitives::codec;

use crate::log;
use crate::peer::stream::{FrameReader, Hello, HelloRejection};
use crate::peer::{InstanceIds, Options, PeerRefusal, TrafficCounters, wire};

/// Splits `bytes` into peer frames, tries every decoder on each body and returns the number of successes.
/// `count_rpc_decodings` is also called on each body. It returns how many of the application's own RPC
/// decoders accept the body, and that number is added to the result.
pub fn decode_stream(bytes: &[u8], count_rpc_decodings: impl Fn(&[u8]) -> usize) -> usize {
    let frame_bytes_max = Options::new("fuzzed", 1).frame_bytes_max;
    let mut reader = FrameReader::new(bytes, frame_bytes_max, Arc::new(TrafficCounters::default()));
    let mut decoding_count = 0;
    // Reading from a slice never waits, so one poll is enough.
    while let Some(Ok(Some(frame))) = reader.next().now_or_never() {
        decoding_count += count_decodings(&frame.body) + count_rpc_decodings(&frame.body);
    }
    decoding_count
}

/// Returns the number of message types that `body` decodes as.
fn count_decodings(body: &Bytes) -> usize {
    let results = [
        wire::decode_append(body.clone(), 1).is_ok(),
        wire::decode_chunk(body.clone()).is_ok(),
        wire::decode::<wire::AppendResponse>(body).is_ok(),
        wire::decode::<wire::VoteRequest>(body).is_ok(),
        wire::decode::<wire::VoteResponse>(body).is_ok(),
        wire::decode::<wire::TransferLeader>(body).is_ok(),
        wire::decode::<wire::TransferLeaderReply>(body).is_ok(),
        wire::decode::<wire::SnapshotBegin>(body).is_ok_and(|begin| begin.validate(1).is_ok()),
        wire::decode::<wire::SnapshotInstalled>(body).is_ok(),
        wire::decode::<InstanceIds>(body).is_ok(),
        codec::decode::<PeerRefusal>(body).is_ok(),
        codec::decode::<Hello>(body).is_ok(),
        codec::decode::<HelloRejection>(body).is_ok(),
    ];
    results.into_iter().filter(|is_ok| *is_ok).count()
}

/// Returns whether `bytes` decode as the body of a log record.
pub fn is_log_record(bytes: &[u8]) -> bool {
    log::is_record_body(&Bytes::copy_from_slice(bytes))
}
