//! Creates and migrates the PostgreSQL schema to which products, reservations, orders and refunds are copied.
//!
//! A shop may have its own objects in the schema. A migration that needs the name of one waits as a whole, and the
//! sink keeps writing the columns that it has. The recorded version thus stays true for nodes of older releases.

use std::collections::{BTreeMap, BTreeSet};

use tokio_postgres::error::{DbError, SqlState};

use super::Error;
use super::connection::{Statement, Transaction};
use super::steps::{MIGRATIONS, STEPS, Step};

/// Releases applied the migrations up to this one even if a name was in use.
const LAST_UNCHECKED_VERSION: usize = 3;
/// The key of the advisory lock that serializes access to the schema: "flashsal" in ASCII.
const ADVISORY_LOCK_KEY: i64 = i64::from_be_bytes(*b"flashsal");
const SELECT_ENCODING_AND_SCHEMA: &str = "SELECT current_setting('server_encoding'),
    EXISTS (SELECT FROM pg_namespace WHERE nspname = 'flashsale')";
/// Lists each object's name and shape, as in a [`Step`], and each column's position.
const SELECT_OBJECTS: &str = "WITH relation AS (
        SELECT oid, relname, relkind FROM pg_class WHERE relnamespace = 'flashsale'::regnamespace
    )
    SELECT relname::text, CASE WHEN relkind IN ('r', 'p') THEN 'table' WHEN relkind = 'v' THEN 'view'
        ELSE coalesce((SELECT 'index on ' || indexed.relname FROM pg_index JOIN relation AS indexed
            ON indexed.oid = indrelid WHERE indexrelid = relation.oid), 'other') END, 0
    FROM relation
    UNION ALL
    SELECT relname || '.' || attname, concat(format_type(atttypid, atttypmod),
        CASE WHEN attnotnull THEN ' NOT NULL' END,
        CASE WHEN to_jsonb(pg_attribute) ->> 'attgenerated' <> '' THEN ' GENERATED' END), attnum
    FROM relation JOIN pg_attribute ON attrelid = relation.oid WHERE attnum > 0 AND NOT attisdropped";
const CREATE_MIGRATIONS_TABLE: &str = "CREATE TABLE flashsale.migrations (
    version integer PRIMARY KEY, applied_at timestamptz NOT NULL DEFAULT now())";
pub(super) const SELECT_VERSION: &str = "SELECT coalesce(max(version), 0) FROM flashsale.migrations";
/// A row with version 0, which older releases ignore, records that rows were written to an incomplete schema.
const SELECT_INCOMPLETE: &str = "SELECT FROM flashsale.migrations WHERE version = 0";
/// Clearing each shard's position starts a backfill, or restarts one that is running.
const START_BACKFILLS: &str = "UPDATE flashsale.cursors SET sequence = NULL, backfill_id = NULL";
const RENAME: &str = "rename yours, for example with the prefix custom_";

/// The tables and columns, named as in a [`Step`], that the sink must not write: they are missing, or the shop's.
pub(super) type Omitted = BTreeSet<&'static str>;

pub(super) struct Outcome {
    pub(super) has_migrated: bool,
    pub(super) omitted: Omitted,
    /// What keeps the schema from being complete, each with the first part of its remedy.
    obstacles: Vec<String>,
}

impl Outcome {
    pub(super) fn warnings(&self, sink_name: &str) -> Vec<String> {
        let warning = |obstacle| {
            format!(
                "orders still reach PostgreSQL, but {obstacle}, and then run \
                 `flashsale sink replay {sink_name} --from oldest`"
            )
        };
        self.obstacles.iter().map(warning).collect()
    }
}

