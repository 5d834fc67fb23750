//! Backfill: copies a shard's current state and its archive of old orders to PostgreSQL, in many small
//! transactions.
//!
//! PostgreSQL holds a cursor for each shard: the sequence number of the last event applied to the tables. A
//! backfill clears that number until it finishes. No events are applied meanwhile, and an interrupted
//! backfill starts again. If backfills overlap, only the newest may write.

use std::collections::{BTreeMap, BTreeSet};

use engine::archive::{ArchiveFile, ArchivedOrder};
use engine::{BuyerId, ErasedBuyers, ShardId, StateSnapshot};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tracing::{debug, info};

use super::connection::{Database, Statement, Transaction};
use super::cursor::{ShardCursor, WriterIdentity};
use super::schema::{self, Omitted};
use super::tables::TableRow;
use super::{Error, rows};

const ROWS_PER_TRANSACTION: usize = 1_000;
const ROWS_PER_SCAN: usize = 10_000;

/// Reads the local replica of the shard that is being copied to PostgreSQL.
pub trait ReplicaReader: Sync {
    fn snapshot(&self) -> impl Future<Output = Result<StateSnapshot, Error>> + Send;

    /// Reads the orders of `file`, except those that were moved back into the shard's memory. The personal
    /// data of the buyers in `erasures` is removed.
    fn read_archive_file(
        &self,
        file: &ArchiveFile,
        erasures: &ErasedBuyers,
    ) -> impl Future<Output = Result<Vec<ArchivedOrder>, Error>> + Send;
}

/// Backfills `shard`, and returns the sequence number of the last event that the copied rows reflect. The stored rows
/// of the events after `lost_after` stay current only if the shard still has their objects.
pub(super) async fn run(
    database: &Database,
    writer: &WriterIdentity,
    shard: ShardId,
    omitted: &Omitted,
    lost_after: Option<u64>,
    replica: &impl ReplicaReader,
) -> Result<u64, Error> {
    let transaction = database.begin().await?;
    // Another shard may have completed the schema while this one waited for its turn.
    if !omitted.is_empty() && schema::lock_and_migrate(&transaction, false).await?.omitted != *omitted {
        return Err(Error::CursorMoved);
    }
    let stored_cursor = ShardCursor::lock(&transaction, writer, shard).await?.ok_or(Error::CursorMoved)?;
    stored_cursor.check_not_ahead_of(replica.snapshot().await?.event_sequence())?;
    let backfill_id = transaction.execute(&Statement::new("SELECT txid_current()")).await?[0].get(0);
    ShardCursor { last_written_sequence: None, backfill_id: Some(backfill_id), ..stored_cursor }
        .store(&transaction, writer, shard)
        .await?;
    transaction.commit().await?;
    debug!(sink = writer.sink_name, %shard, "backfilling PostgreSQL");

    let backfill = Backfill { database, writer, shard, omitted, id: backfill_id };
    if let Some(sequence) = lost_after {
        backfill.disown_rows_after(sequence).await?;
    }

    let snapshot = backfill.copy_archive(replica).await?;
    let sequence = snapshot.event_sequence();
    let erasures = snapshot.erased_buyers();
    backfill.copy_in_memory_state(snapshot).await?;
    for table in rows::TABLES_WITH_BUYER_DATA.into_iter().filter(|_| !erasures.is_empty()) {
        backfill.apply_missed_erasures(table, sequence, &erasures).await?;
    }
    backfill.finalize_missed_reservations(sequence).await?;

    let (transaction, latest_cursor) = backfill.begin_transaction(sequence).await?;
    ShardCursor { last_written_sequence: Some(sequence), backfill_id: None, ..latest_cursor }
        .store(&transaction, writer, shard)
        .await?;
    transaction.commit().await?;
    info!(sink = writer.sink_name, %shard, sequence, "backfilled PostgreSQL");
    Ok(sequence)
}

struct Backfill<'a> {
    database: &'a Database,
    writer: &'a WriterIdentity,
    shard: ShardId,
    omitted: &'a Omitted,
    id: i64,
}

