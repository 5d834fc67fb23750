//! Reads the `[mail]` section.

use std::time::Duration;

use gateway::Rate;
use jiff::tz::TimeZone;
use serde::Deserialize;
use sinks::mail::{Kind, Mailbox, Outbox, Sender, Server, Templates};

use super::deserializers::number;
use super::error::Error;
use super::secret::Secret;
use super::untyped_settings::RawSettings;
use super::validated_config::Config;
use super::webhook::WEBHOOKS_AND_SINKS_MAX;

/// The event consumers that send mail, most urgent first. Each has its own cursor, so none waits for another.
pub const MAIL_CONSUMERS: [&str; 3] = ["mail-urgent", "mail-orders", "mail-bulk"];

#[derive(Clone, Debug)]
pub struct MailConfig {
    pub destination: MailDestination,
    pub sender: Sender,
    /// Gets the mail to the seller.
    pub notify: Mailbox,
    /// The rate of the whole cluster.
    pub rate: Rate,
    /// For sign-ins, and for each of the [`MAIL_CONSUMERS`].
    pub connections: usize,
    pub disabled: Vec<Kind>,
    pub templates: Templates,
    pub timezone: TimeZone,
}

#[derive(Clone, Debug)]
pub enum MailDestination {
    Server(Server),
    Outbox(Outbox),
}

#[derive(Deserialize)]
struct MailSection {
    url: Option<Secret>,
    from: String,
    reply_to: Option<String>,
    notify: Option<String>,
    rate: String,
    #[serde(deserialize_with = "number::<_, _, 1, 32>")]
    connections: usize,
    disabled: Vec<String>,
    also_send: Vec<String>,
    timezone: String,
}

impl MailConfig {
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.templates.warnings().iter().map(|warning| format!("`mail.templates`: {warning}"))
    }
}

impl Config {
    /// Returns the time between two mails of one node, if leadership is spread evenly. The nodes share the rate.
    pub fn mail_interval(&self) -> Option<Duration> {
        let senders = self.storage_node_count().min(self.cluster.shards.into());
        Some(self.mail.as_ref()?.rate.token_refill_period() * u32::try_from(senders).ok()?)
    }
}

pub(super) fn read(settings: &RawSettings, config: &Config) -> Result<Option<MailConfig>, Error> {
    if !settings.is_set("mail") {
        return match config.auth.email {
            Some(_) => Err(settings.missing_key_error("mail.url", "auth.email.enabled")),
            None => Ok(None),
        };
    }

    let section: MailSection = settings.parse_section("mail")?;
    let invalid = |key: &str| settings.invalid_value_error(key);
    let destination = read_destination(settings, section.url)?;
    if config.shop.url.is_none() {
        return Err(settings.missing_key_error("shop.url", "mail.from"));
    }
    check_consumers(settings, config)?;

    let mailbox = |key, text: &str| parse_mailbox(text).ok_or_else(|| invalid(key));
    let kind =
        |name: &String| Kind::ALL.into_iter().find(|kind| *kind != Kind::SignIn && kind.name() == name);
    let kinds = |key, names: &[String]| {
        names.iter().map(kind).collect::<Option<Vec<_>>>().ok_or_else(|| invalid(key))
    };
    let also_send = kinds("mail.also_send", &section.also_send)?;
    let disabled = Kind::all_disabled(&kinds("mail.disabled", &section.disabled)?, &also_send);
    let languages = Vec::from_iter(config.shop.messages.keys().map(|language| &**language));
    let templates = Templates::with_overrides(&settings.read_dir("mail.templates")?, &disabled, &languages);

    let from = mailbox("mail.from", &section.from)?;
    let reply_to = section.reply_to.map(|text| mailbox("mail.reply_to", &text)).transpose()?;
    let notify = section.notify.map(|text| mailbox("mail.notify", &text)).transpose()?;
    Ok(Some(MailConfig {
        destination,
        notify: notify.or(reply_to.clone()).unwrap_or(from.clone()),
        sender: Sender { from, reply_to },
        rate: section.rate.parse().map_err(|_| invalid("mail.rate"))?,
        connections: section.connections,
        disabled,
        templates: templates
            .map_err(|cause| settings.error_at("mail.templates", format!("`mail.templates`: {cause}")))?,
        timezone: catalog::time::parse_zone(&section.timezone).map_err(|_| invalid("mail.timezone"))?,
    }))
}

/// Parses `ADDRESS` or `NAME <ADDRESS>`. Unlike in a header, a name such as `Lee & Co., Ltd.` needs no quotes.
pub fn parse_mailbox(text: &str) -> Option<Mailbox> {
    let named = text.trim().strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
    let (name, address) = named.unwrap_or(("", text));
    let unquoted = name.trim().strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    let name = Some(unquoted.unwrap_or(name.trim()).to_owned()).filter(|name| !name.is_empty());
    let is_plain = address.is_ascii() && !text.contains(char::is_control);
    Some(Mailbox::new(name, address.trim().parse().ok().filter(|_| is_plain)?))
}

fn read_destination(settings: &RawSettings, url: Option<Secret>) -> Result<MailDestination, Error> {
    let failed =
        |key: &str, cause: &dyn std::fmt::Display| settings.error_at(key, format!("`{key}`: {cause}"));
    let mut server: Server = match (url, settings.is_set("mail.outbox")) {
        (None, false) => return Err(settings.missing_key_error("mail.url", "mail.from")),
        (None, true) => return Ok(MailDestination::Outbox(Outbox(settings.resolve_path("mail.outbox")?))),
        (Some(_), true) => {
            return Err(settings.error_at("mail.outbox", "set only one of `mail.url` and `mail.outbox`"));
        }
        (Some(url), false) => url.expose().parse().map_err(|cause| failed("mail.url", &cause))?,
    };
    if settings.is_set("mail.ca") {
        let pem = catalog::text::read(&settings.resolve_path("mail.ca")?)
            .map_err(|cause| failed("mail.ca", &cause))?;
        server = server.with_ca(pem.as_bytes()).map_err(|cause| failed("mail.ca", &cause))?;
    }
    Ok(MailDestination::Server(server))
}

fn check_consumers(settings: &RawSettings, config: &Config) -> Result<(), Error> {
    let webhooks = config.webhooks.iter().map(|webhook| &*webhook.endpoint.name);
    let names: Vec<&str> = webhooks.chain(config.event_sinks.iter().map(|sink| &*sink.name)).collect();
    let max = WEBHOOKS_AND_SINKS_MAX - MAIL_CONSUMERS.len();
    let message = match names.iter().find(|name| MAIL_CONSUMERS.contains(name)) {
        Some(name) => format!("[mail] uses the name {name}; rename the [[webhook]] or [[sink]] that has it"),
        None if names.len() > max => {
            format!("with [mail], at most {max} [[webhook]] and [[sink]] sections are allowed")
        }
        None => return Ok(()),
    };
    Err(settings.error_at("mail.from", message))
}
