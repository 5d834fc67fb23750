//! Replaces the bytes in a compressed header block (RFC 7541) for which h2 would close the connection.
//!
//! Proxies pass on a URL that is not UTF-8, and some pass on control characters in a header's value, or a name such as
//! `x[y]`. A replacement keeps the length, so that the proxy's table of headers and h2's table evict the same entries.

use std::borrow::Cow;
use std::sync::LazyLock;

use axum::http::HeaderName;

/// It is UTF-8 but no part of a URL, so h2 resets the request's stream.
const URL_REPLACEMENT: u8 = 0x7f;
/// A header's value may have it, but is then no text, and no route accepts it as one.
const VALUE_REPLACEMENT: u8 = 0xff;
/// A header's name may have it, but none that a route reads does. The header is thus ignored.
const NAME_REPLACEMENT: u8 = b'~';
/// The entries of the static table that are pseudo-headers of a request. Encoders name them by these.
const PSEUDO_HEADER_INDEX_MAX: usize = 7;
const HUFFMAN_FLAG: u8 = 0x80;

/// The length of each byte's Huffman code, from appendix B. The code is canonical, so the lengths define it.
#[rustfmt::skip]
const CODE_BITS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6,
    5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
    6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];

/// Each code in the high bits of a number, with its byte, in ascending order.
static CODES: LazyLock<Vec<(u32, u8)>> = LazyLock::new(|| {
    let mut bytes = Vec::from_iter(0..=u8::MAX);
    bytes.sort_by_key(|&byte| CODE_BITS[usize::from(byte)]);

    let mut next_code = 0;
    let with_code = |byte: u8| {
        let code = next_code;
        next_code += 1 << (u32::BITS - u32::from(CODE_BITS[usize::from(byte)]));
        (code, byte)
    };
    bytes.into_iter().map(with_code).collect()
});

/// A name or a value as it is sent.
#[derive(Clone, Copy)]
struct Literal<'b> {
    is_huffman: bool,
    bytes: &'b [u8],
}

/// Returns `None` if the block needs no repair, or is malformed.
pub(super) fn repair(block: &[u8]) -> Option<Vec<u8>> {
    let mut repaired = Vec::new();
    let mut copied_len = 0;
    // Replaces the literal that begins at the suffix `start` of the block, and ends at the suffix `rest`.
    let mut replace = |start: &[u8], rest: &[u8], literal: &[u8]| {
        repaired.extend(&block[copied_len..block.len() - start.len()]);
        put_length(&mut repaired, literal.len());
        repaired.extend(literal);
        copied_len = block.len() - rest.len();
    };
    let mut rest = block;

    while let Some(&first) = rest.first() {
        let (prefix_bits, has_value) = match first {
            0x80.. => (7, false),
            0x40.. => (6, true),
            0x20.. => (5, false),
            _ => (4, true),
        };
        let index = take_integer(&mut rest, prefix_bits)?;
        if !has_value {
            continue;
        }

        let mut is_pseudo = index <= PSEUDO_HEADER_INDEX_MAX;
        if index == 0 {
            let start = rest;
            let name = Literal::take(&mut rest)?.decode();
            is_pseudo = name.starts_with(b":");
            if !is_pseudo && !name.is_empty() && HeaderName::from_lowercase(&name).is_err() {
                replace(start, rest, &repair_name(&name));
            }
        }

        let start = rest;
        let value = Literal::take(&mut rest)?;
        if !value.is_printable()
            && let Some(value) = repair_value(&value.decode(), is_pseudo)
        {
            replace(start, rest, &value);
        }
    }

    (!repaired.is_empty()).then(|| [&repaired, &block[copied_len..]].concat())
}

fn repair_name(name: &[u8]) -> Vec<u8> {
    let repair = |&byte| if HeaderName::from_lowercase(&[byte]).is_ok() { byte } else { NAME_REPLACEMENT };
    name.iter().map(repair).collect()
}

fn repair_value(value: &[u8], is_pseudo: bool) -> Option<Vec<u8>> {
    let replace = |is_refused: fn(&u8) -> bool, replacement| {
        Vec::from_iter(value.iter().map(|byte| if is_refused(byte) { replacement } else { *byte }))
    };

    if is_pseudo {
        return str::from_utf8(value).is_err().then(|| replace(|byte| !byte.is_ascii(), URL_REPLACEMENT));
    }
    let is_control = |byte: &u8| byte.is_ascii_control() && *byte != b'\t';
    value.iter().any(is_control).then(|| replace(is_control, VALUE_REPLACEMENT))
}

impl<'b> Literal<'b> {
    fn take(input: &mut &'b [u8]) -> Option<Literal<'b>> {
        let is_huffman = input.first()? & HUFFMAN_FLAG != 0;
        let len = take_integer(input, 7)?;
        Some(Literal { is_huffman, bytes: input.split_off(..len)? })
    }

    /// Returns `true` only for printable ASCII and NUL, which HTTP/2 forbids a proxy to send. The code of any other byte
    /// starts with 15 set bits, which cover a whole byte.
    fn is_printable(self) -> bool {
        if self.is_huffman {
            !self.bytes.contains(&0xff)
        } else {
            self.bytes.iter().all(|byte| matches!(byte, b' '..=b'~'))
        }
    }

    fn decode(self) -> Cow<'b, [u8]> {
        if !self.is_huffman {
            return self.bytes.into();
        }

        let mut decoded = Vec::new();
        let mut position = 0;
        loop {
            // The padding consists of set bits too, and is shorter than the code that starts with them.
            let window =
                std::array::from_fn(|offset| *self.bytes.get(position / 8 + offset).unwrap_or(&0xff));
            let next_bits = u64::from_be_bytes(window) << (position % 8) >> u32::BITS;
            let (_, byte) = CODES[CODES.partition_point(|&(code, _)| u64::from(code) <= next_bits) - 1];

            position += usize::from(CODE_BITS[usize::from(byte)]);
            if position > self.bytes.len() * 8 {
                return decoded.into();
            }
            decoded.push(byte);
        }
    }
}

