//! Takes the answers for `flashsale init` from its flags, and asks for the rest on a terminal.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use console::Term;
use reqwest::Url;
use sinks::mail::Server;

use super::Error;
use crate::output;

/// It is outside the data's volume, so that a node that has lost that volume finds its backups. The systemd unit may write to it.
pub(super) const DEFAULT_BACKUP_DIR: &str = "/var/backups/flashsale";

/// Sets up a shop on one server: a sale page, sign-in by email, mail, payments, backups and HTTPS.
///
/// Writes cluster.toml, tokens.env with the secrets, and a Caddyfile. It overwrites nothing. On a terminal, it
/// asks for what the flags leave open. Other users of the machine can see flags, so give secrets when asked or
/// in the environment.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The directory for the three files. The systemd unit reads /etc/flashsale.
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(super) dir: PathBuf,
    /// The shop's public domain, such as shop.example.
    #[arg(long, value_name = "DOMAIN")]
    domain: Option<String>,
    /// The shop's name.
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// The seller's legal name and address.
    #[arg(long, value_name = "TEXT")]
    seller: Option<String>,
    /// The terms that buyers must accept.
    #[arg(long, value_name = "URL")]
    terms_url: Option<String>,
    /// The privacy policy.
    #[arg(long, value_name = "URL")]
    privacy_url: Option<String>,
    /// The withdrawal policy. With it, buyers can ask to withdraw from an order.
    #[arg(long, value_name = "URL")]
    withdrawal_url: Option<String>,
    /// The language of the page and of mail: en or de [default: en].
    #[arg(long, value_name = "TAG")]
    language: Option<String>,
    /// The time zone of times in mail, such as Europe/Berlin [default: UTC].
    #[arg(long, value_name = "ZONE")]
    timezone: Option<String>,
    /// The mail server, such as smtps://USER:PASSWORD@HOST.
    #[arg(long, value_name = "URL", env = "FLASHSALE_SMTP_URL", hide_env_values = true)]
    smtp_url: Option<String>,
    /// The address that mail comes from.
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// Stripe's secret or restricted key. Without one, flashsale charges no cards.
    #[arg(long, value_name = "KEY", env = "STRIPE_SECRET_KEY", hide_env_values = true)]
    stripe_secret_key: Option<String>,
    /// Stripe's publishable key.
    #[arg(long, value_name = "KEY", env = "STRIPE_PUBLISHABLE_KEY", hide_env_values = true)]
    stripe_publishable_key: Option<String>,
    /// The signing secret of Stripe's webhook endpoint https://DOMAIN/v1/webhooks/stripe.
    #[arg(long, value_name = "SECRET", env = "STRIPE_WEBHOOK_SECRET", hide_env_values = true)]
    stripe_webhook_secret: Option<String>,
    /// The directory for the shop's data.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/flashsale")]
    data: PathBuf,
    /// A directory or s3://BUCKET/PREFIX for backups [default: /var/backups/flashsale].
    #[arg(long, value_name = "URL")]
    backup: Option<String>,
    /// The number of shards, which can never change. 3 are enough for three nodes, and 12 for six.
    #[arg(long, value_name = "COUNT", default_value_t = 3)]
    shards: u16,
    /// The local port to which Caddy passes buyers' requests.
    #[arg(long, value_name = "PORT", default_value_t = 8080)]
    http_port: u16,
    /// The local port of the console and of the commands.
    #[arg(long, value_name = "PORT", default_value_t = 7080)]
    admin_port: u16,
    /// Ask nothing, and use the defaults.
    #[arg(long)]
    yes: bool,
}

/// An optional text is empty if it was not given.
pub(super) struct Answers {
    pub(super) url: String,
    pub(super) name: String,
    pub(super) seller: String,
    pub(super) terms_url: String,
    pub(super) privacy_url: String,
    pub(super) withdrawal_url: String,
    pub(super) language: String,
    pub(super) timezone: String,
    pub(super) smtp_url: String,
    pub(super) from: String,
    pub(super) stripe: Option<Stripe>,
    pub(super) data: PathBuf,
    pub(super) backup: String,
    pub(super) shards: u16,
    pub(super) http_port: u16,
    pub(super) admin_port: u16,
}

