//! `flashsale config check`: validates a configuration, and can try the services that it names.

mod stripe;

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use config::backup::Location;
use config::check::ConfigReport;
use config::jwt_fetcher::JwtKeyFetcher;
use config::{Config, JwtKeySource, MailConfig, MailDestination, SinkKind};
use payment::preflight::{Judgment, Step};
use serde::Serialize;
use sinks::mail::{Content, Kind, Mail, Pool, Server, Templates};

use crate::admin_client::ConnectionArgs;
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
    /// Try the Stripe keys, the identity provider, the mail server, the backup location and the sinks from this machine, and print the
    /// results instead of the settings. With test keys, rehearse each path of a payment. With live keys, create nothing.
    #[arg(long)]
    live: bool,
    /// With --live, send a test mail to this address.
    #[arg(long, value_name = "ADDRESS", requires = "live", value_parser = parse_address)]
    mail_to: Option<String>,
    /// With --live and test keys, pay this group's lowest and highest price instead of 1 USD. The prices are read from
    /// the node at --url.
    #[arg(long, value_name = "GROUP", requires = "live")]
    sale: Option<String>,
    /// With --live, wait up to this long per account until a node accepts a webhook from Stripe, which proves the signing
    /// secret. Pass the --url of every node that can receive it. With live keys, you cause the event.
    #[arg(
        long,
        value_name = "DURATION",
        requires = "live",
        num_args = 0..=1,
        default_missing_value = "1m",
        value_parser = parse_wait
    )]
    wait_for_webhook: Option<Duration>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] Box<config::Error>),
    #[error("--sale: {0}")]
    Sale(String),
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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    steps: Vec<Step>,
}

pub async fn run(args: &Args) -> Result<(), Error> {
    let mut report = config::check::build_report(&args.config, args.node).map_err(Box::new)?;
    if !args.live {
        output::print_report(&report, args.connection.json);
        return Ok(());
    }

    let config = Config::load(&args.config).map_err(Box::new)?;
    let mut live = Box::pin(stripe::check_accounts(&config, args)).await?;
    live.extend(check_other_services(&config, args.mail_to.as_deref()).await);

    let failed = live.iter().filter(|check| !check.ok).count();
    let total = live.len();
    report.ok = failed == 0;
    output::print_report(&LiveReport { report, live }, args.connection.json);
    if failed == 0 { Ok(()) } else { Err(Error::LiveChecks { failed, total }) }
}

async fn check_other_services(config: &Config, mail_to: Option<&str>) -> Vec<Check> {
    let mut checks = Vec::new();
    if let Some(jwt) = config.auth.buyers.jwt()
        && let Some(JwtKeySource::IdentityProvider { location, ca, .. }) = &jwt.key_source
    {
        let attempt = async {
            let proxy = config.outbound_http.proxy.as_ref();
            let fetcher = JwtKeyFetcher::new(location, &jwt.claims_policy.issuers, ca, proxy);
            fetcher.map_err(|error| error.to_string())?.fetch().await.map_err(|error| error.to_string())?;
            Ok("fetched the identity provider's keys".to_owned())
        };
        checks.push(check("auth.jwt".to_owned(), attempt).await);
    }

    if let Some(mail) = &config.mail
        && let MailDestination::Server(server) = &mail.destination
    {
        checks.push(check("mail".to_owned(), Box::pin(try_mail(mail, server, mail_to))).await);
    } else if mail_to.is_some() {
        let detail = "there is no server to send the test mail through; set `mail.url`".to_owned();
        checks.push(Check { name: "mail".to_owned(), ok: false, detail, steps: Vec::new() });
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
    Check { name, ok: result.is_ok(), detail: result.unwrap_or_else(|cause| cause), steps: Vec::new() }
}

fn parse_wait(text: &str) -> Result<Duration, String> {
    match catalog::time::parse_seconds(text).map_err(|error| error.to_string())? {
        seconds @ 1..=3_600 => Ok(Duration::from_secs(seconds)),
        _ => Err("must be from 1s to 1h".to_owned()),
    }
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

        for Check { name, ok, detail, steps } in &self.live {
            write!(
                f,
                "\n{:<6}  {name}: {}",
                if *ok { "ok" } else { "FAILED" },
                output::escape_for_terminal(detail)
            )?;
            for Step { name, finding } in steps {
                let mark = match finding.result {
                    Judgment::Ok => "ok",
                    Judgment::Warning => "warning",
                    Judgment::NotChecked => "not checked",
                    Judgment::Failed => "FAILED",
                };
                write!(f, "\n  {mark:<11}  {name}: {}", output::escape_for_terminal(&finding.detail))?;
            }
        }
        Ok(())
    }
}