/// Locks the schema until the transaction ends, and applies the pending migrations that it can. A dropped table is
/// re-created only if `may_recreate_tables` is set, because the operator may prefer to restore it from a backup.
pub(super) async fn lock_and_migrate(
    transaction: &Transaction<'_>,
    may_recreate_tables: bool,
) -> Result<Outcome, Error> {
    lock(transaction).await?;
    let mut objects = Objects::read(transaction).await?;
    let recorded_version = read_version(transaction, &objects).await?;
    let was_incomplete = !transaction.execute(&Statement::new(SELECT_INCOMPLETE)).await?.is_empty();
    let mut version = match recorded_version {
        0 => record_first_version(transaction, &objects).await?,
        version => version,
    };

    for table in applied_steps(version).filter(|step| step.shape == "table") {
        match objects.shape(&table.name) {
            Some("table") => {}
            Some(_) => return Err(Error::Refused(name_in_use(&table.name))),
            None if may_recreate_tables || recorded_version == 0 => {}
            None => return Err(Error::MissingTable(format!("flashsale.{}", table.name))),
        }
    }

    let mut obstacles = Vec::new();
    if was_incomplete || applied_steps(version).any(|step| step.holds_data() && !objects.has(step)) {
        obstacles = create_missing(transaction, &objects, version).await?;
        objects = Objects::read(transaction).await?;
    }
    while version < MIGRATIONS.len() {
        if let Err(cause) = migrate(transaction, &objects, version + 1).await? {
            obstacles.push(format!(
                "the schema stays at version {version}, without newer columns and views: {cause}"
            ));
            break;
        }
        version += 1;
        objects = Objects::read(transaction).await?;
    }

    let taken = BTreeSet::from_iter(
        applied_steps(version).filter(|step| objects.is_shops(step)).map(|step| &step.name),
    );
    obstacles
        .extend(taken.iter().map(|name| format!("the sink leaves out an object: {}", name_in_use(name))));

    // A role that may only write rows can be refused here. The replay in the warning then does the backfill.
    let has_migrated = version > recorded_version;
    if was_incomplete && (has_migrated || obstacles.is_empty()) {
        _ = transaction
            .attempt(&format!("DELETE FROM flashsale.migrations WHERE version = 0; {START_BACKFILLS}"))
            .await?;
    }
    if !obstacles.is_empty() {
        _ = transaction.attempt(&record_sql(0)).await?;
    }

    let is_writable =
        |step: &Step| step.version <= version && objects.has(step) && !taken.contains(&step.name);
    let omitted = STEPS.iter().filter(|step| step.holds_data() && !is_writable(step));
    Ok(Outcome { has_migrated, omitted: omitted.map(|step| &*step.name).collect(), obstacles })
}

async fn lock(transaction: &Transaction<'_>) -> Result<(), Error> {
    transaction
        .execute(&Statement::new(format!("SELECT pg_advisory_xact_lock({ADVISORY_LOCK_KEY})")))
        .await?;
    let row = transaction.execute(&Statement::new(SELECT_ENCODING_AND_SCHEMA)).await?.remove(0);
    let encoding: String = row.get(0);
    let has_schema: bool = row.get(1);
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
    Ok(())
}

async fn read_version(transaction: &Transaction<'_>, objects: &Objects) -> Result<usize, Error> {
    if objects.shape("migrations").is_none() {
        transaction.execute_script(CREATE_MIGRATIONS_TABLE).await?;
    } else if objects.shape("migrations.version") != Some("integer NOT NULL")
        || objects.shape("migrations.applied_at").is_none()
    {
        return Err(Error::Refused(name_in_use("migrations")));
    }
    check_version(transaction.execute(&Statement::new(SELECT_VERSION)).await?[0].get(0))
}

/// Returns 1 for a new schema. If only the record of the migrations was lost, returns the version that is complete.
async fn record_first_version(transaction: &Transaction<'_>, objects: &Objects) -> Result<usize, Error> {
    let is_sinks_schema =
        objects.shape("writer.former_clusters").is_some() || objects.shape("cursors.backfill_id").is_some();
    if !is_sinks_schema
        && let Some(table) = applied_steps(1).find(|step| step.holds_data() && objects.has(step))
    {
        // Without this table, there is nowhere to write.
        return Err(Error::Refused(name_in_use(&table.name)));
    }

    let first_missing = applied_steps(MIGRATIONS.len()).find(|step| step.version > 1 && !objects.has(step));
    let version = first_missing.map_or(MIGRATIONS.len(), |step| step.version - 1);
    transaction.execute_script(&record_sql(version)).await?;
    Ok(version)
}

/// Creates the objects up to `version` whose names are free. Returns what prevented any of them.
async fn create_missing(
    transaction: &Transaction<'_>,
    objects: &Objects,
    version: usize,
) -> Result<Vec<String>, Error> {
    let mut obstacles = Vec::new();
    let mut needs_backfill = false;
    for step in applied_steps(version).filter(|step| !objects.has(step)) {
        if step.shape == "table" {
            transaction.execute_script(&step.strict_sql()).await?;
        } else if let Err(refusal) = transaction.attempt(&step.strict_sql()).await? {
            obstacles.push(format!("flashsale.{} is missing: {}", step.name, explain(&refusal)));
            continue;
        }
        needs_backfill |= step.holds_data();
    }

    if needs_backfill {
        transaction.execute_script(START_BACKFILLS).await?;
    }
    Ok(obstacles)
}

