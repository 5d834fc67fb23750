//! Takes the answers for `flashsale init` from its flags, and asks for the rest on a terminal.

use std::io::{self, IsTerminal};
use std::net::IpAddr;
use std::path::PathBuf;

use console::Term;
use reqwest::Url;
use serde::Serialize;
use sinks::mail::Server;

use super::Error;
use crate::output;

/// It is outside the data's volume, so that a node that has lost that volume finds its backups. The systemd unit may write to it.
pub(super) const DEFAULT_BACKUP_DIR: &str = "/var/backups/flashsale";

/// Sets up a shop on one server, or a cluster.
///
/// For one server, it writes cluster.toml, tokens.env with the secrets, and a Caddyfile: a sale page with sign-in, mail,
/// payments, backups and HTTPS. With --nodes, it writes the first two, certificates, and a directory for each node, the
/// proxy and Prometheus.
///
/// It overwrites nothing. On a terminal, it asks for what the flags leave open. Other users of the machine can see flags,
/// so give secrets when asked or in the environment.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The directory for the files. The systemd unit reads /etc/flashsale.
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(super) dir: PathBuf,
    /// The private IP addresses of a cluster's three or more machines, separated by commas.
    #[arg(long, value_name = "IPS", value_delimiter = ',', value_parser = parse_address)]
    pub(super) nodes: Vec<IpAddr>,
    /// The addresses or networks of a cluster's proxies, separated by commas. With them, each buyer has their own rate limit.
    #[arg(long, value_name = "IPS", requires = "nodes")]
    proxy: Option<String>,
    /// Write only the missing certificates and directories, for the cluster.toml and tokens.env that DIR has already.
    #[arg(long, conflicts_with_all = [
        "nodes", "issuer", "domain", "name", "seller", "terms_url", "privacy_url", "withdrawal_url", "language",
        "timezone", "from", "data", "backup", "shards", "http_port", "admin_port", "peer_port", "proxy", "audience",
    ])]
    pub(super) machines: bool,
    /// The OpenID Connect provider at which buyers sign in. Without one, the sale page signs them in by email.
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// The audience of the provider's tokens. For the sale page, that is the id of its public client.
    #[arg(long, value_name = "TEXT", requires = "issuer")]
    audience: Option<String>,
    /// The sale page's public domain, such as shop.example. A cluster without one serves only the API.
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
    /// A directory or s3://BUCKET/PREFIX for backups [default for one server: /var/backups/flashsale].
    #[arg(long, value_name = "URL")]
    backup: Option<String>,
    /// The number of shards, which can never change. 3 are enough for three nodes, and 12 for six [default: 3].
    #[arg(long, value_name = "COUNT")]
    shards: Option<u16>,
    /// The port to which the proxy passes buyers' requests.
    #[arg(long, value_name = "PORT", default_value_t = 8080)]
    http_port: u16,
    /// The port of the console and of the commands.
    #[arg(long, value_name = "PORT", default_value_t = 7080)]
    admin_port: u16,
    /// The port at which a cluster's nodes reach each other.
    #[arg(long, value_name = "PORT", default_value_t = 9080, requires = "nodes")]
    peer_port: u16,
    /// Ask nothing, and use the defaults.
    #[arg(long)]
    yes: bool,
}

/// An optional text is empty if it was not given.
#[derive(Serialize)]
pub(super) struct Answers {
    /// Empty for one server.
    pub(super) nodes: Vec<IpAddr>,
    pub(super) proxies: Vec<String>,
    pub(super) shop: Option<Shop>,
    provider: Option<Provider>,
    pub(super) stripe: Option<Stripe>,
    pub(super) data: String,
    pub(super) backup: String,
    shards: u16,
    pub(super) http_port: u16,
    pub(super) admin_port: u16,
    peer_port: u16,
}

/// The sale page and its mail.
#[derive(Serialize)]
pub(super) struct Shop {
    pub(super) url: String,
    name: String,
    seller: String,
    terms_url: String,
    privacy_url: String,
    withdrawal_url: String,
    language: String,
    timezone: String,
    #[serde(skip)]
    pub(super) smtp_url: String,
    from: String,
}

