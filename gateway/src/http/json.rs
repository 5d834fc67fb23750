//! JSON serialization that API objects and error responses share.

use std::cell::Cell;
use std::fmt;

use api_model::{RFC3339_MAX, format_rfc3339};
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

impl Timestamp {
    /// Writes the same bytes as `Serialize`. Formatting the date is most of that work, so the last one is reused.
    pub(crate) fn write(self, json: &mut Vec<u8>) {
        const DAY_MS: u64 = 86_400_000;
        thread_local! {
            /// Days since the Unix epoch, and their date.
            static LAST_DATE: Cell<(u64, [u8; 10])> = const { Cell::new((0, *b"1970-01-01")) };
        }

        let time = self.0.min(RFC3339_MAX).0;
        let (last_day, mut date) = LAST_DATE.get();
        if time / DAY_MS != last_day {
            date.copy_from_slice(&self.to_string().as_bytes()[..10]);
            LAST_DATE.set((time / DAY_MS, date));
        }

        let ms = time % DAY_MS;
        let mut text = *b"0000-00-00T00:00:00.000Z";
        text[..10].copy_from_slice(&date);
        write_digits(&mut text[11..13], ms / 3_600_000);
        write_digits(&mut text[14..16], ms / 60_000 % 60);
        write_digits(&mut text[17..19], ms / 1_000 % 60);
        write_digits(&mut text[20..23], ms % 1_000);
        write_unescaped(json, &text);
    }
}

#[inline(always)]
fn write_digits(digits: &mut [u8], mut number: u64) {
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamp_writes_what_it_serializes() {
        // The step is under a day, so dates are both reused and replaced. The range includes a leap day.
        let steps = (0..2_000).map(|step| 1_830_000_000_000 + step * 25_013_077);
        for time in steps.chain([0, 86_399_999, 86_400_000, RFC3339_MAX.0, u64::MAX, 1]) {
            let timestamp = Timestamp(UnixMillis(time));
            let mut json = Vec::new();
            timestamp.write(&mut json);

            assert_eq!(json, serde_json::to_vec(&timestamp).expect("a string"), "{timestamp}");
        }
    }
}
