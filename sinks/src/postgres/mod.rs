//! The PostgreSQL sink. It keeps a copy of products, reservations, orders and refunds in the schema
//! `flashsale`.
//!
//! Each shard has a cursor: a row in `flashsale.cursors` that records the last applied event. Every
//! transaction that writes rows first locks and checks the cursor. An old and a new shard leader therefore
//! cannot both apply a batch, and a commit with an unknown outcome can be retried.

mod backfill;
mod connection;
mod cursor;
mod error;
mod options;
mod rows;
mod schema;
mod steps;
mod tables;
mod tls;

use std::collections::BTreeMap;

pub use backfill::ReplicaReader;
use connection::Database;
use cursor::ShardCursor;
pub use cursor::WriterIdentity;
use engine::{Event, ShardId};
pub use error::Error;
pub(crate) use options::percent_decode;
pub use options::{ConnectionOptions, InvalidConnectionString};
use schema::Omitted;
use tokio::sync::{Mutex, Semaphore};
use tracing::warn;

/// Maximum events per transaction. Larger batches are hardly faster, and hold more memory.
pub const BATCH_EVENTS_MAX: usize = 2_000;
/// Maximum number of shards that backfill at once. Each backfill holds a snapshot and a thread. The limit
/// also leaves connections free for other shards' events.
const CONCURRENT_BACKFILLS_MAX: usize = 2;

/// A position in one shard's events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventPosition {
    pub shard: ShardId,
    /// The sequence number of the last delivered event.
    pub sequence: u64,
    /// The number of times that an operator has moved the position, to replay or skip events.
    pub replay_count: u32,
}

/// Writes to one database. Any call may be cancelled.
pub struct Sink {
    database: Database,
    backfill_permits: Semaphore,
    /// As of each shard's last `resume`. Completing the schema clears the cursors, so every shard resumes again.
    omitted: Mutex<BTreeMap<ShardId, Omitted>>,
}

impl Sink {
    /// Reads the TLS certificate files, but does not connect to the database.
    pub fn new(options: &ConnectionOptions) -> Result<Sink, Error> {
        Ok(Sink {
            database: Database::new(options)?,
            backfill_permits: Semaphore::new(CONCURRENT_BACKFILLS_MAX),
            omitted: Mutex::default(),
        })
    }

    /// Connects and tries the migrations, without committing them. Returns the warnings.
    pub async fn check(&self, sink_name: &str) -> Result<Vec<String>, Error> {
        Ok(schema::lock_and_migrate(&self.database.begin().await?, false).await?.warnings(sink_name))
    }

    /// Prepares to write a shard's events, and returns the sequence number after which to continue. Migrates
    /// the schema, and backfills the shard (copies its whole state) if necessary. `acknowledged_position` is
    /// the position up to which the cluster has recorded the events as delivered.
    pub async fn resume(
        &self,
        writer: &WriterIdentity,
        acknowledged_position: EventPosition,
        replica: &impl ReplicaReader,
    ) -> Result<u64, Error> {
        let EventPosition { shard, sequence, replay_count } = acknowledged_position;
        let transaction = self.database.begin().await?;
        let is_full_replay = sequence == 0 && replay_count > 0;
        let schema = schema::lock_and_migrate(&transaction, is_full_replay).await?;
        writer.claim_schema(&transaction).await?;
        let mut stored_cursor = ShardCursor::lock(&transaction, writer, shard).await?.unwrap_or_default();

        // The database may have rows of lost events, and its cursor may be past the notice of their loss.
        let snapshot = replica.snapshot().await?;
        let lost_after = snapshot.recovery().lost_after(sequence);
        if let Some(intact_through) = lost_after {
            stored_cursor.last_written_sequence = None;
            stored_cursor.newest_sequence = stored_cursor.newest_sequence.min(intact_through);
        }

        stored_cursor.check_not_ahead_of(snapshot.event_sequence())?;
        drop(snapshot);

        let resume_after = match stored_cursor.last_written_sequence {
            // The database is behind, because an operator skipped events or commits were lost. Backfill it.
            Some(applied) if applied < sequence => None,
            applied if stored_cursor.replay_count == replay_count => applied,
            applied => applied.and(Some(sequence)).filter(|_| !is_full_replay),
        };
        let cursor = ShardCursor { last_written_sequence: resume_after, replay_count, ..stored_cursor };
        cursor.store(&transaction, writer, shard).await?;
        transaction.commit().await?;

        for warning in schema.warnings(&writer.sink_name) {
            warn!(sink = writer.sink_name, %shard, "{warning}");
        }
        self.omitted.lock().await.insert(shard, schema.omitted.clone());
        match resume_after {
            Some(sequence) => Ok(sequence),
            None => {
                let _permit = self.backfill_permits.acquire().await;
                backfill::run(&self.database, writer, shard, &schema.omitted, lost_after, replica).await
            }
        }
    }

