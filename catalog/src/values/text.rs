//! Reads UTF-8 and UTF-16 text files, and normalizes text.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::UTF_8;

/// Far more than any configuration, secret, template or product needs. Parsed text takes many times its size.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads a file or pipe as UTF-8, or as UTF-16 if it starts with a UTF-16 byte order mark. Drops the mark.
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
    match UTF_8.decode(&bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (_, encoding, true) => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("the file is not valid {}; save it as UTF-8", encoding.name()),
        )),
    }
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
