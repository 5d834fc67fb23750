//! Reads the input file of a command.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use catalog::text::Encoding;

/// Reads a file, or stdin for `-`. Reads at most one byte more than `bytes_max`, which is enough for a parser
/// to reject an oversized file.
pub(super) fn read_file_or_stdin(path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
    let source: Box<dyn Read> =
        if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let mut bytes = Vec::new();
    source.take(bytes_max as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a list for [`catalog::buyers::parse_file`].
pub(super) fn read_list(path: &Path, encoding: Option<&'static Encoding>) -> io::Result<String> {
    let bytes = read_file_or_stdin(path, catalog::FILE_BYTES_MAX)?;
    catalog::check_list_rows(&bytes).map_err(io::Error::other)?;
    let (text, _) = catalog::text::decode(&bytes, encoding).map_err(|error| {
        io::Error::other(format!("{error}; save the file as CSV (UTF-8), or pass --encoding"))
    })?;
    Ok(text.into_owned())
}
