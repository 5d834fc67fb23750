//! `flashsale config check`: validates a configuration, and can try the services that it names.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use config::backup::Location;
use config::check::ConfigReport;
use config::{Config, MailConfig, MailDestination, SinkKind, outbound_http};
use payment::client::ProviderClient;
use payment::config::ApiKeyMode;
use payment::preflight;
use serde::Serialize;
use sinks::mail::{Content, Kind, Mail, Pool, Server, Templates};

use crate::output;

const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// Validates a configuration and prints each setting with its value, source and scope.
///
/// Secrets are resolved and validated, but never printed. Exits with status 2 if the configuration is
/// invalid, and with 1 if a live check fails.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The cluster's configuration file. FLASHSALE__SECTION__KEY overrides a setting.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Show only the settings that apply to this node.
    #[arg(long, value_name = "ID")]
    node: Option<u64>,
    /// Try the Stripe keys, the mail server, the backup location and the sinks from this machine, and print the
    /// results instead of the settings. With a test key, also make and refund a payment of 1 USD.
    #[arg(long)]
    live: bool,
    /// With --live, send a test mail to this address.
    #[arg(long, value_name = "ADDRESS", requires = "live", value_parser = parse_address)]
    mail_to: Option<String>,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] Box<config::Error>),
    #[error("{failed} of {total} live checks failed")]
    LiveChecks { failed: usize, total: usize },
}

#[derive(Serialize)]
struct LiveReport {
    #[serde(flatten)]
    report: ConfigReport,
    live: Vec<Check>,
}

#[derive(Serialize)]
struct Check {
    name: String,
    ok: bool,
    /// What worked, or the cause and remedy of the failure.
    detail: String,
}

pub async fn run(args: &Args) -> Result<(), Error> {
    let mut report = config::check::build_report(&args.config, args.node).map_err(Box::new)?;
    if !args.live {
        output::print_report(&report, args.json);
        return Ok(());
    }
    let live = run_checks(&Config::load(&args.config).map_err(Box::new)?, args.mail_to.as_deref()).await;
    let failed = live.iter().filter(|check| !check.ok).count();
    let total = live.len();
    report.ok = failed == 0;
    output::print_report(&LiveReport { report, live }, args.json);
    if failed == 0 { Ok(()) } else { Err(Error::LiveChecks { failed, total }) }
}

async fn run_checks(config: &Config, mail_to: Option<&str>) -> Vec<Check> {
    let mut checks = Vec::new();
    if let Some(payment) = &config.payment {
        let transport =
            outbound_http::payment_provider_transport(payment, config.outbound_http.proxy.as_ref());
        let client = transport
            .map(|transport| ProviderClient::new(transport, payment))
            .map_err(|error| error.to_string());
        for account in payment.accounts.iter() {
            let attempt = async {
                let client = client.as_ref()?;
                preflight::check_permissions(client, account).await?;
                if account.secret_key_mode() != Some(ApiKeyMode::Test) {
                    return Ok("the key has its permissions; only a test key makes a test payment".to_owned());
                }
                let id = preflight::make_test_payment(client, account).await?;
                Ok(format!("the key has its permissions; authorized, captured and refunded {id}"))
            };
            checks.push(check(format!("payment.account.{}", account.name), attempt).await);
        }
    }

    if let Some(mail) = &config.mail
        && let MailDestination::Server(server) = &mail.destination
    {
        checks.push(check("mail".to_owned(), Box::pin(try_mail(mail, server, mail_to))).await);
    } else if mail_to.is_some() {
        let detail = "there is no server to send the test mail through; set `mail.url`".to_owned();
        checks.push(Check { name: "mail".to_owned(), ok: false, detail });
    }

    if let Some(backup) = &config.backup {
        let location = backup.location.clone();
        let attempt = tokio::task::spawn_blocking(move || try_backup_location(&location));
        checks.push(
            check("backup".to_owned(), async { attempt.await.map_err(|error| error.to_string())? }).await,
        );
    }

    for sink in &config.event_sinks {
        checks.push(check(format!("sink.{}", sink.name), try_sink(&sink.name, &sink.kind)).await);
    }
    checks
}

