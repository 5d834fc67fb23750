//! Fuzz targets for peer and disk input, used by `raft/fuzz` and the tests below.
//!
//! Decoders must never panic, and must use memory proportional to the input size.

use std::sync::Arc;

use bytes::Bytes;
use engine::codec;
use futures_util::FutureExt;

use crate::node::{About, AboutRequest, PageRequest, ReportRequest, Reported, Stage, SwapRequest};
use crate::peer::stream::{Dismissal, FrameReader, Hello};
use crate::peer::{Counters, Options, Refusal, wire};
use crate::route::{Forward, ForwardReply};
use crate::turnover::Notice;
use crate::{entry, log};

/// Splits `bytes` into peer frames and tries every decoder on each. Returns the number of successful decodes.
pub fn stream(bytes: &[u8]) -> usize {
    let bytes_max = Options::new("fuzzed", 1).frame_bytes_max;
    let mut reader = FrameReader::new(bytes, bytes_max, Arc::new(Counters::default()));
    let mut messages = 0;
    // Reading from a slice is always ready.
    while let Some(Ok(Some(frame))) = reader.next().now_or_never() {
        messages += message(&frame.body);
    }
    messages
}

/// Returns the number of message types that `body` decodes as.
fn message(body: &Bytes) -> usize {
    let called = body.get(1..).unwrap_or_default();
    let read = [
        wire::decode_append(body.clone(), 1).is_ok(),
        wire::decode_chunk(body.clone()).is_ok(),
        wire::decode::<wire::AppendAnswer>(body).is_ok(),
        wire::decode::<wire::VoteRequest>(body).is_ok(),
        wire::decode::<wire::VoteAnswer>(body).is_ok(),
        wire::decode::<wire::TransferLeader>(body).is_ok(),
        wire::decode::<wire::TransferAnswer>(body).is_ok(),
        wire::decode::<wire::SnapshotBegin>(body).is_ok_and(|begin| begin.check(1).is_ok()),
        wire::decode::<wire::SnapshotInstalled>(body).is_ok(),
        codec::decode::<Refusal>(body).is_ok(),
        codec::decode::<Hello>(body).is_ok(),
        codec::decode::<Dismissal>(body).is_ok(),
        codec::decode::<Forward>(called).is_ok(),
        codec::decode::<ForwardReply>(called).is_ok(),
        codec::decode::<ReportRequest>(called).is_ok(),
        codec::decode::<Reported>(called).is_ok(),
        codec::decode::<PageRequest>(called).is_ok(),
        codec::decode::<AboutRequest>(called).is_ok(),
        codec::decode::<About>(body).is_ok(),
        codec::decode::<SwapRequest>(called).is_ok(),
        codec::decode::<Stage>(body).is_ok(),
        codec::decode::<Notice>(called).is_ok(),
        codec::decode::<Option<String>>(body).is_ok(),
    ];
    read.into_iter().filter(|read| *read).count()
}

/// Returns whether `bytes` decode as a log entry or as the body of a log record.
pub fn logged(bytes: &[u8]) -> bool {
    let is_entry = entry::decode(bytes).is_ok();
    log::is_record_body(&Bytes::copy_from_slice(bytes)) || is_entry
}

#[cfg(test)]
#[path = "../tests/peer/support/random.rs"]
#[allow(dead_code, unreachable_pub, reason = "the peer tests use the remaining items")]
mod random;

#[cfg(test)]
mod tests {
    use allocation_counter::measure;
    use engine::command::Found;
    use engine::{Batch, Command, LogTime, Proposal, RULES};

    use super::random::Random;
    use super::*;
    use crate::samples;

    /// Peak memory allowed per input byte; see `codec::decode`.
    const BYTES_FOR_EACH: usize = 128;
    /// Peak memory allowed regardless of input size, mostly for a connection's read buffer.
    const BYTES_FOR_NONE: usize = 256 << 10;
    const CASES: u64 = 30_000;

    /// Returns a random sample with zero to three random mutations.
    fn damaged(random: &mut Random, samples: &[Vec<u8>]) -> Vec<u8> {
        let mut bytes = samples[random.below(samples.len())].clone();
        for _ in 0..random.below(4) {
            let at = random.below(bytes.len());
            match random.below(5) {
                0 => bytes.truncate(at),
                1 => bytes.extend_from_within(at..),
                2 => bytes.insert(at, random.next().to_le_bytes()[0]),
                // Length fields are near the start.
                3 if !bytes.is_empty() => bytes[at.min(40)] = random.next().to_le_bytes()[0],
                _ if !bytes.is_empty() => bytes[at] ^= 1 << random.below(8),
                _ => {}
            }
        }
        bytes
    }

    /// Decodes mutated samples, checking the memory bound and that some but not all of them are rejected.
    fn run(samples: &[Vec<u8>], is_something: impl Fn(&[u8]) -> bool) {
        samples.iter().for_each(|sample| assert!(is_something(sample), "unmodified sample must decode"));
        let mut nothing = 0;
        for seed in 0..CASES {
            let bytes = damaged(&mut Random(seed), samples);
            let mut is = false;
            let used = measure(|| is = is_something(&bytes)).bytes_max;
            let most = (BYTES_FOR_NONE + BYTES_FOR_EACH * bytes.len()) as u64;
            assert!(
                used <= most,
                "seed {seed}: decoding {} bytes allocated {used}: {bytes:02x?}",
                bytes.len()
            );
            nothing += u64::from(!is);
        }
        assert!((CASES / 100..CASES).contains(&nothing), "{nothing} of {CASES} inputs were rejected");
    }

    #[test]
    fn any_bytes_of_a_peer_are_an_error_or_messages() {
        let samples: Vec<Vec<u8>> = samples::frames().into_iter().filter(|frame| stream(frame) > 0).collect();
        assert!(samples.len() > 20, "{} samples", samples.len());
        run(&samples, |bytes| stream(bytes) > 0);
    }

    #[test]
    fn any_bytes_of_a_log_are_an_error_or_an_entry() {
        let batch = |proposals| Batch { now: LogTime(1_795_737_600_000), rules: RULES, proposals };
        let found = Proposal::of(Command::Found(Found { secret: [5; 16] }));
        let entries = [batch(Vec::new()), batch(vec![found.clone()]), batch(vec![found; 20])];
        let entries: Vec<Vec<u8>> = entries.iter().map(|batch| entry::encode(7, batch).to_vec()).collect();
        run(&entries, logged);
    }
}