    /// Applies consecutive `events` and advances the cursor, in one transaction.
    ///
    /// If `events` is empty or does not directly follow `start_position`, some events were missed. Then
    /// nothing is applied, and the next [`Sink::resume`] backfills the shard. The same happens if an event
    /// replaces the SKU of a product that has orders.
    pub async fn write(
        &self,
        writer: &WriterIdentity,
        start_position: EventPosition,
        events: &[Event],
    ) -> Result<(), Error> {
        let result = self.try_write(writer, start_position, events).await;
        if let Err(Error::MissingTable(_)) = result {
            // A table is missing. If the whole schema was dropped, re-create it, and return `CursorMoved` so
            // that the caller starts again with `resume`. Otherwise return the error that names the table.
            let transaction = self.database.begin().await?;
            if schema::lock_and_migrate(&transaction, false).await?.has_migrated {
                transaction.commit().await?;
                return Err(Error::CursorMoved);
            }
        }
        result
    }

    /// Returns [`Error::CursorMoved`] unless the database has applied exactly the events up to `position`.
    pub async fn verify_position(
        &self,
        writer: &WriterIdentity,
        position: EventPosition,
    ) -> Result<(), Error> {
        let transaction = self.database.begin().await?;
        let stored_cursor =
            ShardCursor::lock(&transaction, writer, position.shard).await?.unwrap_or_default();
        transaction.commit().await?;
        if stored_cursor.is_at(position) { Ok(()) } else { Err(Error::CursorMoved) }
    }

    async fn try_write(
        &self,
        writer: &WriterIdentity,
        start_position: EventPosition,
        events: &[Event],
    ) -> Result<(), Error> {
        let omitted =
            self.omitted.lock().await.get(&start_position.shard).cloned().ok_or(Error::CursorMoved)?;
        let statements =
            rows::statements_for_events(&writer.cluster_name, start_position.shard, &omitted, events);

        let transaction = self.database.begin().await?;
        let stored_cursor =
            ShardCursor::lock(&transaction, writer, start_position.shard).await?.unwrap_or_default();
        if !stored_cursor.is_at(start_position) {
            transaction.commit().await?;
            return Err(Error::CursorMoved);
        }

        let replaces_sku = match rows::replaced_sku_query(&writer.cluster_name, events) {
            Some(query) => !transaction.execute(&query).await?.is_empty(),
            None => false,
        };
        let Some(last_event) =
            events.last().filter(|_| events[0].sequence == start_position.sequence + 1 && !replaces_sku)
        else {
            ShardCursor { last_written_sequence: None, ..stored_cursor }
                .store(&transaction, writer, start_position.shard)
                .await?;
            transaction.commit().await?;
            return Err(Error::CursorMoved);
        };

        transaction.execute_all(&statements).await?;
        let newest_sequence = stored_cursor.newest_sequence.max(last_event.sequence);
        let cursor = ShardCursor {
            last_written_sequence: Some(last_event.sequence),
            newest_sequence,
            ..stored_cursor
        };
        cursor.store(&transaction, writer, start_position.shard).await?;
        transaction.commit().await
    }
}
