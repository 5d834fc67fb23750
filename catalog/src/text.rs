//! Reads UTF-8 and UTF-16 text files, and normalizes text.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use encoding_rs::UTF_8;

/// Reads a file or pipe as UTF-8, or as UTF-16 if it starts with a UTF-16 byte order mark. Drops the mark.
pub fn read(path: &Path) -> io::Result<String> {
    match UTF_8.decode(&std::fs::read(path)?) {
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
