//! Alternative implementations to compare with. The benchmark executable runs each one as a child process.

mod bare;
mod front;
mod postgres;
mod redis;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};

use harness::Server;

/// An alternative implementation of the reservation endpoint.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Rival {
    /// Refuses every attempt without doing any work.
    Bare,
    /// Grants holds with a Redis script.
    Redis,
    /// Grants holds with a PostgreSQL function.
    Postgres,
}

// Hidden options that make this process serve a baseline. Not a doc comment, because clap would use it as the
// benchmark's `--help` text.
#[derive(Args)]
pub(crate) struct Disguise {
    #[arg(long, value_name = "RIVAL", hide = true, requires = "answer_bytes")]
    serve: Option<Rival>,
    /// Response length, including headers.
    #[arg(long, value_name = "BYTES", hide = true)]
    answer_bytes: Option<usize>,
    /// Directory of the baseline's database, if it has one.
    #[arg(long, value_name = "PATH", hide = true)]
    store: Option<PathBuf>,
}

impl Rival {
    /// Starts the server. Returns `None` if its database is not available on this machine.
    pub(crate) fn start(self, answer_bytes: usize) -> Option<Server> {
        let store = match self {
            Rival::Bare => None,
            Rival::Redis => Some(redis::start()?),
            Rival::Postgres => Some(postgres::start()?),
        };
        let home = store.as_ref().map(|store| store.home.path().to_owned());
        let (name, bytes) = (self.to_possible_value().unwrap(), answer_bytes.to_string());
        let mut arguments = ["--serve", name.get_name(), "--answer-bytes", &bytes].map(OsStr::new).to_vec();
        arguments.extend(home.iter().flat_map(|home| [OsStr::new("--store"), home.as_os_str()]));
        Some(Server::own(&arguments, store))
    }
}

impl Disguise {
    /// Serves until the process is killed if `--serve` was given. Otherwise returns `false`.
    pub(crate) fn wear(&self) -> bool {
        let (Some(rival), Some(bytes)) = (self.serve, self.answer_bytes) else { return false };
        let store = self.store.as_deref().unwrap_or(Path::new(""));
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let app = match rival {
                Rival::Bare => bare::app(bytes),
                Rival::Redis => redis::app(store, bytes).await,
                Rival::Postgres => postgres::app(store, bytes).await,
            };
            front::serve(app).await;
        });
        true
    }
}
