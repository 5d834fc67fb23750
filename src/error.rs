//! The top-level error type and its exit codes.

use std::process::ExitCode;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    #[error(transparent)]
    Signals(#[from] crate::signals::Error),
    #[error(transparent)]
    UnknownPlatform(#[from] platform::UnknownPlatform),
    #[error("cannot start a runtime: {0}")]
    Runtime(std::io::Error),
    #[error(transparent)]
    Config(#[from] crate::config::Error),
    #[error(transparent)]
    Serve(#[from] crate::serve::Error),
    #[error(transparent)]
    Client(#[from] crate::admin_client::Error),
    #[error(transparent)]
    Backup(#[from] crate::backup::Error),
    #[error(transparent)]
    Certs(#[from] crate::certs::Error),
    #[error(transparent)]
    UpCommand(#[from] crate::up::Error),
    #[error(transparent)]
    PaymentSimulator(#[from] crate::payment_simulator::Error),
    #[error(transparent)]
    Demo(#[from] crate::demo::Error),
    #[error(transparent)]
    Rehearse(#[from] crate::rehearse::Error),
    #[error(transparent)]
    DrawVerification(#[from] crate::draw_verify::Error),
    #[error(transparent)]
    ManAndCompletions(#[from] crate::man_and_completions::Error),
}

/// Exit code for a runtime failure.
const EXIT_FAILURE: u8 = 1;
/// Exit code for invalid usage or configuration.
pub(crate) const EXIT_USAGE: u8 = 2;

impl CliError {
    /// Returns 2 for invalid usage or configuration, and 1 for any other failure.
    pub(crate) fn exit_code(&self) -> ExitCode {
        let is_usage_error = match self {
            CliError::Signals(_) | CliError::Runtime(_) | CliError::ManAndCompletions(_) => false,
            CliError::UnknownPlatform(_) | CliError::Config(_) => true,
            CliError::Serve(error) => matches!(error, crate::serve::Error::Config(_)),
            CliError::Client(error) => error.is_usage_error(),
            CliError::Backup(error) => error.is_usage_error(),
            CliError::Certs(error) => error.is_usage_error(),
            CliError::UpCommand(error) => error.is_usage_error(),
            CliError::PaymentSimulator(error) => error.is_usage_error(),
            CliError::Demo(error) => error.is_usage_error(),
            CliError::Rehearse(error) => error.is_usage_error(),
            CliError::DrawVerification(error) => error.is_usage_error(),
        };
        ExitCode::from(if is_usage_error { EXIT_USAGE } else { EXIT_FAILURE })
    }
}
