//! Repairs the frames of a trusted proxy, before h2 reads them.
//!
//! h2 has two more reasons to close a connection that a single visitor can supply, and no safe setting for either:
//!
//! - It allows few empty or small `DATA` frames, because each unread one takes hundreds of bytes. Google's load balancer
//!   sends an empty one for each request, and proxies pass on a body that arrives byte by byte. Such frames are merged.
//! - It takes a byte that it does not allow in a header for a fault of the header compression; see [`header_block`].

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::io::poll_read_buf;

use super::header_block;
use super::socket::Stream;

const PREFACE_BYTES: usize = 24;
const HEAD_BYTES: usize = 9;
/// The protocol's default, which this node does not change.
const PAYLOAD_BYTES_MAX: usize = 16 * 1024;
/// More than h2 accepts.
const FRAMES_PER_BLOCK_MAX: usize = 32;
const READ_BYTES: usize = 16 * 1024;
/// Less data waits for the next frame of its stream. No route acts on a part of a body.
const DATA_BYTES_MIN: usize = 1_024;
/// More than a proxy may have open. A stream that this node has reset gets no further frame, and so stays until then.
const WAITING_STREAMS_MAX: usize = 2_048;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const CONTINUATION: u8 = 9;

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;

pub(super) struct ProxyInput {
    stream: Box<dyn Stream>,
    /// The start of a frame or a header block.
    input: Vec<u8>,
    output: Output,
    /// h2 has read this much of the output.
    read_len: usize,
    has_preface: bool,
    /// Whether the proxy has broken the protocol. h2 then gets everything, and closes the connection.
    is_broken: bool,
}

#[derive(Default)]
struct Output {
    bytes: Vec<u8>,
    /// The data of each stream that is too little for a frame.
    waiting_data: BTreeMap<[u8; 4], Vec<u8>>,
}

/// Why a frame cannot be checked.
enum Stop {
    Incomplete,
    Broken,
}

struct Frame<'b> {
    kind: u8,
    flags: u8,
    stream_id: [u8; 4],
    payload: &'b [u8],
}

impl ProxyInput {
    pub(super) fn new(stream: Box<dyn Stream>) -> ProxyInput {
        ProxyInput {
            stream,
            input: Vec::new(),
            output: Output::default(),
            read_len: 0,
            has_preface: false,
            is_broken: false,
        }
    }

    fn pass_input(&mut self) {
        let mut rest = &self.input[..];
        if !self.has_preface {
            let Some(preface) = rest.split_off(..PREFACE_BYTES) else { return };
            self.output.bytes.extend(preface);
            self.has_preface = true;
        }

        while !self.is_broken {
            match self.output.pass_frame(rest) {
                Ok(after_frame) => rest = after_frame,
                Err(Stop::Incomplete) => break,
                Err(Stop::Broken) => self.is_broken = true,
            }
        }
        if self.is_broken {
            self.output.bytes.extend(std::mem::take(&mut rest));
        }

        self.input.drain(..self.input.len() - rest.len());
    }
}

