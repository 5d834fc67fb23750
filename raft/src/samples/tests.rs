//! Checks every message against its golden sample.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::golden::load_golden;
use super::samples;
use crate::peer::stream::{Frame, FrameKind, FrameReader};

async fn read(bytes: &[u8]) -> Frame {
    let mut reader = FrameReader::new(bytes, 1 << 20, Arc::default());
    let frame = reader.next().await.unwrap().unwrap();
    assert_eq!(reader.next().await.unwrap(), None);
    frame
}

#[tokio::test]
async fn messages_match_golden_samples() {
    let samples = samples();
    let golden = load_golden(&samples);
    for sample in &samples {
        let bytes =
            golden.get(sample.name).unwrap_or_else(|| panic!("no golden sample for {:?}", sample.name));
        sample.assert_matches(&read(bytes).await);
        assert_eq!(sample.bytes(), *bytes, "{}: encoding differs from the golden sample", sample.name);
    }
    let names: BTreeSet<&str> = samples.iter().map(|sample| sample.name).collect();
    assert_eq!(names.len(), samples.len(), "sample names must be unique");
    assert!(golden.keys().all(|name| names.contains(&**name)), "every golden frame must have a sample");
}

#[test]
fn every_frame_kind_has_a_sample() {
    let kinds: BTreeSet<u8> = samples().iter().map(|sample| sample.header.kind as u8).collect();
    let all: BTreeSet<u8> = (0..=u8::MAX).filter(|&byte| FrameKind::from_byte(byte).is_some()).collect();
    assert_eq!(kinds, all);
}
