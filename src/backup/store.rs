//! The place where scheduled backups are kept: a directory or an S3 bucket.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::io::{self, Read};
use std::path::PathBuf;

use config::backup::Location;

use crate::s3::S3Store;
use crate::{Error, private_files};

/// Reads stop at this size. The largest objects are manifests, and this allows for a million files.
pub(crate) const OBJECT_BYTES_MAX: u64 = 256 << 20;

/// The names in a directory, with their sizes.
pub type Listing = BTreeMap<String, u64>;

/// Objects under keys that look like relative paths.
pub trait Store {
    /// Returns the path or URL of `key`, for messages.
    fn describe(&self, key: &str) -> String;
    /// Lists the objects and directories directly in `dir`, which is empty or ends with a slash.
    fn list(&self, dir: &str) -> Result<Listing, Error>;
    fn get(&self, key: &str) -> Result<Vec<u8>, Error>;
    /// Writes an object atomically and durably.
    fn put(&self, key: &str, content: Vec<u8>) -> Result<(), Error>;
    /// Succeeds if the object does not exist.
    fn delete(&self, key: &str) -> Result<(), Error>;
    /// Returns whether a deletion through this handle has only hidden its object, as in a bucket with versioning.
    fn has_kept_deleted_object(&self) -> bool {
        false
    }
}

pub fn open(location: &Location) -> Result<Box<dyn Store>, Error> {
    Ok(match location {
        // Creating it could put the backups below the mount point of a missing volume, on the node's own disk.
        Location::Directory(path) if !path.is_dir() => return Err(Error::NoDirectory(path.clone())),
        Location::Directory(path) => Box::new(DirectoryStore(path.clone())),
        Location::S3(location) => Box::new(S3Store::new(location)?),
    })
}

struct DirectoryStore(PathBuf);

impl Store for DirectoryStore {
    fn describe(&self, key: &str) -> String {
        self.0.join(key).display().to_string()
    }

    fn list(&self, dir: &str) -> Result<Listing, Error> {
        let path = self.0.join(dir);
        let entries = match std::fs::read_dir(&path) {
            Err(error) if matches!(error.kind(), NotFound | NotADirectory) => return Ok(Listing::new()),
            entries => entries.map_err(Error::io("list", &path))?,
        };
        let entries = entries.map(|entry| {
            entry.and_then(|entry| {
                Ok((entry.file_name().to_string_lossy().into_owned(), entry.metadata()?.len()))
            })
        });
        // A node may rename or delete a file meanwhile.
        let entries = entries.filter(|entry| !entry.as_ref().is_err_and(|error| error.kind() == NotFound));
        entries.collect::<io::Result<_>>().map_err(Error::io("list", &path))
    }

    fn get(&self, key: &str) -> Result<Vec<u8>, Error> {
        let path = self.0.join(key);
        let mut content = Vec::new();
        let read = File::open(&path).and_then(|file| file.take(OBJECT_BYTES_MAX).read_to_end(&mut content));
        read.map(|_| content).map_err(Error::io("read", &path))
    }

    fn put(&self, key: &str, content: Vec<u8>) -> Result<(), Error> {
        private_files::write(&self.0.join(key), &content)
    }

    fn delete(&self, key: &str) -> Result<(), Error> {
        let path = self.0.join(key);
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() == NotFound => Ok(()),
            removed => removed.map_err(Error::io("remove", &path)),
        }
    }
}
