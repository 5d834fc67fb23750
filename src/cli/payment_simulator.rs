//! `flashsale simulator`: runs the payment provider simulator standalone.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use config::tls_files::pem;
use platform::signals::{self, ShutdownSignals};
use serde_json::json;
use simulator::{Account, ClockMode, FaultScript, Options, ScriptError, Simulator};
use tempfile::NamedTempFile;

use crate::output;

/// Runs a payment provider simulator until Ctrl-C.
///
/// The simulator implements the provider's payment API: point `payment.base_url`, or the base URL of an
/// official client, at it. Its state is stored in DIR and survives restarts. See docs/integrate/simulator.md for the
/// supported features and fault scripts.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The port to listen on, on 127.0.0.1.
    #[arg(long, value_name = "PORT", default_value_t = simulator::DEFAULT_PORT)]
    port: u16,
    /// The directory that stores the ledger.
    #[arg(long, value_name = "DIR", default_value = "flashsale-simulator")]
    data: PathBuf,
    /// Faults to inject: a TOML file of [[fault]] tables.
    #[arg(long, value_name = "FILE")]
    faults: Option<PathBuf>,
    /// CA certificates to trust for HTTPS webhook endpoints, in addition to the system's roots.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Random seed for ids and faults. The same seed produces the same faults.
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Use a manually advanced clock that starts at TIME, such as 2026-11-27T18:00:00Z, or now
    ///
    /// The clock sets object timestamps, expires authorizations after seven days, expires idempotency
    /// keys and schedules webhooks. Scripted delays and rate limits still use real time. To advance
    /// the clock by a week and run everything that becomes due:
    ///
    ///   curl -u sk_test_flashsale_0001: -d seconds=604800 \
    ///     http://127.0.0.1:12111/_simulator/clock/advance
    ///
    /// GET /_simulator/clock returns the current time. The clock never goes back: if the ledger in
    /// DIR ends after TIME, the clock starts where the ledger ends.
    #[arg(
        long,
        value_name = "TIME",
        num_args = 0..=1,
        require_equals = true,
        value_parser = parse_time,
        verbatim_doc_comment
    )]
    virtual_clock: Option<Option<SystemTime>>,
    /// Has no effect, because the simulator is always strict.
    #[arg(long = "strict")]
    _strict: bool,
    /// Print one JSON object when ready, instead of text.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("--faults: {0}")]
    Faults(#[from] ScriptError),
    #[error(transparent)]
    Simulator(#[from] simulator::Error),
    #[error(transparent)]
    Signals(#[from] signals::Error),
    #[error("cannot start a runtime: {0}")]
    Runtime(#[source] std::io::Error),
}

impl Error {
    pub fn is_usage_error(&self) -> bool {
        matches!(self, Error::Faults(_) | Error::Simulator(simulator::Error::LoadCaCertificates { .. }))
    }
}

pub fn run(args: &Args) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(Error::Runtime)?;
    runtime.block_on(serve(args))
}

async fn serve(args: &Args) -> Result<(), Error> {
    let mut signals = ShutdownSignals::install()?;
    let mut options = Options::new(&args.data);
    options.accounts.extend([
        Account::live(1),
        Account::live(2),
        Account { is_activated: false, ..Account::live(3) },
    ]);
    let mut listen_address = options.listen;
    listen_address.set_port(args.port);
    let faults = args.faults.as_deref().map(read_fault_script).transpose()?.unwrap_or_default();
    let clock =
        args.virtual_clock.map_or(ClockMode::Real, |start| ClockMode::Virtual(start.map(unix_millis)));
    let ca_file = args.ca.as_deref().map(write_ascii_ca_copy).transpose()?;
    let ca = ca_file.as_ref().map(|file| file.path().to_owned());

    let running_simulator = Simulator::start(Options {
        listen: listen_address,
        faults,
        seed: args.seed,
        clock,
        ca_file: ca,
        ..options
    })
    .await?;
    print_ready(args, &running_simulator);

    signals.recv().await;
    running_simulator.shutdown().await;
    Ok(())
}

fn parse_time(text: &str) -> Result<SystemTime, String> {
    let time = catalog::time::parse(text, None).map_err(|error| error.to_string())?;
    let millis = u64::try_from(time.as_millisecond()).map_err(|_| "must be in 1970 or later")?;
    Ok(UNIX_EPOCH + Duration::from_millis(millis))
}

fn read_fault_script(path: &Path) -> Result<FaultScript, ScriptError> {
    let read_error = |source| ScriptError::Read { path: path.to_owned(), source };
    FaultScript::parse(&catalog::text::read(path).map_err(read_error)?)
}

/// Copies the certificates in `path` to a temporary file as plain ASCII, the only encoding that the simulator
/// reads.
fn write_ascii_ca_copy(path: &Path) -> Result<NamedTempFile, simulator::Error> {
    let ca_error = |reason| simulator::Error::LoadCaCertificates { path: path.to_owned(), reason };
    let text =
        pem::encode_certificates(&pem::read_certificates(path).map_err(|error| ca_error(error.to_string()))?);
    let file = NamedTempFile::new().and_then(|file| std::fs::write(&file, text).map(|()| file));
    file.map_err(|error| ca_error(error.to_string()))
}

/// Returns milliseconds since the Unix epoch. `parse_time` rejects earlier times.
fn unix_millis(time: SystemTime) -> i64 {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

/// Prints the accounts and URL, followed by the `ready` line.
fn print_ready(args: &Args, running_simulator: &simulator::RunningSimulator) {
    // Scripts configure every listed account, so the live ones, which refuse test cards, are only in the docs.
    let accounts = running_simulator.accounts().iter().filter(|account| !account.is_live());
    if args.json {
        let accounts = accounts.map(|account| {
            json!({"id": account.id, "secret_key": account.secret_key, "publishable_key": account.publishable_key})
        });
        let accounts: Vec<_> = accounts.collect();
        let clock = json!({"now_ms": running_simulator.now_ms(), "virtual": args.virtual_clock.is_some()});
        output::print_json(
            &json!({"url": running_simulator.url(), "accounts": accounts, "clock": clock, "ready": true}),
        );
        return;
    }

    for account in accounts {
        let id = &account.id;
        let secret = &account.secret_key;
        let publishable = &account.publishable_key;
        output::print_line(format_args!("{id}  {secret}  {publishable}"));
    }
    if args.virtual_clock.is_some() {
        let now = UNIX_EPOCH + Duration::from_millis(u64::try_from(running_simulator.now_ms()).unwrap_or(0));
        let now = api_model::system_time_text(now);
        output::print_line(format_args!(
            "the clock is frozen at {now}; advance it with /_simulator/clock/advance"
        ));
    }

    output::print_line(running_simulator.url());
    output::print_line("ready");
}