pub(super) struct Stripe {
    pub(super) secret_key: String,
    pub(super) publishable_key: String,
    pub(super) webhook_secret: String,
}

/// Returns an answer in the form in which it is stored, or says what was expected.
type Parser = fn(&str) -> Result<String, &'static str>;

impl Answers {
    pub(super) fn collect(args: Args) -> Result<Answers, Error> {
        let is_interactive = !args.yes && io::stdin().is_terminal() && io::stderr().is_terminal();
        let ask = |flag, given, question: &str, default: Option<&str>, parse| {
            answer(flag, given, is_interactive.then_some(question), default, parse)
        };
        let optional = Some("");

        let url = ask("domain", args.domain, "The shop's domain, such as shop.example", None, parse_domain)?;
        let name = ask("name", args.name, "The shop's name", None, |text| Ok(text.to_owned()))?;
        let seller = ask("seller", args.seller, "The seller's legal name and address", optional, |text| {
            Ok(text.to_owned())
        })?;
        let terms_url = ask("terms-url", args.terms_url, "The URL of your terms", optional, parse_link)?;
        let privacy_url =
            ask("privacy-url", args.privacy_url, "The URL of your privacy policy", optional, parse_link)?;
        let withdrawal_url = ask(
            "withdrawal-url",
            args.withdrawal_url,
            "The URL of your withdrawal policy",
            optional,
            parse_link,
        )?;
        let language = ask("language", args.language, "The language, en or de", Some("en"), parse_language)?;
        let timezone =
            ask("timezone", args.timezone, "The time zone, such as Europe/Berlin", Some("UTC"), parse_zone)?;

        let smtp_url = ask(
            "smtp-url",
            args.smtp_url,
            "The mail server, as smtps://USER:PASSWORD@HOST",
            None,
            parse_smtp_url,
        )?;
        let from = ask("from", args.from, "The address that mail comes from", None, parse_sender)?;

        let has_other_keys = args.stripe_publishable_key.is_some() || args.stripe_webhook_secret.is_some();
        let secret_key = ask(
            "stripe-secret-key",
            args.stripe_secret_key,
            "Stripe's secret key",
            optional.filter(|_| !has_other_keys),
            |key| parse_key(key, &["sk_", "rk_"], "expected a key that starts with sk_ or rk_"),
        )?;
        let stripe = match secret_key.is_empty() {
            true => None,
            false => Some(Stripe {
                secret_key,
                publishable_key: ask(
                    "stripe-publishable-key",
                    args.stripe_publishable_key,
                    "Stripe's publishable key",
                    None,
                    |key| parse_key(key, &["pk_"], "expected a key that starts with pk_"),
                )?,
                webhook_secret: ask(
                    "stripe-webhook-secret",
                    args.stripe_webhook_secret,
                    &format!("The signing secret of a Stripe webhook for {url}/v1/webhooks/stripe"),
                    None,
                    |key| parse_key(key, &["whsec_"], "expected a secret that starts with whsec_"),
                )?,
            }),
        };

        let data =
            std::path::absolute(&args.data).map_err(|error| Error::Usage(format!("--data: {error}")))?;
        let backup = ask(
            "backup",
            args.backup,
            "A directory or s3://BUCKET/PREFIX for backups",
            Some(DEFAULT_BACKUP_DIR),
            parse_backup,
        )?;

        let from = if from.contains('<') { from } else { format!("{name} <{from}>") };
        let Args { shards, http_port, admin_port, .. } = args;
        Ok(Answers {
            url,
            name,
            seller,
            terms_url,
            privacy_url,
            withdrawal_url,
            language,
            timezone,
            smtp_url,
            from,
            stripe,
            data,
            backup,
            shards,
            http_port,
            admin_port,
        })
    }
}