async fn check(name: String, attempt: impl Future<Output = Result<String, String>>) -> Check {
    let result = tokio::time::timeout(CHECK_TIMEOUT, attempt).await;
    let result = result
        .unwrap_or_else(|_| Err("no answer within a minute; check the address and the firewall".to_owned()));
    Check { name, ok: result.is_ok(), detail: result.unwrap_or_else(|cause| cause) }
}

fn parse_address(text: &str) -> Result<String, &'static str> {
    let address =
        catalog::email::parse_address(text).ok_or("expected one email address, like ann@example.org")?;
    Ok((*address).to_owned())
}

async fn try_mail(config: &MailConfig, server: &Server, to: Option<&str>) -> Result<String, String> {
    let from = &config.sender.from.email;
    let pool = Pool::new(server.clone(), from.clone(), 1);
    let Some(to) = to else {
        pool.check().await.map_err(|error| error.to_string())?;
        return Ok(format!(
            "{server} accepts the sender {from}, tried up to the recipient; no mail was sent, and some servers refuse \
             a sender only then, so try --mail-to ADDRESS"
        ));
    };

    let content = Content {
        kind: Kind::Confirmation,
        subject: "Test mail from flashsale".to_owned(),
        heading: "Mail works".to_owned(),
        text: "`flashsale config check` sent this mail with the settings that buyers' mail will use."
            .to_owned(),
        ..Content::default()
    };
    let id = uuid::Uuid::new_v4().to_string();
    let mail = Mail::new(&config.sender, to, &id, &content, &Templates::default())
        .ok_or("cannot build the test mail")?;
    pool.send(&mail, || ()).await.map_err(|error| error.to_string())?;
    Ok(format!("{server} accepted a test mail from {from} to {to}; check that it arrives"))
}

fn try_backup_location(location: &Location) -> Result<String, String> {
    let store = backups::store::open(location).map_err(|error| error.to_string())?;
    let key = format!("check-{}", uuid::Uuid::new_v4());
    let tried =
        store.put(&key, key.clone().into_bytes()).and_then(|()| store.get(&key)).and_then(|_| store.list(""));
    let deleted = store.delete(&key);
    match tried.and(deleted) {
        // It is no failure, because the bucket may have the rule, which an ordinary key cannot read.
        Ok(()) if store.has_kept_deleted_object() => Ok(format!(
            "wrote, read, listed and deleted a file in {}; warning: the bucket has versioning, so expired backups and \
             erased buyers stay in it unless a lifecycle rule deletes noncurrent versions; see docs/operate/backup.md",
            store.describe("")
        )),
        Ok(()) => Ok(format!("wrote, read, listed and deleted a file in {}", store.describe(""))),
        Err(error) => {
            Err(format!("{error}; a node must be able to write, read, list and delete at `backup.url`"))
        }
    }
}

async fn try_sink(name: &str, kind: &SinkKind) -> Result<String, String> {
    match kind {
        SinkKind::Postgres(options) => {
            let sink = sinks::postgres::Sink::new(options).map_err(|error| error.to_string())?;
            let warnings = sink.check(name).await.map_err(|error| error.to_string())?;
            if warnings.is_empty() {
                return Ok("connected, and the tables exist or can be created".to_owned());
            }
            Ok(format!("connected; warning: {}", warnings.join("; warning: ")))
        }
        #[cfg(feature = "kafka")]
        SinkKind::Kafka(options) => {
            use sinks::kafka::{Producer, SendError};
            let result =
                Producer::new("flashsale-check".to_owned(), options.clone()).check_connection().await;
            result.map_err(|(SendError::Refused(cause) | SendError::Unreachable(cause))| cause)?;
            Ok("connected".to_owned())
        }
        #[cfg(not(feature = "kafka"))]
        SinkKind::Kafka(_) => unreachable!("a build without Kafka refuses this configuration"),
    }
}

impl fmt::Display for LiveReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for warning in &self.report.warnings {
            writeln!(f, "warning: {warning}")?;
        }
        write!(f, "{} is a valid configuration", self.report.path)?;
        if self.live.is_empty() {
            write!(f, ", and names no service to try")?;
        }
        self.live.iter().try_for_each(|Check { name, ok, detail }| {
            write!(f, "\n{:<6}  {name}: {detail}", if *ok { "ok" } else { "FAILED" })
        })
    }
}
