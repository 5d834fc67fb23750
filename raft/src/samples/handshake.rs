//! Samples of connection-level frames: handshake, ping and refusals.

use super::Sample;
use crate::peer::Refusal;
use crate::peer::stream::{FrameKind, Hello, HelloRejection};

pub(super) fn samples() -> Vec<Sample> {
    let hello = Hello {
        magic: *b"flashpee",
        protocol: 1,
        cluster: "shop".to_owned(),
        from: 1,
        to: 300,
        instance: 1 << 90,
    };
    let welcome = Hello { from: 300, to: 1, ..hello.clone() };
    let rejection =
        HelloRejection { reason: "node 1 belongs to another cluster".to_owned(), is_permanent: false };
    let refusals = [
        ("refusal: unknown shard", Refusal::UnknownShard),
        ("refusal: unknown kind", Refusal::UnknownKind),
        ("refusal: busy", Refusal::Busy),
        ("refusal: stopping", Refusal::Stopping),
        ("refusal: behind failed", Refusal::PipelineFailed),
        ("refusal: expired", Refusal::Expired),
        ("refusal: abandoned", Refusal::Abandoned),
        ("refusal: failed", Refusal::failed("the disk is full")),
    ];
    let mut samples = vec![
        Sample::with_codec(FrameKind::Hello, "hello", hello),
        Sample::with_codec(FrameKind::Welcome, "welcome", welcome),
        Sample::with_codec(FrameKind::Reject, "turned away", rejection),
        Sample::raw(FrameKind::Ping, "ping", &[]),
        Sample::raw(FrameKind::Pong, "pong", &[]),
    ];
    samples.extend(refusals.map(|(name, refusal)| Sample::with_codec(FrameKind::Refusal, name, refusal)));
    samples
}