fn take_integer(input: &mut &[u8], prefix_bits: u32) -> Option<usize> {
    let prefix_max = (1 << prefix_bits) - 1;
    let mut value = usize::from(*input.split_off_first()?) & prefix_max;
    if value < prefix_max {
        return Some(value);
    }

    for shift in [0, 7, 14, 21] {
        let byte = *input.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Writes the length of a literal without Huffman coding.
fn put_length(output: &mut Vec<u8>, len: usize) {
    let low_bits = |number: usize| number.to_le_bytes()[0] & 0x7f;
    let Some(mut rest) = len.checked_sub(0x7f) else { return output.push(low_bits(len)) };

    output.push(0x7f);
    while rest >= 0x80 {
        output.push(low_bits(rest) | 0x80);
        rest >>= 7;
    }
    output.push(low_bits(rest));
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// The name `:path`, without indexing.
    const PATH: u8 = 4;
    /// The name `user-agent`, with indexing.
    const USER_AGENT: u8 = 0x40 | 58;

    fn huffman(text: &[u8]) -> Vec<u8> {
        let code_bits = |&byte: &u8| {
            let (code, _) = *CODES.iter().find(|(_, other)| *other == byte).expect("every byte has a code");
            (0..CODE_BITS[usize::from(byte)]).map(move |bit| code << bit >> 31 == 1)
        };

        let bits = Vec::from_iter(text.iter().flat_map(code_bits));
        let pack =
            |bits: &[bool]| (0..8).fold(0, |byte, bit| byte << 1 | u8::from(*bits.get(bit).unwrap_or(&true)));
        bits.chunks(8).map(pack).collect()
    }

    fn field(name: u8, value: &[u8], is_huffman: bool) -> Vec<u8> {
        let bytes = if is_huffman { huffman(value) } else { value.to_vec() };
        let mut field = vec![name];
        put_length(&mut field, bytes.len());
        field[1] |= if is_huffman { HUFFMAN_FLAG } else { 0 };
        [field, bytes].concat()
    }

    #[test]
    fn codes_are_those_of_the_standard() {
        assert_eq!(huffman(b"www.example.com"), b"\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff");
        assert_eq!(CODES.last(), Some(&(0x3fff_fffe << 2, 22)), "only the end-of-string code follows");
    }

    #[test]
    fn only_what_h2_refuses_is_replaced() {
        for is_huffman in [false, true] {
            let block = |path: &[u8], agent: &[u8], is_huffman| {
                [
                    &[0x20, 0x82][..],
                    &field(PATH, path, is_huffman),
                    &field(USER_AGENT, agent, is_huffman),
                    &[0xbe],
                ]
                .concat()
            };

            assert_eq!(repair(&block("/caf\u{e9}".as_bytes(), b"caf\xe9\t", is_huffman)), None);
            let repaired = repair(&block(b"/caf\xe9", b"\xe9\x01\x7f", is_huffman));
            assert_eq!(repaired, Some(block(b"/caf\x7f", b"\xe9\xff\xff", false)));
        }

        assert_eq!(
            repair(b"\0\x05:path\x01\xe9\0\x01a\x01\xe9"),
            Some(b"\0\x05:path\x01\x7f\0\x01a\x01\xe9".to_vec())
        );
    }

    #[test]
    fn name_keeps_its_length() {
        for is_huffman in [false, true] {
            let block = |name: &[u8], is_huffman| [&field(0x40, name, is_huffman)[..], b"\x01v\x82"].concat();

            assert_eq!(repair(&block(b"x-y", is_huffman)), None);
            assert_eq!(repair(&block(b"x[Y] \xe9", is_huffman)), Some(block(b"x~~~~~", false)));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn repaired_value_is_valid_and_as_long(
            mut value in vec(b'a'..=b'z', 0..300),
            others in vec((any::<prop::sample::Index>(), 1..=u8::MAX), 0..3),
            name in prop::sample::select(&[PATH, USER_AGENT]),
            is_huffman: bool,
        ) {
            for (index, byte) in others {
                value.insert(index.index(value.len() + 1), byte);
            }
            let is_valid = |value: &[u8]| match name {
                PATH => str::from_utf8(value).is_ok(),
                _ => axum::http::HeaderValue::from_bytes(value).is_ok(),
            };

            let block = field(name, &value, is_huffman);
            let repaired = repair(&block);
            prop_assert_eq!(repaired.is_none(), is_valid(&value));

            let block = repaired.unwrap_or(block);
            let decoded = Literal::take(&mut &block[1..]).expect("a value").decode();
            prop_assert!(is_valid(&decoded) && decoded.len() == value.len());
        }

        #[test]
        fn any_block_is_repaired_at_once(block in vec(prop_oneof![0..6_u8, 0x80..0x86_u8, any::<u8>()], 0..24)) {
            prop_assert_eq!(repair(&block).and_then(|repaired| repair(&repaired)), None);
        }
    }
}
