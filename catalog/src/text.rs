//! Decodes text files as editors, shells and spreadsheets save them.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::Error;

/// Reads a file or pipe as UTF-8, or as UTF-16 if it starts with that byte order mark. Drops the mark.
pub fn read(path: &Path) -> io::Result<String> {
    match UTF_8.decode(&std::fs::read(path)?) {
        (text, _, false) => Ok(text.into_owned()),
        (_, encoding, true) => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("the file is not valid {}; save it as UTF-8", encoding.name()),
        )),
    }
}

/// Decodes a catalog file. A byte order mark takes precedence over `label`, and `label` over detection.
pub(crate) fn decode<'a>(
    bytes: &'a [u8],
    label: Option<&str>,
) -> Result<(Cow<'a, str>, &'static str), Error> {
    let encoding = match label {
        Some(label) => Encoding::for_label(label.as_bytes()).ok_or_else(|| {
            Error::Option(format!("unknown encoding {label:?}; use a name such as windows-1252"))
        })?,
        None => detect(bytes),
    };
    let (text, encoding, malformed) = encoding.decode(bytes);
    if malformed {
        let line =
            1 + text.chars().take_while(|&c| c != char::REPLACEMENT_CHARACTER).filter(|&c| c == '\n').count();
        return Err(Error::Unreadable(format!(
            "line {line} is not valid {}; save the file as UTF-8 or pass --encoding",
            encoding.name()
        )));
    }
    if text.contains('\0') {
        return Err(Error::Unreadable(
            "the file is neither text nor XLSX; save it as CSV (UTF-8) or XLSX".to_owned(),
        ));
    }
    Ok((text, encoding.name()))
}

fn detect(bytes: &[u8]) -> &'static Encoding {
    match bytes {
        [_, 0, ..] => return UTF_16LE,
        [0, _, ..] => return UTF_16BE,
        _ => {}
    }
    // UTF-8 with a few damaged bytes must fail to decode. A code page would accept it and garble every other accent.
    let (valid, invalid) = bytes.utf8_chunks().fold((0, 0), |(valid, invalid), chunk| {
        (valid + chunk.valid().chars().filter(|c| !c.is_ascii()).count(), invalid + chunk.invalid().len())
    });
    if valid >= invalid {
        return UTF_8;
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    detector.guess(None, Utf8Detection::Deny)
}

/// Normalizes to NFC, so that `ö` is the same SKU whether it was saved as one code point or two.
pub fn nfc(text: &str) -> Cow<'_, str> {
    icu_normalizer::ComposingNormalizerBorrowed::new_nfc().normalize(text)
}

/// Replaces each run of whitespace and control characters with one space.
pub(crate) fn single_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ")
}

/// Shortens text for display on one line.
pub fn abbreviate(text: &str) -> String {
    text.char_indices().nth(100).map_or_else(|| text.to_owned(), |(end, _)| format!("{}...", &text[..end]))
}