/// Returns the flag's value, or else the first valid answer to `question`, or else the default. Errors never quote
/// the value, which may be a secret.
fn answer(
    flag: &str,
    given: Option<String>,
    question: Option<&str>,
    default: Option<&str>,
    parse: Parser,
) -> Result<String, Error> {
    let parse_or_default = |text: &str| match text.trim() {
        "" => default.map(str::to_owned).ok_or("this is required"),
        text => parse(text),
    };
    let Some(question) = question.filter(|_| given.is_none()) else {
        return parse_or_default(&given.unwrap_or_default())
            .map_err(|cause| Error::Usage(format!("--{flag}: {cause}; see --help")));
    };

    let is_secret = flag.contains("secret") || flag == "smtp-url";
    let hint = match default {
        Some("") => " (optional)".to_owned(),
        Some(default) => format!(" [{default}]"),
        None => String::new(),
    };

    let terminal = Term::stderr();
    // A closed terminal gives empty answers forever.
    for _ in 0..10 {
        terminal
            .write_str(&format!("{question}{hint}{}: ", if is_secret { " (not shown)" } else { "" }))
            .map_err(Error::Prompt)?;
        let mut line = String::new();
        let read = if is_secret {
            terminal.read_secure_line()
        } else {
            io::stdin().read_line(&mut line).map(|_| line)
        };
        match parse_or_default(&read.map_err(Error::Prompt)?) {
            Ok(value) => return Ok(value),
            Err(cause) => output::print_note(format_args!("  {cause}")),
        }
    }
    Err(Error::Usage(format!("--{flag}: no valid answer")))
}

fn parse_domain(text: &str) -> Result<String, &'static str> {
    let url = Url::parse(&if text.contains("://") { text.to_owned() } else { format!("https://{text}") });
    let is_plain = |url: &Url| {
        url.host_str()
            .is_some_and(|host| host.bytes().all(|c| c.is_ascii_alphanumeric() || b".-".contains(&c)))
    };
    let origin = url.ok().filter(|url| url.scheme() == "https" && is_plain(url)).and_then(|url| {
        Some(url.origin().ascii_serialization()).filter(|origin| format!("{origin}/") == url.as_str())
    });
    origin.ok_or("expected a domain of its own, such as shop.example, without a path or http://")
}

fn parse_link(text: &str) -> Result<String, &'static str> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "https" | "http"));
    url.map(String::from).ok_or("expected a full URL, such as https://example.org/terms")
}

fn parse_language(text: &str) -> Result<String, &'static str> {
    Some(text.to_ascii_lowercase())
        .filter(|tag| tag == "en" || tag == "de")
        .ok_or("expected en or de; add others later, in `shop.messages`")
}

fn parse_zone(text: &str) -> Result<String, &'static str> {
    catalog::time::parse_zone(text)
        .map(|_| text.to_owned())
        .map_err(|_| "expected a time zone such as Europe/Berlin")
}

fn parse_smtp_url(text: &str) -> Result<String, &'static str> {
    text.parse::<Server>().map(|_| text.replace('\'', "%27"))
}

fn parse_sender(text: &str) -> Result<String, &'static str> {
    config::parse_mailbox(text).map(|_| text.to_owned()).ok_or("expected an address such as shop@example.org")
}

fn parse_key(key: &str, prefixes: &[&str], expected: &'static str) -> Result<String, &'static str> {
    let is_valid = prefixes.iter().any(|prefix| key.starts_with(prefix))
        && key.bytes().all(|c| c.is_ascii_graphic() && c != b'\'');
    is_valid.then(|| key.to_owned()).ok_or(expected)
}

fn parse_backup(text: &str) -> Result<String, &'static str> {
    let expected = "expected a directory without ~, or s3://BUCKET/PREFIX";
    match text {
        _ if text.starts_with("s3://") => Ok(text.to_owned()),
        _ if text.contains("://") || text.starts_with('~') => Err(expected),
        _ => std::path::absolute(text).map(|path| path.to_string_lossy().into_owned()).map_err(|_| expected),
    }
}
