//! Golden samples of every peer message, stored in `tests/samples/peer-protocol-1.hex` as `name = hex` lines.
//!
//! The samples detect changes of the encoding. During a rolling upgrade, nodes of two versions must read each
//! other's messages, so changing a released message requires a new message kind or protocol version.

mod application_rpcs;
mod cluster_management_rpcs;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Write};
use std::path::{Path, PathBuf};

use raft::peer::FrameKind;
use raft::sample_messages::FrameSample;

use crate::base::peer_call::Call;
use crate::cluster::memory_shortage::{MemoryShortageCall, RoomRequest};

pub(crate) fn encoded_samples() -> Vec<Vec<u8>> {
    all_frame_samples().iter().map(FrameSample::encode).collect()
}

fn call<C: Call<Request: Debug + PartialEq + 'static>>(
    name: &'static str,
    request: C::Request,
) -> FrameSample {
    FrameSample::call(C::KIND, name, request)
}

fn empty_call<C: Call<Request = ()>>(name: &'static str) -> FrameSample {
    FrameSample::raw(FrameKind::Call, name, [&[C::KIND.0], &C::body(&())[..]].concat().leak())
}

fn all_frame_samples() -> Vec<FrameSample> {
    raft::sample_messages::all_samples()
        .into_iter()
        .chain(application_rpcs::samples())
        .chain(cluster_management_rpcs::samples())
        .collect()
}

#[tokio::test]
async fn messages_match_golden_samples() {
    let samples = all_frame_samples();
    let golden_frames = load_golden_frames(&samples);
    for sample in &samples {
        let bytes = golden_frames
            .get(sample.name)
            .unwrap_or_else(|| panic!("no golden sample for {:?}", sample.name));
        sample.assert_decodes(bytes).await;
        assert_eq!(sample.encode(), *bytes, "{}: encoding differs from the golden sample", sample.name);
    }
    let names: BTreeSet<&str> = samples.iter().map(|sample| sample.name).collect();
    assert_eq!(names.len(), samples.len(), "sample names must be unique");
    assert!(
        golden_frames.keys().all(|name| names.contains(&**name)),
        "every golden frame must have a sample"
    );
}

#[test]
fn request_for_room_is_not_empty() {
    assert_eq!(*MemoryShortageCall::body(&RoomRequest), [1]);
}

#[test]
fn every_frame_kind_has_a_sample() {
    let kinds: BTreeSet<u8> = all_frame_samples().iter().map(|sample| sample.kind() as u8).collect();
    let all_kinds: BTreeSet<u8> =
        (0..=u8::MAX).filter(|&byte| FrameKind::from_byte(byte).is_some()).collect();
    assert_eq!(kinds, all_kinds);
}

fn golden_file_path() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples/peer-protocol-1.hex")
}

/// Returns the stored frames by name. With `WRITE_SAMPLES=1`, first appends any of `samples` that are
/// missing. Existing frames are never overwritten.
fn load_golden_frames(samples: &[FrameSample]) -> BTreeMap<String, Vec<u8>> {
    let mut text = std::fs::read_to_string(golden_file_path()).unwrap_or_default();
    if std::env::var_os("WRITE_SAMPLES").is_some() {
        let stored = parse_golden_frames(&text);
        for sample in samples.iter().filter(|sample| !stored.contains_key(sample.name)) {
            let digits: String = sample.encode().iter().map(|byte| format!("{byte:02x}")).collect();
            writeln!(text, "{} = {digits}", sample.name).unwrap();
        }
        std::fs::write(golden_file_path(), &text).unwrap();
    }
    parse_golden_frames(&text)
}

fn parse_golden_frames(text: &str) -> BTreeMap<String, Vec<u8>> {
    let parse_line = |line: &str| {
        let (name, digits) = line.split_once(" = ").expect("line has the form `name = hex`");
        (name.to_owned(), decode_hex(digits))
    };
    text.lines().map(parse_line).collect()
}

fn decode_hex(digits: &str) -> Vec<u8> {
    let byte_at = |pos: usize| u8::from_str_radix(&digits[pos..pos + 2], 16).expect("hexadecimal digits");
    (0..digits.len()).step_by(2).map(byte_at).collect()
}