impl Output {
    /// Passes on the first frame of `input`, or all frames of a header block, and returns what follows.
    fn pass_frame<'b>(&mut self, input: &'b [u8]) -> Result<&'b [u8], Stop> {
        let mut rest = input;
        let frame = Frame::take(&mut rest)?;
        if frame.kind == DATA && frame.flags == 0 && frame.payload.len() < DATA_BYTES_MIN {
            self.hold_back(&frame);
            return Ok(rest);
        }

        let mut repaired = None;
        if frame.kind == HEADERS {
            let fragment = frame.header_fragment().ok_or(Stop::Broken)?;
            repaired = match frame.flags & END_HEADERS {
                0 => header_block::repair(&join_continuations(fragment, frame.stream_id, &mut rest)?),
                _ => header_block::repair(fragment),
            };
        }

        // Even after a reset, h2 must see the data, to return its room in the connection's window.
        if matches!(frame.kind, DATA | HEADERS | RST_STREAM) {
            self.release(frame.stream_id);
        }
        match repaired {
            Some(block) => self.put_header_block(&frame, &block),
            None => self.bytes.extend(&input[..input.len() - rest.len()]),
        }
        Ok(rest)
    }

    fn hold_back(&mut self, frame: &Frame<'_>) {
        if frame.payload.is_empty() {
            return;
        }

        let data = self.waiting_data.entry(frame.stream_id).or_default();
        data.extend(frame.payload);
        if data.len() >= DATA_BYTES_MIN {
            self.release(frame.stream_id);
        } else if self.waiting_data.len() > WAITING_STREAMS_MAX {
            let oldest = *self.waiting_data.keys().next().expect("it is not empty");
            self.release(oldest);
        }
    }

    fn release(&mut self, stream_id: [u8; 4]) {
        if let Some(payload) = self.waiting_data.remove(&stream_id) {
            self.put(&Frame { kind: DATA, flags: 0, stream_id, payload: &payload });
        }
    }

    /// Appends the frames that replace a `HEADERS` frame and its continuations.
    fn put_header_block(&mut self, headers: &Frame<'_>, block: &[u8]) {
        assert!(!block.is_empty(), "a repaired block has a header");
        let mut fragments = block.chunks(PAYLOAD_BYTES_MAX).peekable();
        let (mut kind, mut flags) = (HEADERS, headers.flags & END_STREAM);

        while let Some(payload) = fragments.next() {
            if fragments.peek().is_none() {
                flags |= END_HEADERS;
            }
            self.put(&Frame { kind, flags, stream_id: headers.stream_id, payload });
            (kind, flags) = (CONTINUATION, 0);
        }
    }

    fn put(&mut self, frame: &Frame<'_>) {
        debug_assert!(frame.payload.len() <= PAYLOAD_BYTES_MAX, "h2 would close the connection");
        self.bytes.extend(&frame.payload.len().to_be_bytes()[size_of::<usize>() - 3..]);
        self.bytes.extend([frame.kind, frame.flags]);
        self.bytes.extend(frame.stream_id);
        self.bytes.extend(frame.payload);
    }
}

impl<'b> Frame<'b> {
    fn take(input: &mut &'b [u8]) -> Result<Frame<'b>, Stop> {
        let (&[high, middle, low, kind, flags, ref stream_id @ ..], rest) =
            input.split_first_chunk::<HEAD_BYTES>().ok_or(Stop::Incomplete)?;
        let len = u32::from_be_bytes([0, high, middle, low]) as usize;
        if len > PAYLOAD_BYTES_MAX {
            return Err(Stop::Broken);
        }

        let (payload, rest) = rest.split_at_checked(len).ok_or(Stop::Incomplete)?;
        *input = rest;
        Ok(Frame { kind, flags, stream_id: *stream_id, payload })
    }

    /// Returns the payload of a `HEADERS` frame without its padding and priority.
    fn header_fragment(&self) -> Option<&'b [u8]> {
        let mut fragment = self.payload;
        if self.flags & PADDED != 0 {
            let (&padding, rest) = fragment.split_first()?;
            fragment = rest.get(..rest.len().checked_sub(padding.into())?)?;
        }
        if self.flags & PRIORITY == 0 { Some(fragment) } else { fragment.get(PRIORITY_BYTES..) }
    }
}

fn join_continuations(first: &[u8], stream_id: [u8; 4], input: &mut &[u8]) -> Result<Vec<u8>, Stop> {
    let mut fragments = vec![first];
    while fragments.len() < FRAMES_PER_BLOCK_MAX {
        let frame = Frame::take(input)?;
        if frame.kind != CONTINUATION || frame.stream_id != stream_id {
            break;
        }

        fragments.push(frame.payload);
        if frame.flags & END_HEADERS != 0 {
            return Ok(fragments.concat());
        }
    }
    Err(Stop::Broken)
}

impl AsyncRead for ProxyInput {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        output: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.read_len == this.output.bytes.len() {
            this.read_len = 0;
            this.output.bytes.clear();

            // A large header block must not enlarge the buffers for good.
            if this.input.is_empty() {
                this.input.shrink_to(2 * READ_BYTES);
                this.output.bytes.shrink_to(2 * READ_BYTES);
            }
            this.input.reserve(READ_BYTES);
            if ready!(poll_read_buf(Pin::new(&mut this.stream), context, &mut this.input))? == 0 {
                return Poll::Ready(Ok(()));
            }
            this.pass_input();
        }

