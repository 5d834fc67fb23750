//! Repairs the frames of a trusted proxy, before h2 reads them.
//!
//! h2 has two more reasons to close a connection that a single visitor can supply, and no setting for either:
//!
//! - It allows 100 empty `DATA` frames in a connection's life. Google's load balancer sends one for each request, which
//!   h2 excuses only after other data, and not if the request has already been answered.
//! - It takes a byte that it does not allow in a header for a fault of the header compression; see [`header_block`].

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

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
/// A receiver must ignore a frame of an unknown type.
const UNKNOWN: u8 = 0xff;

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;

pub(super) struct ProxyInput {
    stream: Box<dyn Stream>,
    buffer: Vec<u8>,
    /// h2 has read this much of `buffer`.
    read_len: usize,
    /// h2 may read this much. It is beyond the end of `buffer` only until the preface has arrived.
    checked_len: usize,
    /// Whether the proxy has broken the protocol. h2 then gets everything, and closes the connection.
    is_broken: bool,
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
        ProxyInput { stream, buffer: Vec::new(), read_len: 0, checked_len: PREFACE_BYTES, is_broken: false }
    }

    fn check_frames(&mut self) {
        while !self.is_broken {
            match self.check_frame() {
                Ok(len) => self.checked_len += len,
                Err(Stop::Incomplete) => return,
                Err(Stop::Broken) => self.is_broken = true,
            }
        }
        self.checked_len = self.buffer.len();
    }

    /// Checks the next frame, or all frames of a header block. Returns their length after any repair.
    fn check_frame(&mut self) -> Result<usize, Stop> {
        let start = self.checked_len;
        let input = self.buffer.get(start..).ok_or(Stop::Incomplete)?;
        let mut rest = input;
        let frame = Frame::take(&mut rest)?;

        if frame.kind != HEADERS {
            let len = input.len() - rest.len();
            if frame.kind == DATA && frame.flags == 0 && frame.payload.is_empty() {
                self.buffer[start + 3] = UNKNOWN;
            }
            return Ok(len);
        }

        let fragment = frame.header_fragment().ok_or(Stop::Broken)?;
        let repaired = match frame.flags & END_HEADERS {
            0 => header_block::repair(&join_continuations(fragment, frame.stream_id, &mut rest)?),
            _ => header_block::repair(fragment),
        };
        let len = input.len() - rest.len();
        let Some(block) = repaired else { return Ok(len) };

        let frames = frame.with_header_block(&block);
        self.buffer.splice(start..start + len, frames.iter().copied());
        Ok(frames.len())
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

    /// Encodes the frames that replace this `HEADERS` frame and its continuations.
    fn with_header_block(&self, block: &[u8]) -> Vec<u8> {
        assert!(!block.is_empty(), "a repaired block has a header");
        let mut frames = Vec::new();
        let mut fragments = block.chunks(PAYLOAD_BYTES_MAX).peekable();
        let (mut kind, mut flags) = (HEADERS, self.flags & END_STREAM);

        while let Some(fragment) = fragments.next() {
            if fragments.peek().is_none() {
                flags |= END_HEADERS;
            }
            frames.extend(&fragment.len().to_be_bytes()[size_of::<usize>() - 3..]);
            frames.extend([kind, flags]);
            frames.extend(self.stream_id);
            frames.extend(fragment);
            (kind, flags) = (CONTINUATION, 0);
        }
        frames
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
        while this.read_len == this.checked_len.min(this.buffer.len()) {
            this.buffer.drain(..this.read_len);
            this.checked_len -= std::mem::take(&mut this.read_len);

            // A large header block must not enlarge the buffer for good.
            if this.buffer.is_empty() {
                this.buffer.shrink_to(2 * READ_BYTES);
            }
            this.buffer.reserve(READ_BYTES);
            if ready!(poll_read_buf(Pin::new(&mut this.stream), context, &mut this.buffer))? == 0 {
                return Poll::Ready(Ok(()));
            }
            this.check_frames();
        }

        let end = this.checked_len.min(this.buffer.len()).min(this.read_len + output.remaining());
        output.put_slice(&this.buffer[this.read_len..end]);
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
        let expected = [
            frame(UNKNOWN, 0, b""),
            frame(HEADERS, END_STREAM | END_HEADERS, b"\x04\x03/\x7fa"),
            harmless.concat(),
        ];

        for piece_len in 1..100 {
            assert_eq!(pass(&sent.concat(), piece_len), expected.concat(), "pieces of {piece_len}");
        }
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
