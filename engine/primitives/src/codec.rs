//! The binary encoding of all stored and transmitted values.
//!
//! A value is one format byte followed by its bincode 2 encoding (little endian, variable-length integers).
//! Data written by a released version must stay readable: new enum variants go at the end, and new struct
//! fields go in an [`extension!`](crate::extension!) block. Any other layout change needs a new format byte
//! and a decoder for the old format. The `samples` directories of `engine`, `raft` and `node` have examples
//! of every format.

use std::ops::Deref;

use bincode::config::{self, Configuration, Limit, LittleEndian, Varint};
use bincode::de::read::Reader;
use bincode::de::{BorrowDecode, BorrowDecoder, Decode, Decoder, DecoderImpl};
use bincode::enc::write::{SizeWriter, Writer};
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};

/// The format that [`encode`] writes.
pub const FORMAT_VERSION: u8 = 1;

#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum Error {
    #[error("no bytes to decode")]
    Empty,
    /// The format byte is unknown: the input comes from a newer version or another program.
    #[error("unknown format {found}; this version reads format {FORMAT_VERSION}")]
    UnknownFormat { found: u8 },
    /// The input is truncated or holds an invalid value.
    #[error("failed to decode {bytes} bytes: {reason}")]
    Malformed { bytes: usize, reason: String },
    #[error("{trailing_bytes} trailing bytes after the value, in an input of {bytes} bytes")]
    TrailingBytes { bytes: usize, trailing_bytes: usize },
}

/// Wraps a field that a released struct gained by 0.4.0. Later fields use [`extension!`](crate::extension!).
///
/// The default value encodes as no bytes, so a struct that leaves the field at its default keeps its released
/// encoding and hash. Any other value encodes as the byte 0xFF followed by the value.
///
/// The decoder detects the field by that byte, so the next field's encoding must never start with 0xFF.
/// `engine/tests/engine/added_fields.rs` checks that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OmittedIfDefault<T>(pub T);

/// The byte that precedes a non-default [`OmittedIfDefault`]. bincode reserves it: no variable-length integer
/// starts with it.
const EXTENSION_MARKER: u8 = 0xff;

impl<T> Deref for OmittedIfDefault<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Encode + Default + PartialEq> Encode for OmittedIfDefault<T> {
    #[inline(always)]
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        if self.0 == T::default() { Ok(()) } else { encode_extension(EXTENSION_MARKER, &self.0, encoder) }
    }
}

#[inline(never)]
fn encode_extension<E: Encoder>(marker: u8, value: &impl Encode, encoder: &mut E) -> Result<(), EncodeError> {
    (marker, value).encode(encoder)
}

impl<C, T: Decode<C> + Default> Decode<C> for OmittedIfDefault<T> {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        decode_extension(EXTENSION_MARKER, decoder).map(OmittedIfDefault)
    }
}

#[inline(always)]
fn decode_extension<D: Decoder, T: Decode<D::Context> + Default>(
    marker: u8,
    decoder: &mut D,
) -> Result<T, DecodeError> {
    if decoder.reader().peek_read(1) != Some(&[marker]) {
        return Ok(T::default());
    }
    decoder.reader().consume(1);
    T::decode(decoder)
}

impl<'de, C, T: Decode<C> + Default> BorrowDecode<'de, C> for OmittedIfDefault<T> {
    fn borrow_decode<D: BorrowDecoder<'de, Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        Self::decode(decoder)
    }
}

/// Like [`OmittedIfDefault`], for the field right after one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AlsoOmitted<T>(pub T);

/// bincode starts only a 128-bit integer with this byte.
const SECOND_MARKER: u8 = 0xfe;

impl<T> Deref for AlsoOmitted<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Encode + Default + PartialEq> Encode for AlsoOmitted<T> {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        if self.0 == T::default() { Ok(()) } else { encode_extension(SECOND_MARKER, &self.0, encoder) }
    }
}

