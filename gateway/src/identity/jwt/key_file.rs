//! The file that keys are in, which is read again when it says something else.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Read;
use std::path::{Path, PathBuf};

use super::key::BadKey;
use super::keys::Keys;

/// The longest file, in bytes.
const BYTES_MAX: u64 = 1 << 20;

/// A file of keys, and what it said last.
#[derive(Clone, Debug)]
pub struct KeyFile {
    path: PathBuf,
    /// A hash of it, or of why it could not be read: there may be secrets in it.
    said: u64,
}

/// Why there are no keys in a file.
#[derive(Debug, thiserror::Error)]
pub enum BadKeyFile {
    /// It cannot be read.
    #[error("{path}: cannot be read: {source}", path = .path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// Why not.
        source: std::io::Error,
    },
    /// What it says is no keys.
    #[error("{path}: {source}", path = .path.display())]
    Bad {
        /// The file.
        path: PathBuf,
        /// Why not.
        source: BadKey,
    },
}

impl KeyFile {
    /// Reads the file at `path`.
    ///
    /// # Errors
    /// [`BadKeyFile`] if there are no keys in it.
    pub fn open(path: &Path) -> Result<(KeyFile, Keys), BadKeyFile> {
        let text = read(path);
        let file = KeyFile { path: path.to_owned(), said: hash(&text) };
        let keys = file.keys(text)?;
        Ok((file, keys))
    }

    /// Reads the file again; nothing if it says what it said last, good or bad.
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
