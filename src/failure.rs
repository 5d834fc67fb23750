//! The top-level error type and its exit codes.

use std::process::ExitCode;

/// An error from any command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("cannot install signal handlers: {0}")]
    Signals(std::io::Error),
    #[error(transparent)]
    Config(#[from] crate::config::Error),
    #[error(transparent)]
    Serve(#[from] crate::serve::Error),
    #[error(transparent)]
    Client(#[from] crate::client::Error),
    #[error(transparent)]
    Backup(#[from] crate::backup::Error),
    #[error(transparent)]
    Certs(#[from] crate::certs::Error),
    #[error(transparent)]
    Up(#[from] crate::up::Error),
    #[error(transparent)]
    Simulate(#[from] crate::simulate::Error),
    #[error(transparent)]
    Demo(#[from] crate::demo::Error),
    #[error(transparent)]
    Rehearse(#[from] crate::rehearse::Error),
}

/// Exit code for a runtime failure.
pub(crate) const FAILED: u8 = 1;
/// Exit code for invalid usage or configuration.
pub(crate) const MISUSED: u8 = 2;

impl Failure {
    /// Returns 2 for invalid usage or configuration, and 1 for any other failure.
    pub(crate) fn exit_code(&self) -> ExitCode {
        let misused = match self {
            Failure::Signals(_) => false,
            Failure::Config(_) => true,
            Failure::Serve(error) => matches!(error, crate::serve::Error::Config(_)),
            Failure::Client(error) => error.is_misuse(),
            Failure::Backup(error) => error.is_misuse(),
            Failure::Certs(error) => error.is_misuse(),
            Failure::Up(error) => error.is_misuse(),
            Failure::Simulate(error) => error.is_misuse(),
            Failure::Demo(error) => error.is_misuse(),
            Failure::Rehearse(error) => error.is_misuse(),
        };
        ExitCode::from(if misused { MISUSED } else { FAILED })
    }
}
