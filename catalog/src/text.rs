//! Decodes text files as editors, shells and spreadsheets save them.

use std::io;
use std::path::Path;

use encoding_rs::UTF_8;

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