impl<C, T: Decode<C> + Default> Decode<C> for AlsoOmitted<T> {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        decode_extension(SECOND_MARKER, decoder).map(AlsoOmitted)
    }
}

impl<'de, C, T: Decode<C> + Default> BorrowDecode<'de, C> for AlsoOmitted<T> {
    fn borrow_decode<D: BorrowDecoder<'de, Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        Self::decode(decoder)
    }
}

/// Initial size of the encoding buffer in bytes. It fits most messages, which avoids repeated reallocation.
const INITIAL_CAPACITY: usize = 256;

/// Encodes `value` after the format byte. Allocates once for results of up to 256 bytes.
pub fn encode<T: Encode>(value: &T) -> Vec<u8> {
    encode_with_capacity(value, INITIAL_CAPACITY)
}

/// Like [`encode`], with a buffer preallocated to `capacity` bytes.
pub fn encode_with_capacity<T: Encode>(value: &T, capacity: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(capacity);
    bytes.push(FORMAT_VERSION);
    encode_into(value, &mut bytes);
    bytes
}

/// Appends the bare encoding of `value`, without a format byte, for callers that frame values themselves.
pub fn encode_into<T: Encode>(value: &T, bytes: &mut Vec<u8>) {
    bincode::encode_into_writer(value, VecWriter(bytes), config::standard())
        .expect("encoding to memory cannot fail for these types");
}

/// Returns the number of bytes that [`encode_into`] would write, without allocating.
pub fn encoded_len<T: Encode>(value: &T) -> usize {
    let mut counter = SizeWriter::default();
    bincode::encode_into_writer(value, &mut counter, config::standard()).expect("counting bytes cannot fail");
    counter.bytes_written
}

/// Appends to a `Vec` without the `io::Write` error checks of bincode's own writer.
struct VecWriter<'a>(&'a mut Vec<u8>);

impl Writer for VecWriter<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Decodes the output of [`encode`], consuming the whole input.
///
/// # Errors
/// Returns an [`Error`] for any invalid input. A single allocation is limited to 128 times the input length
/// or 32 KiB, whichever is larger.
pub fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, Error> {
    match bytes.split_first() {
        None => Err(Error::Empty),
        Some((&FORMAT_VERSION, rest)) => decode_without_format_byte(rest),
        Some((&found, _)) => Err(Error::UnknownFormat { found }),
    }
}

/// Decodes the output of [`encode_into`], consuming the whole input.
pub fn decode_without_format_byte<T: Decode<()>>(bytes: &[u8]) -> Result<T, Error> {
    let mut decoder = limited_decoder(bytes);
    let value = T::decode(&mut decoder).map_err(|error| malformed(bytes, error))?;
    match decoder.reader().0.len() {
        0 => Ok(value),
        trailing_bytes => Err(Error::TrailingBytes { bytes: bytes.len(), trailing_bytes }),
    }
}

#[cold]
fn malformed(bytes: &[u8], error: DecodeError) -> Error {
    Error::Malformed { bytes: bytes.len(), reason: error.to_string() }
}

/// The largest allocation limit. It is enough for an input of 16 MiB, which no real input reaches.
const ALLOCATION_MAX: usize = 512 << 20;

type LimitedConfig = Configuration<LittleEndian, Varint, Limit<ALLOCATION_MAX>>;

/// Returns a decoder with an allocation limit, so that a short input that declares a billion items fails early.
///
/// bincode's limit is a const parameter, and every decoder is compiled again for each value of it. All inputs
/// therefore have the same limit, of which a short input has spent most before it is read.
#[inline]
fn limited_decoder(bytes: &[u8]) -> DecoderImpl<SliceReader<'_>, LimitedConfig, ()> {
    // A decoded value can be 32 times as large as its encoding. Stored data was written under a limit of up to
    // four times that, and must stay readable.
    let limit = bytes.len().saturating_mul(128).clamp(32 << 10, ALLOCATION_MAX);
    let mut decoder = DecoderImpl::new(SliceReader(bytes), config::standard().with_limit(), ());
    decoder.claim_bytes_read(ALLOCATION_MAX - limit).expect("the claim is below the limit");
    decoder
}

