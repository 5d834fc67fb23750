//! Turns bytes into text, and normalizes it.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

pub use encoding_rs::Encoding;
use encoding_rs::UTF_8;

/// Far more than any configuration, secret, template or product needs. Parsed text takes many times its size.
const FILE_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug, thiserror::Error)]
#[error("line {line} is not valid {encoding}")]
pub struct InvalidText {
    line: usize,
    encoding: &'static str,
}

impl From<InvalidText> for io::Error {
    fn from(error: InvalidText) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, format!("{error}; save the file as UTF-8"))
    }
}

/// A byte order mark decides the encoding, or else `encoding`, or else it is UTF-8. Nothing is guessed, because a wrong
/// code page garbles names without an error. Also returns the encoding's name.
pub fn decode<'a>(
    bytes: &'a [u8],
    encoding: Option<&'static Encoding>,
) -> Result<(Cow<'a, str>, &'static str), InvalidText> {
    let (text, encoding, is_malformed) = encoding.unwrap_or(UTF_8).decode(bytes);
    // UTF-16 without a mark is valid UTF-8, with a zero in every other place.
    let is_invalid = |c| c == '\0' || (is_malformed && c == char::REPLACEMENT_CHARACTER);
    match text.find(is_invalid) {
        None => Ok((text, encoding.name())),
        Some(at) => {
            Err(InvalidText { line: 1 + text[..at].matches('\n').count(), encoding: encoding.name() })
        }
    }
}

pub fn parse_encoding(label: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label(label.as_bytes())
        .ok_or_else(|| format!("unknown encoding {label:?}; use a name such as windows-1252"))
}

/// Reads and [decodes](decode) a file or pipe.
pub fn read(path: &Path) -> io::Result<String> {
    read_up_to(path, FILE_BYTES_MAX)
}

/// Like [`read`], with another size limit.
pub fn read_up_to(path: &Path, bytes_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        let cause =
            format!("the file is larger than {} MiB; check that it is the right one", bytes_max >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, cause));
    }
    Ok(decode(&bytes, None)?.0.into_owned())
}

/// Normalizes to Unicode NFC. A SKU that contains `ö` then compares equal whether the `ö` was saved as one
/// code point or two.
pub fn to_nfc(text: &str) -> Cow<'_, str> {
    icu_normalizer::ComposingNormalizerBorrowed::new_nfc().normalize(text)
}

/// Replaces each run of whitespace and control characters with one space.
pub(crate) fn to_single_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ")
}

/// Shortens text for display on one line.
pub fn abbreviate(text: &str) -> String {
    text.char_indices().nth(100).map_or_else(|| text.to_owned(), |(end, _)| format!("{}...", &text[..end]))
}

/// Quotes the first few of `items` for a message.
pub(crate) fn list<'a>(mut items: impl Iterator<Item = &'a str>) -> String {
    let listed =
        Vec::from_iter(items.by_ref().take(20).map(|item| format!("{:?}", abbreviate(item)))).join(", ");
    if items.next().is_some() { listed + " and more" } else { listed }
}