#[derive(Serialize)]
struct Provider {
    issuer: String,
    audience: String,
}

#[derive(Serialize)]
pub(super) struct Stripe {
    #[serde(skip)]
    pub(super) secret_key: String,
    publishable_key: String,
    #[serde(skip)]
    pub(super) webhook_secret: String,
}

/// Returns an answer in the form in which it is stored, or says what was expected.
type Parser = fn(&str) -> Result<String, &'static str>;

/// The default of a question that can stay unanswered.
const OPTIONAL: Option<&str> = Some("");
const ANY_TEXT: Parser = |text| Ok(text.to_owned());

impl Args {
    /// Returns the value of `--flag`, which is `given`, or else asks `question` on a terminal.
    fn ask(
        &self,
        (flag, given): (&str, &Option<String>),
        question: &str,
        default: Option<&str>,
        parse: Parser,
    ) -> Result<String, Error> {
        let is_interactive = !self.yes && io::stdin().is_terminal() && io::stderr().is_terminal();
        answer(flag, given.clone(), is_interactive.then_some(question), default, parse)
    }

    pub(super) fn collect_answers(self) -> Result<Answers, Error> {
        let is_cluster = !self.nodes.is_empty();
        if is_cluster {
            self.check_cluster().map_err(|cause| Error::Usage(cause.to_owned()))?;
        }
        let proxies = if is_cluster { self.ask_for_proxies()? } else { vec!["127.0.0.1".to_owned()] };
        let shop = self.ask_for_shop()?;
        let provider = if is_cluster || self.issuer.is_some() { self.ask_for_provider()? } else { None };
        let stripe = self.ask_for_stripe(shop.as_ref().map_or("https://DOMAIN", |shop| &shop.url))?;

        let data =
            std::path::absolute(&self.data).map_err(|error| Error::Usage(format!("--data: {error}")))?;
        let (question, default, parse): (_, _, Parser) = match is_cluster {
            true => ("s3://BUCKET/PREFIX or a shared directory for backups", OPTIONAL, parse_shared_backup),
            false => {
                ("A directory or s3://BUCKET/PREFIX for backups", Some(DEFAULT_BACKUP_DIR), parse_backup)
            }
        };
        let backup = self.ask(("backup", &self.backup), question, default, parse)?;

        let shards = self.shards.unwrap_or(3);
        let Args { nodes, http_port, admin_port, peer_port, .. } = self;
        let data = data.to_string_lossy().into_owned();
        Ok(Answers {
            nodes,
            proxies,
            shop,
            provider,
            stripe,
            data,
            backup,
            shards,
            http_port,
            admin_port,
            peer_port,
        })
    }

