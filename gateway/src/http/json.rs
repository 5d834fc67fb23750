//! JSON serialization that API objects and error responses share.

use std::cell::Cell;
use std::fmt;

use api_model::format_rfc3339;
use bytes::Bytes;
use engine::{Metadata, UnixMillis};
use serde::ser::{Serialize, Serializer};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// Serializes a value as a string, using its `Display` implementation.
pub(crate) struct SerializeAsString<'a, T>(pub(crate) &'a T);

impl<T: fmt::Display> Serialize for SerializeAsString<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self.0)
    }
}

pub(crate) struct MetadataJson<'a>(pub(crate) &'a Metadata);

impl Serialize for MetadataJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter())
    }
}

/// Serializes a time as RFC 3339 in UTC, with milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct Timestamp(pub(crate) UnixMillis);

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        format_rfc3339(self.0).fmt(f)
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

pub(crate) fn serialize_text<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(text)
}

pub(crate) fn write_id(json: &mut Vec<u8>, id: [u8; 16]) {
    let mut quoted = [b'"'; Hyphenated::LENGTH + 2];
    Uuid::from_bytes(id).hyphenated().encode_lower(&mut quoted[1..]);
    json.extend_from_slice(&quoted);
}

/// Writes a string whose type allows no character that needs an escape.
pub(crate) fn write_unescaped(json: &mut Vec<u8>, text: &[u8]) {
    json.push(b'"');
    json.extend_from_slice(text);
    json.push(b'"');
}

pub(crate) fn to_json_bytes(value: &impl Serialize) -> serde_json::Result<Bytes> {
    collect_json(|json| serde_json::to_writer(json, value))
}

/// Runs `write` on a reused thread-local buffer, and returns a copy of exactly the right size.
pub(crate) fn collect_json(
    write: impl FnOnce(&mut Vec<u8>) -> serde_json::Result<()>,
) -> serde_json::Result<Bytes> {
    /// Largest buffer that is kept for reuse. Most responses are far smaller, but lists can be a hundred
    /// times larger.
    const BUFFER_BYTES_MAX: usize = 16 * 1024;
    thread_local! {
        static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    }
    let mut buffer = BUFFER.take();
    buffer.clear();
    let result = write(&mut buffer).map(|()| Bytes::copy_from_slice(&buffer));
    if buffer.capacity() <= BUFFER_BYTES_MAX {
        BUFFER.set(buffer);
    }
    result
}
