//! Alternative implementations to compare with. The benchmark executable runs each one as a child process.

mod bare;
mod frontend;
mod postgres;
mod redis;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use harness::Server;

/// An alternative implementation of the reservation endpoint.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Baseline {
    /// Refuses every request without doing any work.
    Bare,
    /// Grants holds with a Redis script.
    Redis,
    /// Grants holds with a PostgreSQL function.
    Postgres,
}

// Hidden options that make this process serve a baseline. Not a doc comment, because clap would use it as the
// benchmark's `--help` text.
#[derive(Args)]
pub(crate) struct ServeOptions {
    #[arg(long, value_name = "BASELINE", hide = true, requires = "response_bytes")]
    serve: Option<Baseline>,
    /// Response length, including headers.
    #[arg(long = "answer-bytes", value_name = "BYTES", hide = true)]
    response_bytes: Option<usize>,
    /// Directory of the baseline's database, if it has one.
    #[arg(long = "store", value_name = "PATH", hide = true)]
    database_dir: Option<PathBuf>,
}

impl Baseline {
    /// Starts the server. Returns `None` if its database is not available on this machine.
    pub(crate) fn start(self, response_bytes: usize) -> Option<Server> {
        let database = match self {
            Baseline::Bare => None,
            Baseline::Redis => Some(redis::start()?),
            Baseline::Postgres => Some(postgres::start()?),
        };
        let database_dir = database.as_ref().map(|database| database.dir.path().to_owned());
        let (name, bytes) = (self.to_possible_value().unwrap(), response_bytes.to_string());
        let mut arguments = ["--serve", name.get_name(), "--answer-bytes", &bytes].map(OsStr::new).to_vec();
        arguments.extend(database_dir.iter().flat_map(|dir| [OsStr::new("--store"), dir.as_os_str()]));
        Some(Server::spawn_self(&arguments, database))
    }
}

impl ServeOptions {
    /// Serves until the process is killed if `--serve` was given. Otherwise returns `false`.
    pub(crate) fn serve_if_requested(&self) -> bool {
        let (Some(baseline), Some(bytes)) = (self.serve, self.response_bytes) else { return false };
        let database_dir = self.database_dir.as_deref().unwrap_or(Path::new(""));
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let app = match baseline {
                Baseline::Bare => bare::app(bytes),
                Baseline::Redis => redis::app(database_dir, bytes).await,
                Baseline::Postgres => postgres::app(database_dir, bytes).await,
            };
            frontend::serve(app).await;
        });
        true
    }
}