        let end = this.output.bytes.len().min(this.read_len + output.remaining());
        output.put_slice(&this.output.bytes[this.read_len..end]);
        this.read_len = end;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ProxyInput {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        let len = u16::try_from(payload.len()).expect("a short payload").to_be_bytes();
        [&[0, len[0], len[1], kind, flags, 0, 0, 0, 1], payload].concat()
    }

    /// Returns what h2 reads, if `frames` arrive in pieces of `piece_len`.
    fn pass(frames: &[u8], piece_len: usize) -> Vec<u8> {
        let (mut proxy, node) = duplex(1 << 20);
        let mut input = ProxyInput::new(Box::new(node));
        let mut output = Vec::new();

        for piece in [&[b'P'; PREFACE_BYTES], frames].concat().chunks(piece_len) {
            proxy.write_all(piece).now_or_never().expect("there is room").expect("it is open");
            while input.read_buf(&mut output).now_or_never().is_some() {}
        }
        output.split_off(PREFACE_BYTES)
    }

    #[test]
    fn frames_are_repaired_wherever_they_are_split() {
        let harmless =
            [frame(DATA, 0, b"\xff"), frame(DATA, END_STREAM, b""), frame(HEADERS, END_HEADERS, b"\x82")];
        let sent = [
            frame(DATA, 0, b""),
            frame(HEADERS, END_STREAM | PADDED | PRIORITY, b"\x02ppppp\x04\x03/\0\0"),
            frame(CONTINUATION, END_HEADERS, b"\xe9a"),
            harmless.concat(),
        ];
        let expected = [frame(HEADERS, END_STREAM | END_HEADERS, b"\x04\x03/\x7fa"), harmless.concat()];

        for piece_len in 1..100 {
            assert_eq!(pass(&sent.concat(), piece_len), expected.concat(), "pieces of {piece_len}");
        }
    }

    fn data_of(stream: u32, payload: &[u8]) -> Vec<u8> {
        let mut frame = frame(DATA, 0, payload);
        frame[5..HEAD_BYTES].copy_from_slice(&stream.to_be_bytes());
        frame
    }

    #[test]
    fn small_frames_are_merged_by_stream() {
        let interleaved = [data_of(1, b"a"), data_of(3, b"b")].concat().repeat(DATA_BYTES_MIN + 2);
        let merged =
            [data_of(1, &[b'a'; DATA_BYTES_MIN]), data_of(3, &[b'b'; DATA_BYTES_MIN]), data_of(1, b"aa")];

        for end in [
            frame(DATA, END_STREAM, b"z"),
            frame(RST_STREAM, 0, &[0; 4]),
            frame(HEADERS, END_HEADERS, b"\x90"),
        ] {
            assert_eq!(pass(&[&interleaved, &end[..]].concat(), 1 << 10), [merged.concat(), end].concat());
        }
    }

    #[test]
    fn data_of_abandoned_streams_is_not_kept() {
        let frames = Vec::from_iter(
            (1..).step_by(2).take(WAITING_STREAMS_MAX + 2).map(|stream| data_of(stream, b"a")),
        );
        assert_eq!(pass(&frames.concat(), 1 << 10), frames[..2].concat());
    }

    #[test]
    fn header_block_without_an_end_is_not_kept() {
        let frames =
            [frame(HEADERS, 0, b"a"), frame(CONTINUATION, 0, b"a").repeat(FRAMES_PER_BLOCK_MAX)].concat();
        assert_eq!(pass(&frames, 7), frames);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn result_depends_on_no_split_and_needs_no_second_repair(
            parts in vec((prop::sample::select(&[DATA, HEADERS, CONTINUATION]), any::<u8>(), vec(any::<u8>(), 0..12)), 0..6),
            piece_len in 1..40_usize,
        ) {
            let frames = Vec::from_iter(parts.iter().flat_map(|(kind, flags, payload)| frame(*kind, *flags, payload)));

            let output = pass(&frames, 1 << 10);
            prop_assert_eq!(&pass(&frames, piece_len), &output);
            prop_assert_eq!(&pass(&output, piece_len), &output);
        }
    }
}
