//! Traits for sending and receiving snapshots in chunks.

use std::io;

use bytes::Bytes;

use crate::blocking;
use crate::snapshot::{SnapshotFile, SnapshotWriter};

/// A complete snapshot that can be read in chunks.
pub trait SnapshotSource: Send + Sync + 'static {
    /// Reads up to `bytes_max` bytes at `offset`. Returns fewer only at the end of the snapshot.
    fn read_at(&self, offset: u64, bytes_max: usize) -> impl Future<Output = io::Result<Bytes>> + Send;
}

/// A snapshot being received. Dropping the sink discards the data. Its methods consume `self`, so an error
/// also discards the data.
pub trait SnapshotSink: Sized + Send + 'static {
    type Snapshot: Send + 'static;

    /// Appends the next chunk.
    fn write(self, bytes: Bytes) -> impl Future<Output = io::Result<Self>> + Send;

    /// Persists the snapshot after the last chunk.
    fn finish(self) -> impl Future<Output = io::Result<Self::Snapshot>> + Send;
}

impl SnapshotSource for SnapshotFile {
    async fn read_at(&self, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        if let Some(damage) = self.damage() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, damage));
        }

        let file = self.clone();
        let bytes = blocking::run(move || SnapshotFile::read_at(&file, offset, bytes_max)).await?;
        Ok(bytes.inspect_err(|error| self.mark_damaged(error))?)
    }
}

impl SnapshotSink for SnapshotWriter {
    type Snapshot = SnapshotFile;

    async fn write(mut self, bytes: Bytes) -> io::Result<Self> {
        let write_chunk = move || SnapshotWriter::write(&mut self, &bytes).map(|()| self);
        Ok(blocking::run(write_chunk).await??)
    }

    async fn finish(self) -> io::Result<SnapshotFile> {
        Ok(blocking::run(move || SnapshotWriter::finish(self)).await??)
    }
}
