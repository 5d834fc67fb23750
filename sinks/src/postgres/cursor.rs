//! Records in PostgreSQL which sink may write to the `flashsale` schema, and up to which event each shard has
//! been written. A sink is a configured export of a cluster's events.

use engine::ShardId;
use tokio_postgres::types::Type;
use tracing::warn;

use super::connection::{Statement, Transaction, to_bigint};
use super::{Error, EventPosition, schema};

/// Identifies a sink and its cluster. Only one writer may write to a schema.
#[derive(Clone, Debug)]
pub struct WriterIdentity {
    /// A random id that is chosen for each new cluster. A cluster restored from a backup keeps it.
    pub cluster_creation_id: String,
    /// The value of each row's `cluster` column. It must differ for each restore from a backup, because
    /// sequence numbers are compared only between rows with the same value.
    pub cluster_name: String,
    pub sink_name: String,
}

impl WriterIdentity {
    /// Becomes the schema's writer if the schema has no writer, or if this cluster was restored from a backup
    /// of the current writer's cluster. The caller must have locked the schema.
    pub(super) async fn claim_schema(&self, transaction: &Transaction<'_>) -> Result<(), Error> {
        let insert = "INSERT INTO flashsale.writer (origin, cluster, sink) VALUES ($1, $2, $3)
            ON CONFLICT DO NOTHING";
        let insert =
            Statement::new(insert).bind_text(&self.cluster_creation_id).bind_text(&self.cluster_name);
        transaction.execute(&insert.bind_text(&self.sink_name)).await?;

        let select = Statement::new("SELECT origin, cluster, sink, former_clusters FROM flashsale.writer");
        let row = transaction.execute(&select).await?.pop().ok_or(Error::CursorMoved)?;
        let origin: &str = row.get(0);
        let cluster: &str = row.get(1);
        let sink: &str = row.get(2);

        let conflict = if origin != self.cluster_creation_id {
            format!(
                "belongs to another cluster, named {cluster}; use another database, or discard that \
                 cluster's rows with `DROP SCHEMA flashsale CASCADE`"
            )
        } else if row.get::<_, Vec<String>>(3).contains(&self.cluster_name) {
            format!(
                "was taken over by the restored cluster {cluster}; remove the sink from one of the clusters, \
                 and to continue with this one, run `UPDATE flashsale.writer SET former_clusters = '{{}}'`"
            )
        } else if sink != self.sink_name {
            format!(
                "belongs to the sink {sink}; give each sink its own database, or if the sink was renamed, \
                 run `UPDATE flashsale.writer SET sink = '{}'`",
                self.sink_name
            )
        } else {
            if cluster != self.cluster_name {
                warn!(sink, previous_cluster = cluster, "taking over the PostgreSQL schema after a restore");
                let update =
                    "UPDATE flashsale.writer SET cluster = $1, former_clusters = former_clusters || cluster";
                transaction.execute(&Statement::new(update).bind_text(&self.cluster_name)).await?;
                transaction.execute(&Statement::new("DELETE FROM flashsale.cursors")).await?;
            }
            return Ok(());
        };
        Err(Error::Refused(format!("the PostgreSQL schema flashsale {conflict}")))
    }

    /// Returns the id that marks a cursor as this writer's. It is stored in the `history` column of
    /// `flashsale.cursors`.
    fn cursor_owner_id(&self) -> String {
        format!("{}/{}/{}", self.cluster_creation_id, self.cluster_name, self.sink_name)
    }
}

/// How far one shard's events have been written: a row of `flashsale.cursors`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ShardCursor {
    /// The last event written. `None` until a backfill is complete.
    pub(super) last_written_sequence: Option<u64>,
    /// The newest event that any row reflects. Replaying older events does not lower it.
    pub(super) newest_sequence: u64,
    pub(super) replay_count: u32,
    /// Identifies the only backfill that may write.
    pub(super) backfill_id: Option<i64>,
}

impl ShardCursor {
    /// Locks the shard's cursor until the transaction ends. Returns `None` if `writer` has no cursor for the
    /// shard.
    pub(super) async fn lock(
        transaction: &Transaction<'_>,
        writer: &WriterIdentity,
        shard: ShardId,
    ) -> Result<Option<ShardCursor>, Error> {
        let select = Statement::new(format!(
            "SELECT sequence, newest_sequence, replay_count, backfill_id, ({}) FROM flashsale.cursors
            WHERE shard = $1 AND history = $2 FOR UPDATE",
            schema::SELECT_VERSION
        ));
        let select = select.bind_number(shard.0).bind_text(&writer.cursor_owner_id());
        let Some(row) = transaction.execute(&select).await?.pop() else { return Ok(None) };
        schema::check_version(row.get(4))?;
        Ok(Some(ShardCursor {
            last_written_sequence: row.get::<_, Option<i64>>(0).map(i64::cast_unsigned),
            newest_sequence: row.get::<_, i64>(1).cast_unsigned(),
            replay_count: u32::try_from(row.get::<_, i64>(2)).unwrap_or(u32::MAX),
            backfill_id: row.get(3),
        }))
    }

    pub(super) async fn store(
        &self,
        transaction: &Transaction<'_>,
        writer: &WriterIdentity,
        shard: ShardId,
    ) -> Result<(), Error> {
        let upsert = Statement::new(
            "INSERT INTO flashsale.cursors (shard, history, sequence, newest_sequence, replay_count, backfill_id)
            VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (shard) DO UPDATE
            SET (history, sequence, newest_sequence, replay_count, backfill_id) = ($2, $3, $4, $5, $6)",
        )
        .bind_number(shard.0)
        .bind_text(&writer.cursor_owner_id())
        .bind(self.last_written_sequence.map(to_bigint), Type::INT8)
        .bind_number(self.newest_sequence)
        .bind_number(self.replay_count)
        .bind(self.backfill_id, Type::INT8);
        transaction.execute(&upsert).await.map(drop)
    }

    pub(super) fn is_at(&self, position: EventPosition) -> bool {
        (self.last_written_sequence, self.replay_count) == (Some(position.sequence), position.replay_count)
    }

    /// Fails if the database has events after `sequence`, the last event that the local replica has applied.
    /// The replica is then stale, and may still have personal data that a later event erased. To keep that
    /// data out of the database, the replica must neither backfill nor move the cursor back.
    pub(super) fn check_not_ahead_of(&self, sequence: u64) -> Result<(), Error> {
        if self.newest_sequence <= sequence {
            return Ok(());
        }
        Err(Error::Refused(
            "PostgreSQL has newer events than this node, which is normal just after it lost leadership; if this \
             persists, the cluster has gone back to older data: back it up and restore that backup"
                .to_owned(),
        ))
    }
}
