//! Fuzz targets for the decoders of peer messages and log records. `node/fuzz` and the tests below run them.
//!
//! Decoders must never panic, and must use memory proportional to the input size.

use std::collections::BTreeMap;

use engine::codec;
use raft::members::Members;
use raft::replacement_history::ReplacementUpdate;

use crate::base::log_entry;
use crate::cluster::audit::replica_report::{ReportRequest, ReportResponse};
use crate::cluster::failover::exit_poll::Candidacy;
use crate::cluster::healing::messages::{Application, Verdict};
use crate::cluster::healing::new_directory::StoredAdmission;
use crate::cluster::health::HealthReport;
use crate::cluster::journal_repair::{FetchResponse, JournalRequest};
use crate::cluster::log_doubt::ReplicaInDoubt;
use crate::cluster::log_doubt::survey::{Answer, LogReport};
use crate::cluster::log_time::LogTimeReport;
use crate::cluster::membership::capacity::Capacity;
use crate::cluster::membership::cures::state::Obstacles;
use crate::cluster::membership::node_reports::NodeReport;
use crate::cluster::membership::replica_change::{MembershipChangeRequest, ReplicaChangeStage};
use crate::cluster::membership::status::{PeerStatus, StatusRequest};
use crate::cluster::view::report_feed::{FeedRequest, FeedUpdate};
use crate::cluster::view::store::StoredClusterView;
use crate::reads::remote_cache::poller::ChangesPollRequest;
use crate::replica::audit_pages::AuditPageRequest;
use crate::replica::lane_requests::UnitsRequest;
use crate::replica::product_cache::ChangesPage;
use crate::replica::shard::refusals::candidates::Refusals;
use crate::replica::shard::refusals::round::RefusalRound;
use crate::route::refusals::refuser::RoundResponse;
use crate::route::{ForwardRequest, ForwardResponse};

/// Splits `bytes` into peer frames and tries every decoder on each. Returns the number of successful decodes.
pub fn decode_peer_stream(bytes: &[u8]) -> usize {
    raft::fuzzing::decode_stream(bytes, count_accepting_decoders)
}

/// Returns the number of RPC message types that `body` decodes as.
fn count_accepting_decoders(body: &[u8]) -> usize {
    let call_body = body.get(1..).unwrap_or_default();
    let results = [
        codec::decode::<ForwardRequest>(call_body).is_ok(),
        codec::decode::<ForwardResponse>(call_body).is_ok(),
        codec::decode::<RefusalRound>(call_body).is_ok(),
        codec::decode::<RoundResponse>(body).is_ok(),
        codec::decode::<Refusals>(body).is_ok(),
        codec::decode::<ReportRequest>(call_body).is_ok(),
        codec::decode::<ReportResponse>(call_body).is_ok(),
        codec::decode::<AuditPageRequest>(call_body).is_ok(),
        codec::decode::<StatusRequest>(call_body).is_ok(),
        codec::decode::<PeerStatus>(body).is_ok(),
        codec::decode::<Capacity>(body).is_ok(),
        codec::decode::<MembershipChangeRequest>(call_body).is_ok(),
        codec::decode::<ReplicaChangeStage>(body).is_ok(),
        codec::decode::<ReplacementUpdate>(call_body).is_ok(),
        codec::decode::<Option<String>>(body).is_ok(),
        codec::decode::<FeedRequest>(call_body).is_ok(),
        codec::decode::<FeedUpdate>(body).is_ok(),
        codec::decode::<StoredClusterView>(body).is_ok(),
        codec::decode::<Option<Members>>(body).is_ok(),
        codec::decode::<NodeReport>(body).is_ok(),
        codec::decode::<(u64, BTreeMap<u16, ReplicaChangeStage>)>(body).is_ok(),
        codec::decode::<JournalRequest>(call_body).is_ok(),
        codec::decode::<FetchResponse>(body).is_ok(),
        codec::decode::<UnitsRequest>(call_body).is_ok(),
        codec::decode::<crate::reads::remote::RemoteReadRequest>(call_body).is_ok(),
        codec::decode::<ChangesPollRequest>(call_body).is_ok(),
        codec::decode::<ChangesPage>(body).is_ok(),
        codec::decode::<Option<Candidacy>>(body).is_ok(),
        codec::decode::<HealthReport>(body).is_ok(),
        codec::decode::<Application>(body).is_ok(),
        codec::decode::<Verdict>(body).is_ok(),
        codec::decode::<StoredAdmission>(body).is_ok(),
        codec::decode::<Obstacles>(body).is_ok(),
        codec::decode::<LogReport>(body).is_ok(),
        codec::decode::<Answer>(body).is_ok(),
        codec::decode::<Option<LogTimeReport>>(body).is_ok(),
        codec::decode::<Vec<ReplicaInDoubt>>(body).is_ok(),
    ];
    results.into_iter().filter(|is_ok| *is_ok).count()
}

