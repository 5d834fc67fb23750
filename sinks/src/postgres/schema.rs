//! Creates and migrates the PostgreSQL schema to which products, reservations, orders and refunds are copied.

use super::Error;
use super::connection::{Statement, Transaction};

/// A migration's version is its position in this list, starting at 1. Never change a released migration.
const MIGRATIONS: [&str; 3] = [
    include_str!("migrations/0001_tables.sql"),
    include_str!("migrations/0002_carts.sql"),
    include_str!("migrations/0003_packing_list.sql"),
];
const TABLES: [&str; 6] = ["writer", "cursors", "products", "reservations", "orders", "refunds"];
/// The key of the advisory lock that serializes access to the schema: "flashsal" in ASCII.
const ADVISORY_LOCK_KEY: i64 = i64::from_be_bytes(*b"flashsal");
const SELECT_ENCODING_AND_TABLES: &str = "SELECT current_setting('server_encoding'),
    EXISTS (SELECT FROM pg_namespace WHERE nspname = 'flashsale'),
    ARRAY(SELECT tablename::text FROM pg_tables WHERE schemaname = 'flashsale')";
const CREATE_MIGRATIONS_TABLE: &str = "CREATE TABLE flashsale.migrations (
    version integer PRIMARY KEY, applied_at timestamptz NOT NULL DEFAULT now())";
pub(super) const SELECT_VERSION: &str = "SELECT coalesce(max(version), 0) FROM flashsale.migrations";

/// Locks the schema until the transaction ends, applies pending migrations, and returns whether there were
/// any. A dropped table is re-created only if `may_recreate_tables` is set, because the operator may prefer
/// to restore the table from a backup.
pub(super) async fn lock_and_migrate(
    transaction: &Transaction<'_>,
    may_recreate_tables: bool,
) -> Result<bool, Error> {
    transaction
        .execute(&Statement::new(format!("SELECT pg_advisory_xact_lock({ADVISORY_LOCK_KEY})")))
        .await?;
    let row = transaction.execute(&Statement::new(SELECT_ENCODING_AND_TABLES)).await?.remove(0);
    let encoding: String = row.get(0);
    let has_schema: bool = row.get(1);
    let tables: Vec<String> = row.get(2);
    // Require UTF-8. With another encoding, one unsupported character could stop the export during a sale.
    if encoding != "UTF8" {
        return Err(Error::Refused(format!(
            "the PostgreSQL database has the encoding {encoding}, which cannot store all text; create it with \
             ENCODING 'UTF8'"
        )));
    }
    // Avoid `IF NOT EXISTS`, which needs the CREATE privilege on the database even if the schema exists.
    if !has_schema {
        transaction.execute_script("CREATE SCHEMA flashsale").await?;
    }
    let is_missing = |name: &str| !tables.iter().any(|table| table == name);
    if is_missing("migrations") {
        transaction.execute_script(CREATE_MIGRATIONS_TABLE).await?;
    }
    let mut version = check_version(transaction.execute(&Statement::new(SELECT_VERSION)).await?[0].get(0))?;
    let missing_table = TABLES.into_iter().find(|table| is_missing(table));
    if let Some(table) = missing_table.filter(|_| version > 0) {
        if !may_recreate_tables {
            return Err(Error::MissingTable(format!("flashsale.{table}")));
        }
        version = 0;
    }
    for (number, sql) in (1..).zip(MIGRATIONS).skip(version) {
        let record_migration_sql =
            format!("INSERT INTO flashsale.migrations VALUES ({number}) ON CONFLICT DO NOTHING");
        transaction.execute_script(&format!("{sql}\n{record_migration_sql}")).await?;
    }
    if missing_table.is_some() {
        // The re-created table is empty, so every shard must copy all its existing records again (a
        // backfill). Clearing each shard's export position starts a backfill, or restarts one that is
        // running.
        transaction
            .execute_script("UPDATE flashsale.cursors SET sequence = NULL, backfill_id = NULL")
            .await?;
    }
    Ok(version < MIGRATIONS.len())
}

/// Refuses a schema that a newer release has migrated.
pub(super) fn check_version(version: i32) -> Result<usize, Error> {
    usize::try_from(version).ok().filter(|&version| version <= MIGRATIONS.len()).ok_or_else(|| {
        Error::Refused(format!(
            "the PostgreSQL schema flashsale has version {version}, and this release supports up to {}; upgrade \
             flashsale on this node",
            MIGRATIONS.len()
        ))
    })
}
