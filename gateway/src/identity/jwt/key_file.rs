//! Key file that is reloaded when its content changes.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Read;
use std::path::{Path, PathBuf};

use super::key::BadKey;
use super::keys::Keys;

/// Maximum number of bytes read from the file.
const BYTES_MAX: u64 = 1 << 20;

/// A JWKS or PEM file and a fingerprint of its last content.
#[derive(Clone, Debug)]
pub struct KeyFile {
    path: PathBuf,
    /// Hash of the last content or read error. The content is not kept because it may hold secrets.
    said: u64,
}

/// Error loading a key file.
#[derive(Debug, thiserror::Error)]
pub enum BadKeyFile {
    /// The file cannot be read.
    #[error("{path}: cannot be read: {source}", path = .path.display())]
    Unreadable {
        /// Path of the file.
        path: PathBuf,
        /// Underlying error.
        source: std::io::Error,
    },
    /// The content is not a valid key set.
    #[error("{path}: {source}", path = .path.display())]
    Bad {
        /// Path of the file.
        path: PathBuf,
        /// Underlying error.
        source: BadKey,
    },
}

impl KeyFile {
    /// Reads the file at `path`.
    ///
    /// # Errors
    /// Returns [`KeyFileError`] if the file is unreadable or has no valid key set.
    pub fn open(path: &Path) -> Result<(KeyFile, Keys), BadKeyFile> {
        let text = read(path);
        let file = KeyFile { path: path.to_owned(), said: hash(&text) };
        let keys = file.keys(text)?;
        Ok((file, keys))
    }

    /// Rereads the file. Returns `None` if the content or read error is unchanged since the last read.
    pub fn news(&mut self) -> Option<Result<Keys, BadKeyFile>> {
        let text = read(&self.path);
        let said = hash(&text);
        let is_new = said != std::mem::replace(&mut self.said, said);
        is_new.then(|| self.keys(text))
    }

    /// Converts a JWKS or PEM file to UTF-8 without byte order marks. Concatenated files have a mark in front of each
    /// part, where it would hide that part's key.
    pub fn decode(bytes: &[u8]) -> Vec<u8> {
        let utf16 = |unit: fn([u8; 2]) -> u16| {
            String::from_utf16_lossy(&bytes.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
        };
        let text = match bytes {
            [0xff, 0xfe, ..] => utf16(u16::from_le_bytes),
            [0xfe, 0xff, ..] => utf16(u16::from_be_bytes),
            _ => String::from_utf8_lossy(bytes).into_owned(),
        };
        text.replace('\u{feff}', "").into_bytes()
    }

    fn keys(&self, text: std::io::Result<Vec<u8>>) -> Result<Keys, BadKeyFile> {
        let path = || self.path.clone();
        let text = text.map_err(|source| BadKeyFile::Unreadable { path: path(), source })?;
        Keys::read(&text).map_err(|source| BadKeyFile::Bad { path: path(), source })
    }
}

fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut text = Vec::new();
    std::fs::File::open(path)?.take(BYTES_MAX).read_to_end(&mut text)?;
    Ok(KeyFile::decode(&text))
}

fn hash(text: &std::io::Result<Vec<u8>>) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.as_ref().map_err(std::io::Error::kind).hash(&mut hasher);
    hasher.finish()
}
