//! `flashsale chaos`: asks a running `flashsale up` to break one of its nodes, or to undo that.

use std::io;
use std::path::PathBuf;

use clap::{ArgGroup, Subcommand};

use crate::output;
use crate::up::control::{self, Refusal, Request, Target};
use crate::up::{DEFAULT_DIRECTORY, Fault};

/// Kills, stops, pauses, isolates or wipes a node of `flashsale up`, and undoes that.
///
/// A fault lasts until `flashsale chaos undo`. `up` prints each fault, each change of leader and the time to
/// recover. To see what buyers notice, run `flashsale rehearse` meanwhile.
///
/// The command reaches only the nodes that `up` started, through a socket in the directory of `up`. It cannot
/// affect a node of `flashsale serve`.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    action: Action,
    /// The directory of the running `up`.
    #[arg(long, global = true, value_name = "DIR", default_value = DEFAULT_DIRECTORY)]
    data: PathBuf,
    /// Print the result as JSON.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Ends a node with SIGKILL, like a crash.
    Kill(TargetArgs),
    /// Ends a node with SIGTERM, so that it hands over its shards first.
    Stop(TargetArgs),
    /// Freezes a node with SIGSTOP, like a hung machine.
    Pause(TargetArgs),
    /// Drops all traffic between a node and its peers. Clients still reach it.
    ///
    /// The first isolation restarts each node in turn, to put a relay between them. The relay stays until `up`
    /// ends.
    Isolate(TargetArgs),
    /// Kills a node and deletes its data, like a lost disk. It rejoins after `undo`.
    ///
    /// This is refused unless the other nodes are healthy and have a copy of the data.
    Wipe(TargetArgs),
    /// Undoes the faults, and starts the nodes that have exited.
    ///
    /// If no fault remains, it waits until every node is healthy. It exits with status 1 if that takes more than
    /// two minutes.
    Undo {
        /// Only this node [default: all].
        node: Option<u64>,
    },
}

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("target").required(true))]
struct TargetArgs {
    /// The node's id.
    #[arg(group = "target")]
    node: Option<u64>,
    /// Choose the node that leads this product or group.
    #[arg(long, value_name = "ID", group = "target")]
    leader_of: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "no `flashsale up` is running in {path} ({source}); start one, or pass its directory with --data",
        path = .path.display()
    )]
    NotRunning { path: PathBuf, source: io::Error },
    #[error("`flashsale up` ended before it answered, or runs another version ({source}); check its output")]
    NoResponse { source: io::Error },
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl Error {
    pub fn is_usage_error(&self) -> bool {
        matches!(self, Error::Refused(Refusal { is_usage_error: true, .. }))
    }
}

pub async fn run(args: Args) -> Result<(), Error> {
    let request = match args.action {
        Action::Kill(target) => target.request(Fault::Kill),
        Action::Stop(target) => target.request(Fault::Stop),
        Action::Pause(target) => target.request(Fault::Pause),
        Action::Isolate(target) => target.request(Fault::Isolate),
        Action::Wipe(target) => target.request(Fault::Wipe),
        Action::Undo { node } => Request::Undo { node },
    };

    let stream =
        control::connect(&args.data).map_err(|source| Error::NotRunning { path: args.data, source })?;
    let outcome = control::call(stream, &request).await.map_err(|source| Error::NoResponse { source })??;

    match args.json {
        true => output::print_json(&outcome),
        false => output::print_line(outcome.messages.join("\n")),
    }
    Ok(())
}

impl TargetArgs {
    fn request(self, fault: Fault) -> Request {
        let target = self.node.map(Target::Node).or(self.leader_of.map(Target::LeaderOf));
        Request::Inject { fault, target: target.expect("the group of arguments is required") }
    }
}
