//! File of JWT verification keys that is reloaded when its content changes.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::key::KeyError;
use super::key_set::KeySet;

const FILE_BYTES_MAX: u64 = 1 << 20;

/// A JWKS or PEM file and a fingerprint of its last content.
#[derive(Clone, Debug)]
pub struct KeyFile {
    path: PathBuf,
    /// Hash of the last content or read error. The content is not kept because it may hold secrets.
    fingerprint: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The file cannot be read or is too large.
    #[error("{path}: cannot be read: {source}", path = .path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    /// The content is not a valid key set.
    #[error("{path}: {source}", path = .path.display())]
    Invalid { path: PathBuf, source: KeyError },
}

impl KeyFile {
    /// Reads the file at `path`.
    ///
    /// # Errors
    /// Returns [`KeyFileError`] if the file is unreadable, exceeds 1 MiB or has no valid key set.
    pub fn open(path: &Path) -> Result<(KeyFile, KeySet), KeyFileError> {
        let text = read_key_file(path);
        let file = KeyFile { path: path.to_owned(), fingerprint: fingerprint_of(&text) };
        let keys = file.parse(text)?;
        Ok((file, keys))
    }

    /// Rereads the file. Returns `None` if the content or read error is unchanged since the last read.
    pub fn reload(&mut self) -> Option<Result<KeySet, KeyFileError>> {
        let text = read_key_file(&self.path);
        let fingerprint = fingerprint_of(&text);
        let has_changed = fingerprint != std::mem::replace(&mut self.fingerprint, fingerprint);
        has_changed.then(|| self.parse(text))
    }

    /// Decodes a JWKS or PEM file, and removes all byte order marks. A file made by concatenating PEM files can have a
    /// mark before each key, and the parser would skip a key that follows a mark.
    pub fn decode(bytes: &[u8]) -> io::Result<Vec<u8>> {
        Ok(catalog::text::decode(bytes, None)?.0.replace('\u{feff}', "").into_bytes())
    }

    fn parse(&self, text: io::Result<Vec<u8>>) -> Result<KeySet, KeyFileError> {
        let path = || self.path.clone();
        let text = text.map_err(|source| KeyFileError::Unreadable { path: path(), source })?;
        KeySet::parse(&text).map_err(|source| KeyFileError::Invalid { path: path(), source })
    }
}

fn read_key_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut text)?;
    if text.len() as u64 > FILE_BYTES_MAX {
        let message = format!("the file exceeds the limit of {} MiB", FILE_BYTES_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    KeyFile::decode(&text)
}

fn fingerprint_of(text: &io::Result<Vec<u8>>) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.as_ref().map_err(io::Error::kind).hash(&mut hasher);
    hasher.finish()
}
