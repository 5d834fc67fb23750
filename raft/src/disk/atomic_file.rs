//! Small checksummed files that are replaced atomically.

use std::io;
use std::path::{Path, PathBuf};

use primitives::codec;

use super::Disk;

/// Maximum file size. The largest such file lists the cluster's nodes and each shard's preferred leader, and
/// must fit.
const FILE_BYTES_MAX: usize = 2 << 20;
/// Size of the magic bytes and checksum that precede the content.
const HEADER_BYTES: usize = 12;

/// A small file that is read and replaced as a whole.
///
/// Layout: magic (8 bytes), little-endian CRC-32C of the content (4), content. The content is encoded by
/// [`codec`], so it starts with a format version byte.
#[derive(Clone, Debug)]
pub struct AtomicFile {
    pub magic: [u8; 8],
    pub path: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{path} is corrupt: {reason}")]
    Corrupt { path: PathBuf, reason: String },
    #[error("cannot {action} {path}: {source}")]
    Io { action: &'static str, path: PathBuf, source: io::Error },
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { action, path, source }
}

impl AtomicFile {
    /// Reads and decodes the file. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is corrupt.
    pub fn read<T: bincode::Decode<()>>(&self, disk: &dyn Disk) -> Result<Option<T>, Error> {
        let path = &self.path;
        let file = match disk.open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other.map_err(io_error("open", path))?,
        };
        let corrupt = |reason: String| Error::Corrupt { path: path.clone(), reason };
        let len = file.len().map_err(io_error("stat", path))?;
        let len = usize::try_from(len).ok().filter(|len| (HEADER_BYTES..=FILE_BYTES_MAX).contains(len));
        let len = len.ok_or_else(|| corrupt("invalid file length".to_owned()))?;
        let mut bytes = vec![0; len];
        file.read_at(0, &mut bytes).map_err(io_error("read", path))?;
        if bytes[..8] != self.magic
            || bytes[8..HEADER_BYTES] != crc32c::crc32c(&bytes[HEADER_BYTES..]).to_le_bytes()
        {
            return Err(corrupt("checksum mismatch".to_owned()));
        }
        codec::decode(&bytes[HEADER_BYTES..]).map(Some).map_err(|error| corrupt(error.to_string()))
    }

    /// Atomically replaces the file with `content`. The new file is durable when this returns.
    ///
    /// # Errors
    /// After an error, the file has either its old or its new content.
    pub fn write<T: bincode::Encode>(&self, disk: &dyn Disk, content: &T) -> Result<(), Error> {
        let encoded = codec::encode(content);
        let bytes = [&self.magic[..], &crc32c::crc32c(&encoded).to_le_bytes(), &encoded].concat();
        assert!(bytes.len() <= FILE_BYTES_MAX, "atomic file content exceeds the size limit");
        let mut temp_path = self.path.clone().into_os_string();
        temp_path.push(".unfinished");
        let temp_path = PathBuf::from(temp_path);
        let file = disk.create(&temp_path).map_err(io_error("create", &temp_path))?;
        file.write_at(0, &bytes).map_err(io_error("write", &temp_path))?;
        file.sync().map_err(io_error("sync", &temp_path))?;
        disk.rename(&temp_path, &self.path).map_err(io_error("rename", &temp_path))?;
        let dir = self.path.parent().unwrap_or(Path::new(""));
        disk.sync_dir(dir).map_err(io_error("sync", dir))
    }
}
