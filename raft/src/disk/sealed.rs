//! Small checksummed files that are replaced atomically.

use std::io;
use std::path::{Path, PathBuf};

use engine::codec;

use super::Disk;

/// Maximum file size.
const BYTES_MAX: usize = 64 << 10;
/// Size of the magic bytes and checksum that precede the content.
const HEAD: usize = 12;

/// A small file that is read and replaced as a whole.
///
/// Layout: magic (8 bytes), little-endian CRC-32C of the content (4), then the codec-encoded content, which
/// starts with its own format byte.
#[derive(Clone, Debug)]
pub(crate) struct Sealed {
    pub(crate) magic: [u8; 8],
    pub(crate) path: PathBuf,
}

/// An error reading or writing an [`AtomicFile`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{path} is corrupt: {what}", path = .path.display())]
    Damaged { path: PathBuf, what: String },
    #[error("cannot {what} {path}: {source}", path = .path.display())]
    Io { what: &'static str, path: PathBuf, source: io::Error },
}

fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { what, path, source }
}

impl Sealed {
    /// Reads and decodes the file. Returns `None` if it does not exist.
    pub(crate) fn read<T: bincode::Decode<()>>(&self, disk: &dyn Disk) -> Result<Option<T>, Error> {
        let path = &self.path;
        let file = match disk.open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other.map_err(failed("open", path))?,
        };
        let damaged = |what: String| Error::Damaged { path: path.clone(), what };
        let len = file.len().map_err(failed("stat", path))?;
        let len = usize::try_from(len).ok().filter(|len| (HEAD..=BYTES_MAX).contains(len));
        let len = len.ok_or_else(|| damaged("invalid file length".to_owned()))?;
        let mut bytes = vec![0; len];
        file.read_at(0, &mut bytes).map_err(failed("read", path))?;
        if bytes[..8] != self.magic || bytes[8..HEAD] != crc32c::crc32c(&bytes[HEAD..]).to_le_bytes() {
            return Err(damaged("checksum mismatch".to_owned()));
        }
        codec::decode(&bytes[HEAD..]).map(Some).map_err(|error| damaged(error.to_string()))
    }

    /// Atomically replaces the file with `content`. The new file is durable when this returns.
    pub(crate) fn write<T: bincode::Encode>(&self, disk: &dyn Disk, content: &T) -> Result<(), Error> {
        let encoded = codec::encode(content);
        let bytes = [&self.magic[..], &crc32c::crc32c(&encoded).to_le_bytes(), &encoded].concat();
        assert!(bytes.len() <= BYTES_MAX, "atomic file content exceeds the size limit");
        let mut aside = self.path.clone().into_os_string();
        aside.push(".unfinished");
        let aside = PathBuf::from(aside);
        let file = disk.create(&aside).map_err(failed("create", &aside))?;
        file.write_at(0, &bytes).map_err(failed("write", &aside))?;
        file.sync().map_err(failed("sync", &aside))?;
        disk.rename(&aside, &self.path).map_err(failed("rename", &aside))?;
        let dir = self.path.parent().unwrap_or(Path::new(""));
        disk.sync_dir(dir).map_err(failed("sync", dir))
    }
}
