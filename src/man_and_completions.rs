//! Man pages and shell completions, generated from the command-line definition.

use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;

use clap::CommandFactory;
use clap_complete::Shell;

use crate::command::CommandLine;

/// Prints a shell's completion script.
///
/// For bash, add `source <(flashsale completions bash)` to ~/.bashrc. For zsh, add
/// `source <(flashsale completions zsh)` to ~/.zshrc, after compinit. For fish, add
/// `flashsale completions fish | source` to config.fish.
#[derive(Debug, clap::Args)]
pub(crate) struct CompletionsArgs {
    /// The shell that will load the script.
    shell: Shell,
}

/// Writes a man page for each command.
#[derive(Debug, clap::Args)]
pub(crate) struct ManArgs {
    /// The directory for the pages, such as ~/.local/share/man/man1. It is created if necessary.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("cannot write the completion script: {0}")]
    Completions(io::Error),
    #[error("cannot write man pages to {}: {source}; choose a writable directory", directory.display())]
    Man { directory: PathBuf, source: io::Error },
}

pub(crate) fn print_completions(args: &CompletionsArgs) -> Result<(), Error> {
    // Buffered, because the generator panics if a write fails.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut CommandLine::command(), "flashsale", &mut script);
    match io::stdout().lock().write_all(&script) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(Error::Completions(error)),
        _ => Ok(()),
    }
}

pub(crate) fn write_man_pages(ManArgs { directory }: &ManArgs) -> Result<(), Error> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(CommandLine::command(), directory))
        .map_err(|source| Error::Man { directory: directory.clone(), source })
}
