//! The client's side of an HTTP/2 connection (RFC 9113), without I/O.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, BytesMut};
use tokio::sync::oneshot;

use super::STREAMS_MAX;
use super::hpack::{Encoder, StatusDecoder};
use crate::loadgen::connection::RawResponse;
use crate::loadgen::http_request::RawRequest;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD_BYTES: usize = 9;
const PAYLOAD_BYTES_MAX: usize = 16_384;
const DEFAULT_WINDOW_BYTES: usize = 65_535;
/// The window for all responses together, which is renewed in halves. It is also the limit for one response.
const RECEIVE_WINDOW_BYTES: u32 = 4 << 20;
const STREAM_ID_MAX: u32 = u32::MAX >> 1;

// Frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

// Flags.
const ACK: u8 = 0x01;
const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;

// Settings.
const HEADER_TABLE_SIZE: u16 = 1;
const ENABLE_PUSH: u16 = 2;
const MAX_CONCURRENT_STREAMS: u16 = 3;
const INITIAL_WINDOW_SIZE: u16 = 4;

#[derive(Debug, Default)]
pub(super) struct Session {
    /// The frames to send.
    pub(super) output: Vec<u8>,
    pub(super) has_settings: bool,
    /// Whether the connection only finishes its requests, and gets no new ones.
    pub(super) is_closing: bool,
    scheme: &'static str,
    authority: String,
    streams: BTreeMap<u32, Stream>,
    streams_max: usize,
    next_stream_id: u32,
    send_window_bytes: usize,
    stream_window_bytes: usize,
    /// Data received since the last window update.
    received_bytes: u32,
    encoder: Encoder,
    decoder: StatusDecoder,
    request_block: Vec<u8>,
    response_block: Vec<u8>,
    /// The flags of the frame that began `response_block`.
    response_flags: u8,
}

#[derive(Debug)]
struct Stream {
    status: Option<u16>,
    body: Vec<u8>,
    reply: oneshot::Sender<RawResponse>,
}

impl Session {
    pub(super) fn new(scheme: &'static str, authority: &str) -> Session {
        let mut settings = Vec::new();
        for (setting, value) in [(ENABLE_PUSH, 0), (INITIAL_WINDOW_SIZE, RECEIVE_WINDOW_BYTES)] {
            settings.put_u16(setting);
            settings.put_u32(value);
        }

        let mut output = PREFACE.to_vec();
        write_frame(SETTINGS, 0, 0, &settings, &mut output);
        write_frame(WINDOW_UPDATE, 0, 0, &RECEIVE_WINDOW_BYTES.to_be_bytes(), &mut output);

        Session {
            output,
            scheme,
            authority: authority.to_owned(),
            streams_max: STREAMS_MAX,
            next_stream_id: 1,
            send_window_bytes: DEFAULT_WINDOW_BYTES,
            stream_window_bytes: DEFAULT_WINDOW_BYTES,
            ..Session::default()
        }
    }

    /// Returns whether the server's limits allow all of `request` now. Bodies are small, so none is ever sent in parts.
    pub(super) fn has_room_for(&self, request: &RawRequest) -> bool {
        !self.is_closing
            && self.streams.len() < self.streams_max
            && request.body().len()
                <= self.send_window_bytes.min(self.stream_window_bytes).min(PAYLOAD_BYTES_MAX)
    }

    /// Starts a request for which there is room.
    pub(super) fn send(&mut self, request: &RawRequest) -> oneshot::Receiver<RawResponse> {
        let id = self.next_stream_id;
        self.next_stream_id += 2;
        self.is_closing |= self.next_stream_id > STREAM_ID_MAX;

        let origin = [(":scheme", self.scheme), (":authority", &self.authority)];
        self.encoder.start_block(&mut self.request_block);
        for (name, value) in origin.into_iter().chain(request.http2_fields()) {
            self.encoder.encode(name, value, &mut self.request_block);
        }

        let body = request.body();
        let mut kind = HEADERS;
        let mut flags = if body.is_empty() { END_STREAM } else { 0 };
        let mut block = &self.request_block[..];
        while let Some(fragment) = block.split_off(..PAYLOAD_BYTES_MAX) {
            write_frame(kind, flags, id, fragment, &mut self.output);
            kind = CONTINUATION;
            flags = 0;
        }
        write_frame(kind, flags | END_HEADERS, id, block, &mut self.output);

        if !body.is_empty() {
            write_frame(DATA, END_STREAM, id, body, &mut self.output);
            self.send_window_bytes -= body.len();
        }

        let (reply, response) = oneshot::channel();
        self.streams.insert(id, Stream { status: None, body: Vec::new(), reply });
        response
    }