/// Applies the whole migration, or nothing. The inner error says why it must wait.
async fn migrate(
    transaction: &Transaction<'_>,
    objects: &Objects,
    version: usize,
) -> Result<Result<(), String>, Error> {
    let steps = Vec::from_iter(STEPS.iter().filter(|step| step.version == version));
    let mut taken = Vec::new();
    for step in steps.iter().filter(|step| objects.has(step)) {
        match step.predecessor() {
            Some(view) if !is_redefined(transaction, view).await? => {}
            _ => taken.push(&*step.name),
        }
    }
    if !taken.is_empty() {
        return Ok(Err(name_in_use(&taken.join(" and flashsale."))));
    }

    // Writers lock their cursor before the tables. The same order avoids a deadlock.
    let script = Vec::from_iter(steps.into_iter().map(Step::strict_sql)).join(";");
    let script = format!("SELECT FROM flashsale.cursors FOR UPDATE; {script}; {}", record_sql(version));
    Ok(transaction.attempt(&script).await?.map_err(|refusal| explain(&refusal)))
}

/// Returns whether the shop has put something else in the place of `view`. PostgreSQL rewords a definition, so the
/// only way to compare one is to apply it and roll back.
async fn is_redefined(transaction: &Transaction<'_>, view: &Step) -> Result<bool, Error> {
    let select = Statement::new(format!("SELECT pg_get_viewdef('flashsale.{}'::regclass)", view.name));
    let found: Option<String> = transaction.execute(&select).await?[0].get(0);
    transaction.execute_script("SAVEPOINT comparison").await?;
    let result = transaction.attempt(&view.sql).await?;
    let expected: Option<String> = transaction.execute(&select).await?[0].get(0);
    transaction.execute_script("ROLLBACK TO comparison").await?;

    Ok(match result {
        Ok(()) => found != expected,
        // The migration fails for this reason too, and then names the right remedy.
        Err(refusal) => *refusal.code() != SqlState::INSUFFICIENT_PRIVILEGE,
    })
}

fn applied_steps(version: usize) -> impl Iterator<Item = &'static Step> {
    STEPS.iter().filter(move |step| step.version <= version && !step.name.is_empty())
}

fn record_sql(version: usize) -> String {
    format!("INSERT INTO flashsale.migrations VALUES ({version}) ON CONFLICT DO NOTHING")
}

fn name_in_use(name: &str) -> String {
    format!("flashsale.{name} must be free for the sink; {RENAME}")
}

fn explain(refusal: &DbError) -> String {
    let message = refusal.message();
    if *refusal.code() == SqlState::INSUFFICIENT_PRIVILEGE {
        return format!(
            "{message}; make the sink's role the owner of the schema flashsale and of the sink's tables and views"
        );
    }
    format!("{message}; if you added an object of that name to the schema flashsale, {RENAME}")
}

/// The shape and position of everything in the schema, by name.
struct Objects(BTreeMap<String, (String, i32)>);

impl Objects {
    async fn read(transaction: &Transaction<'_>) -> Result<Objects, Error> {
        let rows = transaction.execute(&Statement::new(SELECT_OBJECTS)).await?;
        Ok(Objects(rows.iter().map(|row| (row.get(0), (row.get(1), row.get(2)))).collect()))
    }

    fn shape(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|(shape, _)| &**shape)
    }

    fn has(&self, step: &Step) -> bool {
        self.0.contains_key(&step.name)
    }

    /// Returns whether the object with the name of an applied `step` is not the one that the step creates.
    fn is_shops(&self, step: &Step) -> bool {
        // `packing_list` would lose new orders if this column were no longer written.
        if step.version > LAST_UNCHECKED_VERSION || step.name == "orders.sale_cancelled" {
            return false;
        }
        let Some((shape, position)) = self.0.get(&step.name) else { return false };

        // The third migration appends these two between the other two, so one that precedes both was there before.
        let position_of = |name: &str| self.0.get(name).map_or(0, |(_, position)| *position);
        let was_there_before = matches!(&*step.name, "orders.tax_rate" | "orders.code_set")
            && [*position, position_of("orders.included_tax_amount"), position_of("orders.sale_cancelled")]
                .is_sorted();
        *shape != step.shape || was_there_before
    }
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
