//! Samples of snapshot transfer messages.

use bytes::Bytes;

use super::{Sample, fixtures};
use crate::peer::stream::FrameKind;
use crate::peer::wire::{self, SnapshotBegin, SnapshotChunk, SnapshotInstalled};
use crate::types::SnapshotMeta;

pub(super) fn samples() -> Vec<Sample> {
    let chunk = SnapshotChunk { transfer_id: 7, offset: 1 << 20, bytes: Bytes::from_static(b"a piece") };
    let encode_chunk = |chunk: &SnapshotChunk| wire::encode_chunk(chunk.clone());
    let decode_chunk = |bytes: &Bytes| wire::decode_chunk(bytes.clone()).unwrap();
    vec![
        begin("snapshot: begin", fixtures::meta()),
        begin("snapshot: begin, of nothing", SnapshotMeta::default()),
        Sample::new(FrameKind::SnapshotChunk, "snapshot: piece", chunk, encode_chunk, decode_chunk),
        Sample::with_codec(FrameKind::Response, "answer to a beginning or a piece", ()),
        Sample::with_codec(FrameKind::SnapshotEnd, "snapshot: end", 7_u64),
        Sample::with_codec(
            FrameKind::Response,
            "answer to an end",
            SnapshotInstalled { vote: fixtures::committed_vote(5, 1).into() },
        ),
        Sample::raw(FrameKind::SnapshotCancel, "snapshot: cancel", &[]),
    ]
}

fn begin(name: &'static str, meta: SnapshotMeta) -> Sample {
    let vote = fixtures::committed_vote(5, 1);
    let encode = move |meta: &SnapshotMeta| wire::encode(&SnapshotBegin::new(vote, meta));
    let decode = move |bytes: &Bytes| {
        let (sender, meta) = wire::decode::<SnapshotBegin>(bytes).unwrap().validate(1).unwrap();
        assert_eq!(sender, vote);
        meta
    };
    Sample::new(FrameKind::SnapshotBegin, name, meta, encode, decode)
}
