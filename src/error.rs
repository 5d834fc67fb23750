//! The top-level error type and its exit codes.

use std::process::ExitCode;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    #[error(transparent)]
    Signals(#[from] platform::signals::Error),
    #[error(transparent)]
    UnknownPlatform(#[from] platform::UnknownPlatform),
    #[error("cannot start a runtime: {0}")]
    Runtime(std::io::Error),
    #[error(transparent)]
    Config(#[from] config::Error),
    #[error(transparent)]
    ConfigCheck(#[from] cli::config_check::Error),
    #[error(transparent)]
    Init(#[from] cli::init::Error),
    #[error(transparent)]
    Serve(#[from] serve::Error),
    /// The node was removed or replaced.
    #[error("{cause}")]
    Retired { cause: serve::Error, exit_code: u8 },
    #[error(transparent)]
    Client(#[from] cli::admin_client::Error),
    #[error(transparent)]
    Backup(#[from] cli::backup::Error),
    #[error(transparent)]
    Certs(#[from] cli::certs::Error),
    #[error(transparent)]
    UpCommand(#[from] cli::up::Error),
    #[error(transparent)]
    Chaos(#[from] cli::chaos::Error),
    #[error(transparent)]
    PaymentSimulator(#[from] cli::payment_simulator::Error),
    #[error(transparent)]
    Demo(#[from] load::demo::Error),
    #[error(transparent)]
    Rehearse(#[from] load::rehearse::Error),
    #[error(transparent)]
    DrawVerification(#[from] cli::draw_verify::Error),
    #[error(transparent)]
    ManAndCompletions(#[from] crate::man_and_completions::Error),
}

/// Exit code for a runtime failure.
pub(crate) const EXIT_FAILURE: u8 = 1;
/// Exit code for invalid usage or configuration.
pub(crate) const EXIT_USAGE: u8 = 2;

impl CliError {
    /// Returns 2 for invalid usage or configuration, and 1 for any other failure whose code the user has not chosen.
    pub(crate) fn exit_code(&self) -> ExitCode {
        let is_usage_error = match self {
            CliError::Retired { exit_code, .. } => return ExitCode::from(*exit_code),
            CliError::Signals(_) | CliError::Runtime(_) | CliError::ManAndCompletions(_) => false,
            CliError::UnknownPlatform(_) | CliError::Config(_) => true,
            CliError::Serve(error) => {
                matches!(error, serve::Error::Config(_) | serve::Error::LostCluster { .. })
            }
            CliError::ConfigCheck(error) => matches!(error, cli::config_check::Error::Config(_)),
            CliError::Init(cli::init::Error::Certificates(error)) => error.is_usage_error(),
            CliError::Init(error) => matches!(error, cli::init::Error::Usage(_)),
            CliError::Client(error) => error.is_usage_error(),
            CliError::Backup(error) => error.is_usage_error(),
            CliError::Certs(error) => error.is_usage_error(),
            CliError::UpCommand(error) => error.is_usage_error(),
            CliError::Chaos(error) => error.is_usage_error(),
            CliError::PaymentSimulator(error) => error.is_usage_error(),
            CliError::Demo(error) => error.is_usage_error(),
            CliError::Rehearse(error) => error.is_usage_error(),
            CliError::DrawVerification(error) => error.is_usage_error(),
        };
        ExitCode::from(if is_usage_error { EXIT_USAGE } else { EXIT_FAILURE })
    }
}