    fn check_cluster(&self) -> Result<(), &'static str> {
        if self.nodes.len() < 3 {
            Err("--nodes: a cluster needs at least three machines; for one server, leave this flag out")
        } else if self.nodes.len() > 3 && self.shards.is_none() {
            Err(
                "--shards: the default suits only three nodes, and the number can never change; choose 12 for six",
            )
        } else if self.data.is_relative() {
            Err("--data: expected the absolute path of the directory on the nodes")
        } else {
            Ok(())
        }
    }

    fn ask_for_proxies(&self) -> Result<Vec<String>, Error> {
        let list = self.ask(("proxy", &self.proxy), "Your proxies' IP addresses", OPTIONAL, ANY_TEXT)?;
        Ok(list.split([',', ' ']).filter(|proxy| !proxy.is_empty()).map(str::to_owned).collect())
    }

    fn ask_for_shop(&self) -> Result<Option<Shop>, Error> {
        // No answer about the page may be dropped silently.
        let texts = [&self.name, &self.seller, &self.language, &self.timezone, &self.from, &self.smtp_url];
        let links = [&self.terms_url, &self.privacy_url, &self.withdrawal_url];
        let is_optional = !self.nodes.is_empty() && texts.into_iter().chain(links).all(Option::is_none);
        let question = match is_optional {
            true => "For the built-in sale page, its domain",
            false => "The shop's domain, such as shop.example",
        };
        let url =
            self.ask(("domain", &self.domain), question, OPTIONAL.filter(|_| is_optional), parse_domain)?;
        if url.is_empty() {
            return Ok(None);
        }

        let link = |flag, question| self.ask(flag, question, OPTIONAL, parse_link);
        let mut shop = Shop {
            url,
            name: self.ask(("name", &self.name), "The shop's name", None, ANY_TEXT)?,
            seller: self.ask(
                ("seller", &self.seller),
                "The seller's legal name and address",
                OPTIONAL,
                ANY_TEXT,
            )?,
            terms_url: link(("terms-url", &self.terms_url), "The URL of your terms")?,
            privacy_url: link(("privacy-url", &self.privacy_url), "The URL of your privacy policy")?,
            withdrawal_url: link(
                ("withdrawal-url", &self.withdrawal_url),
                "The URL of your withdrawal policy",
            )?,
            language: self.ask(
                ("language", &self.language),
                "The language, en or de",
                Some("en"),
                parse_language,
            )?,
            timezone: self.ask(
                ("timezone", &self.timezone),
                "The time zone, such as Europe/Berlin",
                Some("UTC"),
                parse_zone,
            )?,
            smtp_url: self.ask(
                ("smtp-url", &self.smtp_url),
                "The mail server, as smtps://USER:PASSWORD@HOST",
                None,
                parse_smtp_url,
            )?,
            from: self.ask(("from", &self.from), "The address that mail comes from", None, parse_sender)?,
        };
        if !shop.from.contains('<') {
            shop.from = format!("{} <{}>", shop.name, shop.from);
        }
        Ok(Some(shop))
    }

    fn ask_for_provider(&self) -> Result<Option<Provider>, Error> {
        // An issuer is compared as text, so it must stay as it was typed.
        let parse_issuer: Parser = |text| {
            parse_link(text)
                .map(|_| text.to_owned())
                .or(Err("expected a full URL, such as https://id.example.com/"))
        };
        let default = OPTIONAL.filter(|_| self.audience.is_none());
        let issuer = self.ask(
            ("issuer", &self.issuer),
            "The URL of your OpenID Connect provider",
            default,
            parse_issuer,
        )?;
        if issuer.is_empty() {
            return Ok(None);
        }
        let question = "The audience of its tokens, or the sale page's client id";
        let audience = self.ask(("audience", &self.audience), question, None, ANY_TEXT)?;
        Ok(Some(Provider { issuer, audience }))
    }

    fn ask_for_stripe(&self, shop_url: &str) -> Result<Option<Stripe>, Error> {
        let has_other_keys = self.stripe_publishable_key.is_some() || self.stripe_webhook_secret.is_some();
        let secret_key = self.ask(
            ("stripe-secret-key", &self.stripe_secret_key),
            "Stripe's secret key",
            OPTIONAL.filter(|_| !has_other_keys),
            |key| parse_key(key, &["sk_", "rk_"], "expected a key that starts with sk_ or rk_"),
        )?;
        if secret_key.is_empty() {
            return Ok(None);
        }

        Ok(Some(Stripe {
            secret_key,
            publishable_key: self.ask(
                ("stripe-publishable-key", &self.stripe_publishable_key),
                "Stripe's publishable key",
                None,
                |key| parse_key(key, &["pk_"], "expected a key that starts with pk_"),
            )?,
            webhook_secret: self.ask(
                ("stripe-webhook-secret", &self.stripe_webhook_secret),
                &format!("The signing secret of a Stripe webhook for {shop_url}/v1/webhooks/stripe"),
                None,
                |key| parse_key(key, &["whsec_"], "expected a secret that starts with whsec_"),
            )?,
        }))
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

/// A host name would make a node listen on every interface, also with its `admin` listener.
fn parse_address(text: &str) -> Result<IpAddr, &'static str> {
    let address = text.trim().parse().ok().filter(|address: &IpAddr| !address.is_unspecified());
    address.ok_or("expected the IP address at which the other nodes reach the machine, without a port")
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

fn parse_shared_backup(text: &str) -> Result<String, &'static str> {
    let is_complete = text.starts_with("s3://") || text.starts_with('/');
    is_complete
        .then(|| text.to_owned())
        .ok_or("expected s3://BUCKET/PREFIX, or the absolute path on the nodes")
}