    /// Fails the requests after `last_stream_id`, and starts no more.
    pub(super) fn close_after(&mut self, last_stream_id: u32) {
        self.is_closing = true;
        self.streams.retain(|id, _| *id <= last_stream_id);
    }

    /// Consumes the complete frames of `input`. Returns `None` if one is malformed.
    pub(super) fn receive(&mut self, input: &mut BytesMut) -> Option<()> {
        while let Some((mut head, rest)) = input.split_at_checked(FRAME_HEAD_BYTES) {
            let length =
                usize::try_from(head.get_uint(3)).ok().filter(|length| *length <= PAYLOAD_BYTES_MAX)?;
            let Some(payload) = rest.get(..length) else { break };
            let kind = head.get_u8();
            let flags = head.get_u8();
            let id = head.get_u32() & STREAM_ID_MAX;

            self.receive_frame(kind, flags, id, payload)?;
            input.advance(FRAME_HEAD_BYTES + length);
        }
        Some(())
    }

    fn receive_frame(&mut self, kind: u8, flags: u8, id: u32, mut payload: &[u8]) -> Option<()> {
        match kind {
            DATA => self.receive_data(flags, id, payload)?,
            HEADERS => {
                let priority_bytes = if flags & PRIORITY == 0 { 0 } else { 5 };
                self.response_flags = flags;
                self.receive_headers(flags, id, without_padding(flags, payload)?.get(priority_bytes..)?)?;
            }
            CONTINUATION => self.receive_headers(flags, id, payload)?,
            RST_STREAM => drop(self.streams.remove(&id)),
            SETTINGS if flags & ACK == 0 => self.receive_settings(payload)?,
            PING if flags & ACK == 0 => write_frame(PING, ACK, 0, payload, &mut self.output),
            GOAWAY => self.close_after(payload.try_get_u32().ok()?),
            WINDOW_UPDATE if id == 0 => self.send_window_bytes += payload.try_get_u32().ok()? as usize,
            _ => {}
        }
        Some(())
    }

    fn receive_settings(&mut self, mut payload: &[u8]) -> Option<()> {
        while let Ok(setting) = payload.try_get_u16() {
            let value = payload.try_get_u32().ok()? as usize;
            match setting {
                HEADER_TABLE_SIZE => self.encoder.limit_table(value),
                MAX_CONCURRENT_STREAMS => self.streams_max = value.min(STREAMS_MAX),
                INITIAL_WINDOW_SIZE => self.stream_window_bytes = value,
                _ => {}
            }
        }

        self.has_settings = true;
        write_frame(SETTINGS, ACK, 0, &[], &mut self.output);
        Some(())
    }

    fn receive_headers(&mut self, flags: u8, id: u32, fragment: &[u8]) -> Option<()> {
        append_bounded(&mut self.response_block, fragment)?;
        if flags & END_HEADERS == 0 {
            return Some(());
        }

        let status = self.decoder.decode(&self.response_block)?;
        self.response_block.clear();

        // Informational responses can precede the final one, and trailers can follow it.
        if status >= 200
            && let Some(stream) = self.streams.get_mut(&id)
        {
            stream.status.get_or_insert(status);
        }
        self.reply_if_ended(self.response_flags, id);
        Some(())
    }

    fn receive_data(&mut self, flags: u8, id: u32, payload: &[u8]) -> Option<()> {
        self.received_bytes += u32::try_from(payload.len()).ok()?;
        if self.received_bytes > RECEIVE_WINDOW_BYTES / 2 {
            write_frame(WINDOW_UPDATE, 0, 0, &self.received_bytes.to_be_bytes(), &mut self.output);
            self.received_bytes = 0;
        }

        if let Some(stream) = self.streams.get_mut(&id) {
            append_bounded(&mut stream.body, without_padding(flags, payload)?)?;
        }
        self.reply_if_ended(flags, id);
        Some(())
    }