/// Returns whether `bytes` decode as a log entry or as the body of a log record.
pub fn decodes_as_log(bytes: &[u8]) -> bool {
    let is_entry = log_entry::decode(bytes).is_ok();
    raft::fuzzing::is_log_record(bytes) || is_entry
}

#[cfg(test)]
mod tests {
    use allocation_counter::measure;
    use engine::command::InitShard;
    use engine::{Batch, Command, MAX_STATE_MACHINE_VERSION, Proposal, UnixMillis};

    use super::*;
    use crate::assembly::sample_messages;
    use crate::base::random::SeededRng;

    /// Peak memory allowed per input byte. A decoded value can be much larger than its encoding.
    const MEMORY_PER_INPUT_BYTE: usize = 128;
    /// Peak memory allowed regardless of input size, mostly for a connection's read buffer.
    const MEMORY_BASE_BYTES: usize = 256 << 10;
    const FUZZ_CASE_COUNT: u64 = 30_000;

    /// Returns a random sample with zero to three random mutations.
    fn random_mutated_sample(rng: &mut SeededRng, samples: &[Vec<u8>]) -> Vec<u8> {
        let mut bytes = samples[rng.next_below(samples.len())].clone();
        for _ in 0..rng.next_below(4) {
            let offset = rng.next_below(bytes.len());
            match rng.next_below(5) {
                0 => bytes.truncate(offset),
                1 => bytes.extend_from_within(offset..),
                2 => bytes.insert(offset, rng.next().to_le_bytes()[0]),
                // Prefer the first bytes, where the length fields are.
                3 if !bytes.is_empty() => bytes[offset.min(40)] = rng.next().to_le_bytes()[0],
                _ if !bytes.is_empty() => bytes[offset] ^= 1 << rng.next_below(8),
                _ => {}
            }
        }
        bytes
    }

    /// Decodes mutated samples, checking the memory bound and that some but not all of them are rejected.
    fn fuzz_decoder(samples: &[Vec<u8>], decodes: impl Fn(&[u8]) -> bool) {
        samples.iter().for_each(|sample| assert!(decodes(sample), "unmodified sample must decode"));
        let mut rejected_count = 0;
        for seed in 0..FUZZ_CASE_COUNT {
            let bytes = random_mutated_sample(&mut SeededRng(seed), samples);
            let mut is_valid = false;
            let peak_bytes = measure(|| is_valid = decodes(&bytes)).bytes_max;
            let limit = (MEMORY_BASE_BYTES + MEMORY_PER_INPUT_BYTE * bytes.len()) as u64;
            assert!(
                peak_bytes <= limit,
                "seed {seed}: decoding {} bytes allocated {peak_bytes}: {bytes:02x?}",
                bytes.len()
            );
            rejected_count += u64::from(!is_valid);
        }
        assert!(
            (FUZZ_CASE_COUNT / 100..FUZZ_CASE_COUNT).contains(&rejected_count),
            "{rejected_count} of {FUZZ_CASE_COUNT} inputs were rejected"
        );
    }

    #[test]
    fn mutated_frames_decode_safely() {
        let samples: Vec<Vec<u8>> = sample_messages::encoded_samples()
            .into_iter()
            .filter(|frame| decode_peer_stream(frame) > 0)
            .collect();
        assert!(samples.len() > 20, "{} samples", samples.len());
        fuzz_decoder(&samples, |bytes| decode_peer_stream(bytes) > 0);
    }

    #[test]
    fn mutated_entries_decode_safely() {
        let batch = |proposals| Batch {
            now: UnixMillis(1_795_737_600_000),
            state_machine_version: MAX_STATE_MACHINE_VERSION,
            proposals,
        };
        let init = Proposal::new(Command::InitShard(InitShard { secret: [5; 16] }));
        let entries = [batch(Vec::new()), batch(vec![init.clone()]), batch(vec![init; 20])];
        let entries: Vec<Vec<u8>> =
            entries.iter().map(|batch| log_entry::encode(7, batch).to_vec()).collect();
        fuzz_decoder(&entries, decodes_as_log);
    }
}
