//! Inlined decoders for integers, byte arrays and options. They accept exactly the same input as bincode.
//!
//! bincode counts every field against the allocation limit set in [`crate::codec`], and the counting costs
//! more than reading the field. These values allocate nothing, so the decoders skip the counting. They fall
//! back to bincode for invalid input and near the end of the buffer.

use bincode::de::read::Reader;
use bincode::de::{Decode, Decoder};
use bincode::error::DecodeError;

/// In bincode's variable-length integers, these first bytes announce that a `u16`, a `u32` or a `u64`
/// follows. A first byte below 251 is itself the value.
pub(super) const U16_TAG: u8 = 251;
const U32_TAG: u8 = 252;
pub(super) const U64_TAG: u8 = 253;

#[inline(always)]
pub(crate) fn array<const LEN: usize>(decoder: &mut impl Decoder) -> Result<[u8; LEN], DecodeError> {
    let mut bytes = [0; LEN];
    decoder.reader().read(&mut bytes)?;
    Ok(bytes)
}

#[inline(always)]
pub(crate) fn u32(decoder: &mut impl Decoder) -> Result<u32, DecodeError> {
    let (value, len) = match decoder.reader().peek_read(5) {
        Some(&[byte @ 0..U16_TAG, ..]) => (byte.into(), 1),
        Some(&[U16_TAG, a, b, ..]) => (u16::from_le_bytes([a, b]).into(), 3),
        Some(&[U32_TAG, a, b, c, d]) => (u32::from_le_bytes([a, b, c, d]), 5),
        _ => return Decode::decode(decoder),
    };
    decoder.reader().consume(len);
    Ok(value)
}

#[inline(always)]
pub(crate) fn u64(decoder: &mut impl Decoder) -> Result<u64, DecodeError> {
    let (value, len) = match decoder.reader().peek_read(9) {
        Some(&[byte @ 0..U16_TAG, ..]) => (byte.into(), 1),
        Some(&[U16_TAG, a, b, ..]) => (u16::from_le_bytes([a, b]).into(), 3),
        Some(&[U32_TAG, a, b, c, d, ..]) => (u32::from_le_bytes([a, b, c, d]).into(), 5),
        Some(&[U64_TAG, a, b, c, d, e, f, g, h]) => (u64::from_le_bytes([a, b, c, d, e, f, g, h]), 9),
        _ => return Decode::decode(decoder),
    };
    decoder.reader().consume(len);
    Ok(value)
}

/// Decodes an `Option`, calling `decode_content` for the value of a `Some`.
#[inline(always)]
pub(crate) fn option<D: Decoder, T: Decode<D::Context>>(
    decoder: &mut D,
    decode_content: impl FnOnce(&mut D) -> Result<T, DecodeError>,
) -> Result<Option<T>, DecodeError> {
    let Some(&[tag @ (0 | 1)]) = decoder.reader().peek_read(1) else { return Decode::decode(decoder) };
    decoder.reader().consume(1);
    if tag == 0 { Ok(None) } else { decode_content(decoder).map(Some) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Debug)]
    struct InlineDecodedFields(Fields);
    type Fields = (Option<u32>, u64, [u8; 2]);

    impl<C> Decode<C> for InlineDecodedFields {
        fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<InlineDecodedFields, DecodeError> {
            Ok(InlineDecodedFields((
                option(decoder, |decoder| u32(decoder))?,
                u64(decoder)?,
                array(decoder)?,
            )))
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(5_000))]

        #[test]
        fn accepts_and_refuses_the_same_input_as_bincode(
            bytes in prop::collection::vec(prop_oneof![0..=2_u8, 249..=255_u8, any::<u8>()], 0..24)
        ) {
            let config = bincode::config::standard();
            let inline = bincode::decode_from_slice(&bytes, config).map(|(InlineDecodedFields(fields), len)| (fields, len));
            prop_assert_eq!(inline.ok(), bincode::decode_from_slice::<Fields, _>(&bytes, config).ok());
        }
    }
}
