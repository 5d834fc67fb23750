//! Command-line parsing and dispatch.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, Subcommand};
use cli::admin_client;
use cli::backup;
use cli::certs;
use cli::chaos;
use cli::config_check;
use cli::draw_verify;
use cli::init;
use cli::output;
use cli::payment_simulator;
use cli::up;
use config::Config;
use load::demo;
use load::rehearse;
use platform::signals;
use serve::logging;

use crate::error::{CliError, EXIT_FAILURE, EXIT_USAGE};
use crate::{grouped_help, man_and_completions};

/// `deploy/package` looks for "test build" in the version.
const VERSION: &str = if serve::HAS_FAULT_INJECTION {
    concat!(env!("CARGO_PKG_VERSION"), " (test build with fault injection; not for a real sale)")
} else {
    env!("CARGO_PKG_VERSION")
};

const BUILD_WARNING: Option<&str> = if serve::HAS_FAULT_INJECTION {
    Some(
        "this is a test build with fault injection; for a real sale, install a package or run \
         `cargo install --locked --path .`",
    )
} else {
    None
};

/// Sells limited stock under heavy load, without overselling or duplicate orders, even when nodes fail.
///
/// Run `flashsale demo` for a demonstration, `flashsale up` for a local cluster, or `flashsale init` to set up a
/// shop on one server or a cluster. Failover needs at least three machines.
#[derive(Debug, Parser)]
#[command(name = "flashsale", version = VERSION, max_term_width = 100, disable_help_subcommand = true)]
pub(crate) struct CommandLine {
    #[command(subcommand)]
    command: Command,
    /// Log format. Logs go to stderr and are filtered by RUST_LOG, such as `info` or `node=debug`.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT", help_heading = "Logs")]
    log_format: logging::LogFormat,
}

// Variants that wrap an `Args` type have no doc comment, because it would replace that type's help text.
#[derive(Debug, Subcommand)]
enum Command {
    Demo(demo::Args),
    Up(up::Args),
    Chaos(chaos::Args),
    Init(Box<init::Args>),
    Serve(ServeArgs),
    /// Inspects a configuration file.
    #[command(subcommand)]
    Config(ConfigCommand),
    Certs(certs::Args),
    Restore(backup::Args),
    Simulator(payment_simulator::Args),
    Rehearse(rehearse::Args),
    #[command(flatten)]
    Client(Box<admin_client::Command>),
    /// Shows a draw, verifies the proof of its result, or submits the randomness beacon's signature that
    /// decides it.
    #[command(subcommand)]
    Draw(DrawCommand),
    Completions(man_and_completions::CompletionsArgs),
    Man(man_and_completions::ManArgs),
}

#[derive(Debug, Subcommand)]
enum DrawCommand {
    #[command(flatten)]
    Client(admin_client::DrawCommand),
    Verify(draw_verify::VerifyArgs),
}

/// Runs one node of a cluster in the foreground until SIGTERM or Ctrl-C.
///
/// All nodes use the same configuration; --node selects the one to run. On shutdown, the node transfers
/// leadership of its shards, finishes in-flight requests and exits with status 0.
#[derive(Debug, clap::Args)]
struct ServeArgs {
    /// The cluster's configuration file (see `cluster.toml`). FLASHSALE__SECTION__KEY overrides a setting.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The id of the [[node]] to run.
    #[arg(long, value_name = "ID")]
    node: u64,
    /// The exit code if the node was removed or replaced. Choose one after which the node's supervisor does not
    /// restart it.
    #[arg(long, value_name = "CODE", env = "FLASHSALE_RETIRED_EXIT_CODE", default_value_t = EXIT_FAILURE)]
    #[arg(value_parser = parse_retired_exit_code)]
    retired_exit_code: u8,
    /// Stop when stdin is closed, so that the node does not outlive its parent process.
    #[arg(long = "leashed", hide = true)]
    stop_with_parent: bool,
}

/// An environment file unsets a variable by leaving it empty. clap's error would name only the flag.
fn parse_retired_exit_code(text: &str) -> Result<u8, &'static str> {
    if text.is_empty() {
        return Ok(EXIT_FAILURE);
    }

    text.parse().map_err(|_| "set this flag or FLASHSALE_RETIRED_EXIT_CODE to a number from 0 to 255")
}

