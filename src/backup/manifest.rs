//! The backup manifest. It is written last, so its presence means that the backup is complete.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use engine::ShardId;
use node::restore;
use serde::{Deserialize, Serialize};

use super::{Error, private};

const FILE_NAME: &str = "manifest.json";
const FORMAT: u32 = 1;

/// The source cluster and files of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) format: u32,
    pub(crate) cluster: String,
    /// The time at which the backup finished, by the clock of the machine that ran the command.
    pub(crate) taken_at: String,
    /// The flashsale version that took the backup.
    pub(crate) version: String,
    /// The cluster's nodes at the time of the backup.
    pub(crate) nodes: Vec<Node>,
    /// The shards, in order.
    pub(crate) shards: Vec<Shard>,
}

/// A node of the source cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) http: String,
}

/// A shard's snapshot file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shard {
    pub(crate) file: String,
    pub(crate) bytes: u64,
    /// CRC-32C of the file.
    pub(crate) crc32c: u32,
    /// The last log index included in the snapshot.
    pub(crate) log_index: u64,
}

/// The contents of `manifest.json`.
#[derive(Serialize, Deserialize)]
struct ManifestFile {
    manifest: Manifest,
    /// CRC-32C of the manifest as compact JSON.
    crc32c: u32,
}

impl Manifest {
    /// Verifies the shard files in `dir` and builds their manifest. Performs blocking I/O.
    pub(crate) fn from_dir(
        dir: &Path,
        cluster: String,
        nodes: Vec<Node>,
        shard_count: u16,
    ) -> Result<Manifest, Error> {
        let shards = (0..shard_count).map(|number| {
            let file = shard_file_name(number);
            let verified = restore::verify_snapshot(&dir.join(&file), ShardId(number))?;
            Ok(Shard { file, bytes: verified.bytes, crc32c: verified.crc32c, log_index: verified.log_index })
        });
        let taken_at = humantime::format_rfc3339_millis(std::time::SystemTime::now()).to_string();
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let shards = shards.collect::<Result<_, Error>>()?;
        Ok(Manifest { format: FORMAT, cluster, taken_at, version, nodes, shards })
    }

    /// Syncs the shard files, then writes the manifest to `dir` atomically and durably.
    pub(crate) fn write(self, dir: &Path) -> Result<(), Error> {
        for shard in &self.shards {
            let path = dir.join(&shard.file);
            let synced = OpenOptions::new().write(true).open(&path).and_then(|file| file.sync_all());
            synced.map_err(Error::io("sync", &path))?;
        }
        let (path, temp_path) = (dir.join(FILE_NAME), dir.join(format!("{FILE_NAME}.unfinished")));
        let crc32c = self.crc32c();
        let text = serde_json::to_string_pretty(&ManifestFile { manifest: self, crc32c });
        let text = text.expect("a manifest serializes to JSON");
        let written = private::create_file(&temp_path).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()
        });
        written.map_err(Error::io("write", &temp_path))?;
        std::fs::rename(&temp_path, &path).map_err(Error::io("rename", &temp_path))?;
        File::open(dir).and_then(|dir| dir.sync_all()).map_err(Error::io("sync", dir))
    }

    /// Returns whether `dir` holds an interrupted backup: shard files without a manifest.
    pub(crate) fn is_incomplete_backup(dir: &Path) -> bool {
        dir.join(shard_file_name(0)).exists() && !dir.join(FILE_NAME).exists()
    }

    /// Reads the manifest in `dir` and verifies its files. Returns the manifest and the file paths in shard
    /// order. Performs blocking I/O.
    pub(crate) fn read(dir: &Path) -> Result<(Manifest, Vec<PathBuf>), Error> {
        let path = dir.join(FILE_NAME);
        let invalid = |reason: String| Error::Manifest { path: path.clone(), reason };
        let text = match catalog::text::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(invalid("file not found".to_owned()));
            }
            text => text.map_err(Error::io("read", &path))?,
        };
        let contents: ManifestFile =
            serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
        let ManifestFile { manifest, crc32c } = contents;
        if manifest.crc32c() != crc32c {
            return Err(invalid("checksum mismatch".to_owned()));
        }
        if manifest.format != FORMAT {
            return Err(invalid(format!(
                "unsupported format {}; this version supports format {FORMAT}",
                manifest.format
            )));
        }
        let mut files = Vec::new();
        for (number, shard) in (0..).zip(&manifest.shards) {
            let file = dir.join(shard_file_name(number));
            let verified = restore::verify_snapshot(&file, ShardId(number))?;
            let actual = (verified.bytes, verified.crc32c, verified.log_index);
            if actual != (shard.bytes, shard.crc32c, shard.log_index) {
                let reason = format!("its size, checksum or log index ({}) differs", verified.log_index);
                return Err(Error::Mismatch { path: file, reason });
            }
            files.push(file);
        }
        Ok((manifest, files))
    }

    fn crc32c(&self) -> u32 {
        let text = serde_json::to_vec(self).expect("a manifest serializes to JSON");
        restore::crc32c(&text)
    }
}

pub(crate) fn shard_file_name(shard: u16) -> String {
    format!("shard-{shard:05}.snapshot")
}
