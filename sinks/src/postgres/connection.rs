//! Pooled PostgreSQL connections for the sink, and transactions with a deadline.
//!
//! A pooler such as PgBouncer may run each transaction on a different connection. To support that, this
//! module uses no named prepared statements, and its settings last for one transaction only.

use std::time::Duration;

use deadpool_postgres::{Manager, Object, Pool, PoolError};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_postgres::Row;
use tokio_postgres::error::DbError;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{ConnectionOptions, Error, tls};

const CONNECTIONS_MAX: usize = 4;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which the client gives up on a transaction. The `30s` values in [`BEGIN_TRANSACTION_SQL`]
/// and [`END_ABANDONED_TRANSACTIONS_SQL`] must equal it.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Begins a transaction and sets its timeouts. Each shard's Raft leader writes that shard's events to the
/// database, and may freeze while it holds locks. The idle timeout is shorter than the lock timeout, so
/// PostgreSQL ends a frozen leader's transaction before the next leader gives up waiting for the locks.
const BEGIN_TRANSACTION_SQL: &str = "BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL application_name = 'flashsale sink';
    SET LOCAL idle_in_transaction_session_timeout = '5s';
    SET LOCAL lock_timeout = '8s';
    SET LOCAL statement_timeout = '30s'";
/// Ends the sink's sessions whose transaction has outlasted [`TRANSACTION_TIMEOUT`]. This is needed because
/// no server timeout applies to a client that froze while it was sending a statement.
const END_ABANDONED_TRANSACTIONS_SQL: &str = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE application_name = 'flashsale sink' AND usename = current_user AND datname = current_database()
        AND xact_start < now() - interval '30s'";

/// An SQL statement that owns its parameters, so that another thread can build it.
pub(super) struct Statement {
    sql: String,
    parameters: Vec<(Box<dyn ToSql + Send + Sync>, Type)>,
}

impl Statement {
    pub(super) fn new(sql: impl Into<String>) -> Statement {
        Statement { sql: sql.into(), parameters: Vec::new() }
    }

    /// Adds the next parameter.
    pub(super) fn bind(mut self, value: impl ToSql + Send + Sync + 'static, sql_type: Type) -> Statement {
        self.parameters.push((Box::new(value), sql_type));
        self
    }

    pub(super) fn bind_text(self, text: &str) -> Statement {
        self.bind(text.to_owned(), Type::TEXT)
    }

    pub(super) fn bind_number(self, number: impl Into<u64>) -> Statement {
        self.bind(to_bigint(number.into()), Type::INT8)
    }
}

/// Converts `number` to a PostgreSQL `bigint`. It saturates, but `engine::limits` keeps all amounts and
/// counts in range.
pub(super) fn to_bigint(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(super) struct Database {
    pool: Pool,
    address: String,
}

impl Database {
    pub(super) fn new(options: &ConnectionOptions) -> Result<Database, Error> {
        let mut config = (*options.driver_config).clone();
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(CONNECT_TIMEOUT);
        }
        if config.get_application_name().is_none() {
            config.application_name("flashsale");
        }
        let tls = MakeRustlsConnect::new(tls::client_config(options).map_err(Error::Refused)?);
        let pool = Pool::builder(Manager::new(config, tls)).max_size(CONNECTIONS_MAX).build();
        Ok(Database { pool: pool.expect("a pool without timeouts is valid"), address: options.address() })
    }

    pub(super) async fn begin(&self) -> Result<Transaction<'_>, Error> {
        let client = match timeout(TRANSACTION_TIMEOUT, self.pool.get()).await {
            Ok(Ok(client)) => client,
            Ok(Err(PoolError::Backend(error))) => return Err(Error::from_driver(&error, &self.address)),
            Ok(Err(error)) => return Err(Error::unreachable(&self.address, &error.to_string())),
            Err(_) => return Err(Error::unreachable(&self.address, "no connection in time")),
        };
        let deadline = Instant::now() + TRANSACTION_TIMEOUT;
        let transaction = Transaction { database: self, client: Some(client), deadline };
        transaction.execute_script(BEGIN_TRANSACTION_SQL).await?;
        Ok(transaction)
    }
}

/// An open transaction. Dropping it without a commit closes the connection, because the connection's state is
/// unknown. PostgreSQL then rolls the transaction back.
pub(super) struct Transaction<'a> {
    database: &'a Database,
    /// `None` only after the commit.
    client: Option<Object>,
    deadline: Instant,
}

impl Transaction<'_> {
    pub(super) async fn execute(&self, statement: &Statement) -> Result<Vec<Row>, Error> {
        let parameters = statement.parameters.iter();
        let parameters: Vec<_> =
            parameters.map(|(value, sql_type)| (&**value as &(dyn ToSql + Sync), sql_type.clone())).collect();
        let result = self.with_deadline(self.client().query_typed(&statement.sql, &parameters)).await;
        if matches!(result, Err(Error::Locked)) {
            // End the abandoned transactions that may hold the lock. If that fails, the caller's retry hits
            // the lock again and repeats this cleanup.
            let _ = self.execute_script(&format!("ROLLBACK; {END_ABANDONED_TRANSACTIONS_SQL}")).await;
        }
        result
    }

    pub(super) async fn execute_all(&self, statements: &[Statement]) -> Result<(), Error> {
        for statement in statements {
            self.execute(statement).await?;
        }
        Ok(())
    }

    pub(super) async fn execute_script(&self, sql: &str) -> Result<(), Error> {
        self.with_deadline(self.client().batch_execute(sql)).await
    }

    /// Runs `sql`. If the schema's objects, privileges or triggers do not allow it, undoes it and returns the refusal,
    /// and the transaction can continue. Other failures may pass, so they are errors for the caller to retry.
    pub(super) async fn attempt(&self, sql: &str) -> Result<Result<(), DbError>, Error> {
        let script = format!("SAVEPOINT attempt; {sql}; RELEASE attempt");
        self.with_deadline(async {
            let Err(error) = self.client().batch_execute(&script).await else { return Ok(Ok(())) };
            match error.as_db_error() {
                Some(refusal)
                    if matches!(refusal.code().code().get(..2), Some("0A" | "2B" | "42" | "P0")) =>
                {
                    self.client().batch_execute("ROLLBACK TO attempt; RELEASE attempt").await?;
                    Ok(Err(refusal.clone()))
                }
                _ => Err(error),
            }
        })
        .await
    }

    pub(super) async fn commit(mut self) -> Result<(), Error> {
        self.execute_script("COMMIT").await?;
        self.client = None;
        Ok(())
    }

    fn client(&self) -> &Object {
        self.client.as_ref().expect("a commit consumes the transaction")
    }

    async fn with_deadline<T>(
        &self,
        call: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, Error> {
        let address = &self.database.address;
        let result = timeout_at(self.deadline, call).await;
        let result = result.map_err(|_| Error::unreachable(address, "no response in time"))?;
        result.map_err(|error| Error::from_driver(&error, address))
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        drop(self.client.take().map(Object::take));
    }
}
