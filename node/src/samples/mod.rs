//! Golden samples of every peer message. `tests/samples/peer-protocol-1.hex` stores the bytes of each frame.
//!
//! During a rolling upgrade, nodes of two versions must be able to read each other's messages. Changing the
//! encoding of a released message therefore requires a new message kind or protocol version.

mod calls;
mod golden;

use std::collections::BTreeSet;

use golden::load_golden;
use raft::peer::FrameKind;
use raft::samples::Sample;

/// Returns the encoded frame of every sample.
pub(crate) fn frames() -> Vec<Vec<u8>> {
    samples().iter().map(Sample::bytes).collect()
}

fn samples() -> Vec<Sample> {
    raft::samples::all().into_iter().chain(calls::samples()).collect()
}

#[tokio::test]
async fn messages_match_golden_samples() {
    let samples = samples();
    let golden = load_golden(&samples);
    for sample in &samples {
        let bytes =
            golden.get(sample.name).unwrap_or_else(|| panic!("no golden sample for {:?}", sample.name));
        sample.assert_decodes(bytes).await;
        assert_eq!(sample.bytes(), *bytes, "{}: encoding differs from the golden sample", sample.name);
    }
    let names: BTreeSet<&str> = samples.iter().map(|sample| sample.name).collect();
    assert_eq!(names.len(), samples.len(), "sample names must be unique");
    assert!(golden.keys().all(|name| names.contains(&**name)), "every golden frame must have a sample");
}

#[test]
fn every_frame_kind_has_a_sample() {
    let kinds: BTreeSet<u8> = samples().iter().map(|sample| sample.kind() as u8).collect();
    let all: BTreeSet<u8> = (0..=u8::MAX).filter(|&byte| FrameKind::from_byte(byte).is_some()).collect();
    assert_eq!(kinds, all);
}