impl Backfill<'_> {
    /// Begins a transaction for writing rows that reflect the events up to `sequence`. Fails if a newer
    /// backfill has started.
    async fn begin_transaction(&self, sequence: u64) -> Result<(Transaction<'_>, ShardCursor), Error> {
        let transaction = self.database.begin().await?;
        let stored = ShardCursor::lock(&transaction, self.writer, self.shard).await?;
        let mut cursor =
            stored.filter(|cursor| cursor.backfill_id == Some(self.id)).ok_or(Error::CursorMoved)?;
        if cursor.newest_sequence < sequence {
            cursor.newest_sequence = sequence;
            cursor.store(&transaction, self.writer, self.shard).await?;
        }
        Ok((transaction, cursor))
    }

    async fn write(&self, sequence: u64, statements: &[Statement]) -> Result<(), Error> {
        let (transaction, _) = self.begin_transaction(sequence).await?;
        transaction.execute_all(statements).await?;
        transaction.commit().await
    }

    /// Gives the rows of the events after `sequence` another `cluster`, like the rows from before a restore. They then
    /// count for no stock, and their sequence numbers do not keep a new event from replacing them.
    async fn disown_rows_after(&self, sequence: u64) -> Result<(), Error> {
        for table in ["products", "reservations", "orders", "refunds"] {
            let update = Statement::new(format!(
                "UPDATE flashsale.{table} SET cluster = cluster || '/lost' WHERE id IN (
                    SELECT id FROM flashsale.{table} WHERE cluster = $1 AND shard = $2 AND sequence > $3
                    LIMIT {ROWS_PER_SCAN}
                ) RETURNING true"
            ));
            let update =
                update.bind_text(&self.writer.cluster_name).bind_number(self.shard.0).bind_number(sequence);

            let mut updated_count = ROWS_PER_SCAN;
            while updated_count == ROWS_PER_SCAN {
                let (transaction, _) = self.begin_transaction(sequence).await?;
                updated_count = transaction.execute(&update).await?.len();
                transaction.commit().await?;
            }
        }
        Ok(())
    }

    /// Copies the archived orders, and returns a snapshot whose archive files have all been copied.
    async fn copy_archive(&self, replica: &impl ReplicaReader) -> Result<StateSnapshot, Error> {
        let mut copied_file_numbers = BTreeSet::new();
        'snapshots: loop {
            let snapshot = replica.snapshot().await?;
            let sequence = snapshot.event_sequence();
            let erasures = snapshot.erased_buyers();
            for file in snapshot.archive_manifest().files() {
                let number = file.id.number;
                if copied_file_numbers.contains(&number) {
                    continue;
                }

                let orders = match replica.read_archive_file(file, &erasures).await {
                    Ok(orders) => orders,
                    // The shard has rewritten its archive and deleted this file. Continue with a newer
                    // snapshot, which has any orders that moved out of the file.
                    Err(_) if replica.snapshot().await?.archive_manifest().file(number) != Some(file) => {
                        continue 'snapshots;
                    }
                    Err(error) => return Err(error),
                };

                let cluster_name = self.writer.cluster_name.clone();
                let shard = self.shard;
                let omitted = self.omitted.clone();
                let statements = spawn_blocking(move || {
                    let refunds = orders.iter().flat_map(ArchivedOrder::refund_views);
                    let orders = upsert_statements(
                        &cluster_name,
                        shard,
                        &omitted,
                        sequence,
                        orders.iter().map(ArchivedOrder::view),
                    );
                    Vec::from_iter(orders.chain(upsert_statements(
                        &cluster_name,
                        shard,
                        &omitted,
                        sequence,
                        refunds,
                    )))
                });

                self.write(sequence, &statements.await.map_err(interrupted_error)?).await?;
                copied_file_numbers.insert(number);
            }
            return Ok(snapshot);
        }
    }

    async fn copy_in_memory_state(&self, snapshot: StateSnapshot) -> Result<(), Error> {
        let cluster_name = self.writer.cluster_name.clone();
        let shard = self.shard;
        let omitted = self.omitted.clone();
        let sequence = snapshot.event_sequence();
        let (sender, mut receiver) = mpsc::channel(1);
        // The thread ends early if the receiver is dropped.
        let producer = spawn_blocking(move || {
            // A product's stock can be split into lanes, one per shard. Only lane 0 has the product's
            // settings and total stock. `merge_lane_views` returns `None` for any other lane, so only one
            // shard writes the product's row.
            let products =
                snapshot.product_views().filter_map(|view| engine::lanes::merge_lane_views([&view]));
            upsert_statements(&cluster_name, shard, &omitted, sequence, products)
                .chain(upsert_statements(&cluster_name, shard, &omitted, sequence, snapshot.order_views()))
                .chain(upsert_statements(&cluster_name, shard, &omitted, sequence, snapshot.refund_views()))
                .chain(upsert_statements(
                    &cluster_name,
                    shard,
                    &omitted,
                    sequence,
                    snapshot.reservation_views(),
                ))
                .all(|statement| sender.blocking_send(statement).is_ok());
        });

        while let Some(statement) = receiver.recv().await {
            self.write(sequence, &[statement]).await?;
        }
        producer.await.map_err(interrupted_error)
    }

    /// Removes erased buyers' personal data from the rows that this backfill did not overwrite, such as old
    /// reservations. The shard keeps only hashes of erased buyers' ids, so every such row must be read and
    /// checked.
    async fn apply_missed_erasures(
        &self,
        table: &str,
        sequence: u64,
        erasures: &ErasedBuyers,
    ) -> Result<(), Error> {
        let cluster_name = &self.writer.cluster_name;
        let mut after_id = "00000000-0000-0000-0000-000000000000".to_owned();
        loop {
            let scan = Statement::new(format!(
                "WITH page AS (
                    SELECT id, buyer_id, shard = $2 AND (sequence < $3 OR cluster <> $4) AS is_old
                    FROM flashsale.{table} WHERE id > $1::uuid ORDER BY id LIMIT {ROWS_PER_SCAN}
                )
                SELECT (SELECT id FROM page ORDER BY id OFFSET {ROWS_PER_SCAN} - 1)::text,
                    ARRAY(SELECT buyer_id FROM page WHERE is_old)"
            ));
            let scan = scan
                .bind_text(&after_id)
                .bind_number(self.shard.0)
                .bind_number(sequence)
                .bind_text(cluster_name);

            let (transaction, _) = self.begin_transaction(sequence).await?;
            let page = transaction.execute(&scan).await?.remove(0);
            let erasure_sequence_by_buyer: BTreeMap<&str, u64> = (page.get::<_, Vec<&str>>(1).into_iter())
                .filter_map(|buyer| Some((buyer, erasures.erasure_sequence(&BuyerId::new(buyer).ok()?)?)))
                .collect();
            transaction
                .execute_all(
                    rows::erasure_statement(table, cluster_name, self.shard, &erasure_sequence_by_buyer)
                        .as_slice(),
                )
                .await?;
            transaction.commit().await?;

            let Some(last_id) = page.get(0) else { return Ok(()) };
            after_id = last_id;
        }
    }

    /// Marks reservations as paid or expired if PostgreSQL shows them as open but the shard no longer has
    /// them. The shard deletes a reservation a day after it ends, so PostgreSQL must have missed the final
    /// event.
    async fn finalize_missed_reservations(&self, sequence: u64) -> Result<(), Error> {
        let update = Statement::new(format!(
            "WITH ended AS (
                SELECT id, (SELECT id FROM flashsale.orders WHERE reservation_id = hold.id LIMIT 1) AS order_id
                FROM flashsale.reservations AS hold
                WHERE status IN ('held', 'paying') AND shard = $1 AND (sequence < $2 OR cluster <> $3)
                LIMIT {ROWS_PER_TRANSACTION}
            )
            UPDATE flashsale.reservations AS stored SET order_id = ended.order_id,
                status = CASE WHEN ended.order_id IS NULL THEN 'expired' ELSE 'paid' END,
                sequence = CASE stored.cluster WHEN $3 THEN $2 ELSE stored.sequence END
            FROM ended WHERE stored.id = ended.id RETURNING true"
        ));
        let update =
            update.bind_number(self.shard.0).bind_number(sequence).bind_text(&self.writer.cluster_name);

        loop {
            let (transaction, _) = self.begin_transaction(sequence).await?;
            let updated_count = transaction.execute(&update).await?.len();
            transaction.commit().await?;
            if updated_count < ROWS_PER_TRANSACTION {
                return Ok(());
            }
        }
    }
}

/// Lazily turns `views` into upsert statements of up to [`ROWS_PER_TRANSACTION`] rows each.
fn upsert_statements<R: TableRow>(
    cluster_name: &str,
    shard: ShardId,
    omitted: &Omitted,
    sequence: u64,
    mut views: impl Iterator<Item = R>,
) -> impl Iterator<Item = Statement> {
    std::iter::from_fn(move || {
        let chunk: Vec<R> = views.by_ref().take(ROWS_PER_TRANSACTION).collect();
        rows::upsert_statement(cluster_name, shard, omitted, chunk.iter().map(|view| (sequence, view)))
    })
}

fn interrupted_error(error: tokio::task::JoinError) -> Error {
    Error::Unreachable(format!("the backfill was interrupted and will start again: {error}"))
}