/// The unread input. bincode's own reader does not expose its length.
struct SliceReader<'a>(&'a [u8]);

impl Reader for SliceReader<'_> {
    #[inline(always)]
    fn read(&mut self, bytes: &mut [u8]) -> Result<(), DecodeError> {
        let Some((read, rest)) = self.0.split_at_checked(bytes.len()) else {
            return Err(DecodeError::UnexpectedEnd { additional: bytes.len() - self.0.len() });
        };
        bytes.copy_from_slice(read);
        self.0 = rest;
        Ok(())
    }

    #[inline]
    fn peek_read(&mut self, n: usize) -> Option<&[u8]> {
        self.0.get(..n)
    }

    #[inline]
    fn consume(&mut self, n: usize) {
        self.0 = self.0.get(n..).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_value_decodes_to_itself() {
        let value = (7_u64, "sneaker.42".to_owned(), vec![1_u32, 2, 3]);
        assert_eq!(decode(&encode(&value)), Ok(value));
    }

    #[test]
    fn default_extension_adds_no_bytes() {
        for next_field in [0, 250, 255, 65_535, u64::MAX] {
            assert_eq!(encode(&(OmittedIfDefault(0_u8), next_field)), encode(&next_field));
            for value in [(OmittedIfDefault(0_u8), next_field), (OmittedIfDefault(255), next_field)] {
                assert_eq!(decode(&encode(&value)), Ok(value));
            }
        }
    }

    #[test]
    fn invalid_input_returns_specific_error() {
        assert_eq!(decode::<u64>(&[]), Err(Error::Empty));
        assert_eq!(decode::<u64>(&[9, 1]), Err(Error::UnknownFormat { found: 9 }));
        assert_eq!(
            decode::<u8>(&[FORMAT_VERSION, 1, 2, 3]),
            Err(Error::TrailingBytes { bytes: 3, trailing_bytes: 2 })
        );
        assert!(matches!(
            decode::<String>(&[FORMAT_VERSION, 5, b'a']),
            Err(Error::Malformed { bytes: 2, .. })
        ));
    }

    #[test]
    fn huge_length_fails_before_allocating() {
        let mut bytes = vec![FORMAT_VERSION];
        encode_into(&u64::MAX, &mut bytes);
        assert!(matches!(decode::<Vec<u8>>(&bytes), Err(Error::Malformed { .. })));
    }

    #[test]
    fn value_may_be_much_larger_than_its_encoding() {
        for length in [1, 0x3ff, 0x400, 0x1_0000] {
            let value = vec![None::<[u8; 99]>; length];
            assert_eq!(decode(&encode(&value)), Ok(value));
        }
    }

    #[test]
    fn declared_length_is_limited_to_128_times_input() {
        for length in [0x100, 0x3ff, 0x400, 0x1000, 0x4000, 0x1_0000, 0x4_0000, 0x10_0000, 0x40_0000] {
            let mut bytes = vec![0; length];
            let mut length_prefix = Vec::new();
            encode_into(&(128 * length as u64), &mut length_prefix);
            bytes[..length_prefix.len()].copy_from_slice(&length_prefix);
            let error = decode_without_format_byte::<Vec<u8>>(&bytes)
                .expect_err("the declared length exceeds the input");
            assert!(error.to_string().contains("LimitExceeded"), "{length}: {error}");
        }
    }

    #[test]
    fn adjacent_added_fields_are_told_apart() {
        for (first, second) in [(0_u64, 0_u64), (1, 0), (0, 2), (u64::MAX, u64::MAX)] {
            let value = (OmittedIfDefault(first), AlsoOmitted(second), u64::MAX);
            assert_eq!(decode(&encode(&value)), Ok(value));
        }
        assert_eq!(encode(&(AlsoOmitted(0_u64), 7_u64)), encode(&7_u64));
    }
}