    fn reply_if_ended(&mut self, flags: u8, id: u32) {
        if flags & END_STREAM != 0
            && let Some(Stream { status: Some(status), body, reply }) = self.streams.remove(&id)
        {
            // The request may have timed out.
            drop(reply.send(RawResponse { status, body: body.into() }));
        }
    }
}

fn write_frame(kind: u8, flags: u8, stream_id: u32, payload: &[u8], output: &mut Vec<u8>) {
    output.put_uint(payload.len() as u64, 3);
    output.put_slice(&[kind, flags]);
    output.put_u32(stream_id);
    output.put_slice(payload);
}

fn without_padding(flags: u8, mut payload: &[u8]) -> Option<&[u8]> {
    let padding_bytes = if flags & PADDED == 0 { 0 } else { payload.try_get_u8().ok()? };
    payload.get(..payload.len().checked_sub(padding_bytes.into())?)
}

fn append_bounded(buffer: &mut Vec<u8>, bytes: &[u8]) -> Option<()> {
    buffer.extend_from_slice(bytes);
    (buffer.len() <= RECEIVE_WINDOW_BYTES as usize).then_some(())
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    fn sample_frames() -> Vec<u8> {
        let mut frames = Vec::new();
        write_frame(RST_STREAM, 0, 3, &[0; 4], &mut frames);
        write_frame(GOAWAY, 0, 0, b"\0\0\0\x03\0\0\0\0", &mut frames);
        write_frame(PING, 0, 0, b"anybody?", &mut frames);
        write_frame(HEADERS, END_HEADERS, 1, b"\x08\x03103", &mut frames);
        write_frame(HEADERS, PADDED | PRIORITY, 1, b"\x01\0\0\0\0\0\x20\x08\x034\0", &mut frames);
        write_frame(CONTINUATION, END_HEADERS, 1, b"09", &mut frames);
        write_frame(DATA, PADDED, 1, b"\x02{}\0\0", &mut frames);
        write_frame(HEADERS, END_HEADERS | END_STREAM, 1, b"\0\x01x\x03500", &mut frames);
        frames
    }

    #[test]
    fn no_changed_byte_causes_a_panic() {
        let request = RawRequest::from_browser("GET", "/", "", "");
        let mut frames = Vec::new();
        write_frame(SETTINGS, 0, 0, b"\0\x01\0\0\x10\0", &mut frames);
        write_frame(HEADERS, END_HEADERS, 5, b"\x3f\xe1\x1f\x48\x82\x64\x02\xbe", &mut frames);
        frames.extend(sample_frames());

        let mut rejection_count = 0;
        for position in 0..frames.len() {
            for byte in 0..=u8::MAX {
                let mut session = Session::new("http", "shop");
                let _responses = [(); 3].map(|()| session.send(&request));
                let mut input = BytesMut::from(&frames[..]);
                input[position] = byte;
                rejection_count += usize::from(session.receive(&mut input).is_none());
            }
        }
        assert!((1..frames.len() * 128).contains(&rejection_count), "{rejection_count}");
    }

    #[test]
    fn reads_what_a_proxy_may_send_one_byte_at_a_time() {
        let request = RawRequest::from_browser("GET", "/", "", "");
        let mut session = Session::new("http", "shop");
        let [mut served, reset, unprocessed] = [(); 3].map(|()| session.send(&request));
        session.output.clear();

        let mut input = BytesMut::new();
        for byte in sample_frames() {
            input.put_u8(byte);
            session.receive(&mut input).expect("valid frames");
        }

        let response = served.try_recv().expect("a response");
        assert_eq!((response.status, &response.body[..]), (409, &b"{}"[..]));
        for mut failed in [reset, unprocessed] {
            assert_eq!(failed.try_recv().err(), Some(TryRecvError::Closed));
        }
        assert_eq!(session.output, b"\0\0\x08\x06\x01\0\0\0\0anybody?");
        assert!(!session.has_room_for(&request));
    }
}