#[derive(Debug, Subcommand)]
enum ConfigCommand {
    Check(config_check::Args),
}

/// Parses the command line. On `--help`, `--version` or a usage error, prints the text and returns the exit
/// code as `Err`.
pub(crate) fn parse() -> Result<CommandLine, ExitCode> {
    CommandLine::try_parse().map_err(|error| {
        // Only a run that may print the help pays for laying it out.
        let error = grouped_help::apply(CommandLine::command()).try_get_matches().err().unwrap_or(error);
        if !error.use_stderr() {
            output::print_line(error.render().to_string().trim_end());
            return ExitCode::SUCCESS;
        }
        match error.kind() {
            ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                output::print_note(error.render().to_string().trim_end())
            }
            _ => output::print_error(&one_line_message(&error)),
        }
        ExitCode::from(EXIT_USAGE)
    })
}

/// Joins the cause and tips of a clap error into one line, dropping the usage section.
fn one_line_message(error: &clap::Error) -> String {
    let rendered = error.render().to_string();
    let is_usage = |paragraph: &&str| {
        ["Usage:", "For more information"].iter().any(|prefix| paragraph.trim_start().starts_with(prefix))
    };
    let message = rendered.split("\n\n").take_while(|paragraph| !is_usage(paragraph));
    let message = message.map(|paragraph| paragraph.split_whitespace().collect::<Vec<_>>().join(" "));
    let message = message.collect::<Vec<_>>().join("; ");
    let message = message.strip_prefix("error: ").unwrap_or(&message);
    format!("{}; see --help", message.trim_end_matches('.'))
}

impl CommandLine {
    pub(crate) fn run(self) -> Result<(), CliError> {
        logging::init(self.log_format);
        platform::check_selection()?;
        // Nodes, the demo and load tests all need more open files than the default limit, which is 256 on
        // macOS.
        if let Err(error) = platform::current().raise_open_file_limit() {
            tracing::warn!(%error, "cannot raise the open file limit");
        }
        signals::ignore_sigxfsz()?;

        match self.command {
            Command::Demo(args) => block_on(demo::run(&args)),
            Command::Up(args) => block_on(up::run(&args, BUILD_WARNING)),
            Command::Chaos(args) => block_on(chaos::run(args)),
            Command::Serve(args) => run_node(&args),
            Command::Config(ConfigCommand::Check(args)) => block_on(config_check::run(&args)),
            Command::Init(args) => Ok(init::run(*args)?),
            Command::Certs(args) => Ok(certs::run(&args)?),
            Command::Restore(args) => Ok(backup::run(&args)?),
            Command::Simulator(args) => Ok(payment_simulator::run(&args)?),
            Command::Rehearse(args) => block_on(rehearse::run(&args)),
            Command::Client(command) => Ok(admin_client::run(*command)?),
            Command::Draw(DrawCommand::Client(command)) => Ok(admin_client::run_draw(command)?),
            Command::Draw(DrawCommand::Verify(args)) => Ok(draw_verify::run(&args)?),
            Command::Completions(args) => Ok(man_and_completions::print_completions(&args)?),
            Command::Man(args) => Ok(man_and_completions::write_man_pages(&args)?),
        }
    }
}

/// Runs a command on a single-threaded runtime.
fn block_on(command: impl Future<Output = Result<(), impl Into<CliError>>>) -> Result<(), CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(CliError::Runtime)?.block_on(command).map_err(Into::into)
}

fn run_node(args: &ServeArgs) -> Result<(), CliError> {
    signals::ignore_sighup()?;
    let config = Config::load(&args.config)?;
    config.node(args.node)?;
    if let Some(warning) = BUILD_WARNING {
        tracing::warn!("{warning}");
    }
    for warning in config.warnings(args.node) {
        tracing::warn!("{warning}");
    }
    if args.stop_with_parent {
        signals::terminate_with_parent();
    }

    serve::run(config, args.node).map_err(|cause| match cause {
        serve::Error::RejectedByPeer { is_retired: true, .. } => {
            CliError::Retired { cause, exit_code: args.retired_exit_code }
        }
        _ => cause.into(),
    })
}
