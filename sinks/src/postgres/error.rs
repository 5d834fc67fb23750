//! Turns the PostgreSQL driver's errors into messages that tell the operator what to do.

use std::error::Error as _;

use tokio_postgres::error::SqlState;

/// A failure that left the database consistent, so the call can be retried. Messages contain neither the
/// password nor the content of rows.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Unreachable(String),
    #[error(
        "a table is missing in PostgreSQL ({0}); restore it if you have a copy, and in either case refill it with \
         `flashsale sink replay NAME --from oldest`"
    )]
    MissingTable(String),
    #[error(
        "another PostgreSQL session has locked a table in the schema flashsale; if this persists, find it in \
         pg_stat_activity and end its transaction"
    )]
    Locked,
    /// The cursor stored in PostgreSQL (the last event written) is not where the caller expected it. Call
    /// [`super::Sink::resume`] to continue.
    #[error("the cursor in PostgreSQL has moved")]
    CursorMoved,
}

impl Error {
    pub(super) fn from_driver(error: &tokio_postgres::Error, address: &str) -> Error {
        let Some(db_error) = error.as_db_error() else { return Error::from_connection(error, address) };
        // The error's detail is left out, because it can quote a buyer's data.
        let code = db_error.code();
        let message = db_error.message();
        let remedy = match *code {
            SqlState::UNDEFINED_TABLE => return Error::MissingTable(message.to_owned()),
            SqlState::LOCK_NOT_AVAILABLE => return Error::Locked,
            SqlState::INVALID_PASSWORD => {
                "correct the role's password, or the sink's url and then restart the nodes"
            }
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION => {
                "check the user and sslmode in the sink's url, and the server's pg_hba.conf"
            }
            SqlState::INVALID_CATALOG_NAME => "create the database, or correct its name in the sink's url",
            SqlState::INSUFFICIENT_PRIVILEGE => {
                "make the sink's role the owner of the schema flashsale and its tables, for example with \
                 `CREATE SCHEMA flashsale AUTHORIZATION role`"
            }
            SqlState::DISK_FULL => "free or add disk space on the database server",
            SqlState::TOO_MANY_CONNECTIONS => "raise the connection limit, or close other connections",
            SqlState::READ_ONLY_SQL_TRANSACTION => {
                "point the sink's url at the primary server, and check whether its disk is full"
            }
            _ if matches!(code.code().get(..2), Some("22" | "23" | "42" | "P0")) => {
                "undo any change to the columns, constraints or triggers of the schema flashsale"
            }
            _ => "if this persists, check the database server's log",
        };
        Error::Refused(format!("PostgreSQL at {address}: {message} (SQLSTATE {}); {remedy}", code.code()))
    }

    fn from_connection(error: &tokio_postgres::Error, address: &str) -> Error {
        let cause = error.source().map_or_else(|| error.to_string(), |source| format!("{error}: {source}"));
        // Match on the message text, because the driver does not expose the kind of an error.
        let remedy = if cause.contains("TLS") {
            "check sslmode and sslrootcert in the sink's url, and the server's certificate"
        } else if cause.starts_with("authentication") || cause.starts_with("invalid configuration") {
            "check the user, password and channel_binding in the sink's url"
        } else {
            return Error::unreachable(address, &cause);
        };
        Error::Refused(format!("cannot connect to PostgreSQL at {address} ({cause}); {remedy}"))
    }

    pub(super) fn unreachable(address: &str, cause: &str) -> Error {
        Error::Unreachable(format!(
            "cannot reach PostgreSQL at {address} ({cause}); check that the server is running and that the \
             host and port in the sink's url are correct"
        ))
    }
}
