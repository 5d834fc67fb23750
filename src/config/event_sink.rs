//! Reads the `[[sink]]` sections of the configuration file.

use std::collections::BTreeMap;

use serde::Deserialize;
use sinks::{kafka, postgres};

use super::deserializers::{consumer_name, non_empty};
use super::error::Error;
use super::schema::{self, SINK_SECTIONS, WEBHOOK_SECTIONS};
use super::secret::Secret;
use super::untyped_settings::RawSettings;
use super::webhook::WEBHOOKS_AND_SINKS_MAX;

const POSTGRES_TYPE: &str = "postgres";
const KAFKA_TYPE: &str = "kafka";

/// A database or message broker that receives events.
#[derive(Clone, Debug)]
pub struct SinkConfig {
    pub name: String,
    pub kind: SinkKind,
}

#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "there are at most 15 sinks")]
pub enum SinkKind {
    Postgres(postgres::ConnectionOptions),
    Kafka(kafka::Options),
}

#[derive(Deserialize)]
struct KafkaSection {
    brokers: Vec<String>,
    topics: Vec<String>,
    tls: Option<bool>,
    compression: String,
}

/// Reads all sinks in file order.
pub(super) fn read_sinks(settings: &RawSettings) -> Result<Vec<SinkConfig>, Error> {
    let sink_names = settings.item_names(&SINK_SECTIONS);
    let webhook_names = settings.item_names(&WEBHOOK_SECTIONS);
    let count = sink_names.len() + webhook_names.len();
    if count > WEBHOOKS_AND_SINKS_MAX {
        let message = format!(
            "found {count} [[webhook]] and [[sink]] sections; at most {WEBHOOKS_AND_SINKS_MAX} are allowed in total"
        );
        return Err(settings.error_at("sink", message));
    }
    if let Some(name) = sink_names.iter().find(|name| webhook_names.contains(name)) {
        let message = format!("{name} is the name of a [[sink]] and of a [[webhook]]; rename the newer one");
        return Err(settings.error_at(&format!("{}.name", SINK_SECTIONS.item_key(name)), message));
    }
    sink_names.iter().map(|name| read_sink(settings, &SINK_SECTIONS.item_key(name))).collect()
}

/// Returns the only sink type that accepts the setting `name`, or `None` if every type accepts it.
fn sink_type_with_setting(name: &str) -> Option<&'static str> {
    match name {
        "name" | "type" => None,
        "url" => Some(POSTGRES_TYPE),
        _ => Some(KAFKA_TYPE),
    }
}

/// Returns whether `key` names a setting that does not apply to its sink's type, such as `brokers` in a
/// PostgreSQL sink.
pub(super) fn is_for_other_sink_type(settings: &RawSettings, key: &str) -> bool {
    let Some((sink, name)) = SINK_SECTIONS.split_key(key) else { return false };
    let sink_type = settings.parse_value(&format!("{}.type", SINK_SECTIONS.item_key(sink)), non_empty);
    sink_type_with_setting(name)
        .is_some_and(|accepting_type| sink_type.is_ok_and(|sink_type| sink_type != accepting_type))
}

fn read_sink(settings: &RawSettings, section: &str) -> Result<SinkConfig, Error> {
    let name = settings.parse_value(&format!("{section}.name"), consumer_name)?;
    let type_key = format!("{section}.type");
    let sink_type = settings.parse_value(&type_key, non_empty)?;
    let read_kind = match sink_type.as_str() {
        POSTGRES_TYPE => read_postgres,
        KAFKA_TYPE => read_kafka,
        _ => return Err(settings.invalid_value_error(&type_key)),
    };

    for setting in schema::setting_names(section) {
        let key = format!("{section}.{setting}");
        if let Some(accepting_type) = sink_type_with_setting(setting)
            && accepting_type != sink_type
            && settings.is_set(&key)
        {
            let message = format!(
                "`{key}` is a setting of {accepting_type} sinks, but this sink's type is {sink_type:?}; remove it or \
                 change `type`"
            );
            return Err(settings.error_at(&key, message));
        }
    }

    Ok(SinkConfig { name, kind: read_kind(settings, section)? })
}

fn read_postgres(settings: &RawSettings, section: &str) -> Result<SinkKind, Error> {
    let key = format!("{section}.url");
    let options = settings.parse_value(&key, Secret::deserialize)?.expose().parse();
    options.map(SinkKind::Postgres).map_err(|error| settings.error_at(&key, format!("`{key}`: {error}")))
}

fn read_kafka(settings: &RawSettings, section: &str) -> Result<SinkKind, Error> {
    let KafkaSection { brokers, topics, tls, compression } = settings.parse_section(section)?;
    let options = kafka::Options {
        brokers,
        topics: parse_topics(settings, &format!("{section}.topics"), &topics)?,
        compression: kafka::Compression::from_name(&compression)
            .ok_or_else(|| settings.invalid_value_error(&format!("{section}.compression")))?,
        tls: read_tls(settings, section, tls)?,
        sasl: read_sasl(settings, section)?,
    };

    options.validate().map_err(|kafka::InvalidOptions { key, message }| {
        let key = format!("{section}.{key}");
        settings.error_at(&key, format!("`{key}`: {message}"))
    })?;
    if !kafka::IS_COMPILED_IN {
        let message = format!(
            "`{section}.type` is \"kafka\", but this build of flashsale has no Kafka support; install a \
             package, or build with `cargo build --release --features kafka`"
        );
        return Err(settings.error_at(&format!("{section}.type"), message));
    }
    Ok(SinkKind::Kafka(options))
}

/// Parses `TYPE=TOPIC` pairs into a map from event type to Kafka topic.
fn parse_topics(
    settings: &RawSettings,
    key: &str,
    pairs: &[String],
) -> Result<BTreeMap<String, String>, Error> {
    let mut topics = BTreeMap::new();
    for pair in pairs {
        let (event_type, topic) = pair.split_once('=').ok_or_else(|| settings.invalid_value_error(key))?;
        let event_type = event_type.trim();
        if topics.insert(event_type.to_owned(), topic.trim().to_owned()).is_some() {
            let message = format!("`{key}` lists the type {event_type:?} twice; give each type one topic");
            return Err(settings.error_at(key, message));
        }
    }
    Ok(topics)
}

/// Reads a Kafka sink's TLS settings. Setting a PEM file enables TLS, so that a forgotten `tls = true` cannot
/// cause a plaintext connection.
fn read_tls(
    settings: &RawSettings,
    section: &str,
    tls_enabled: Option<bool>,
) -> Result<Option<kafka::TlsFiles>, Error> {
    let optional_path = |name: &str| {
        let key = format!("{section}.{name}");
        if tls_enabled == Some(false) && settings.is_set(&key) {
            let message = format!("`{key}` is set, but `tls` is false; remove one of them");
            return Err(settings.error_at(&key, message));
        }
        settings.is_set(&key).then(|| settings.resolve_path(&key)).transpose()
    };
    let tls = kafka::TlsFiles {
        ca: optional_path("ca")?,
        certificate: optional_path("certificate")?,
        key: optional_path("key")?,
    };
    Ok((tls_enabled == Some(true) || tls != kafka::TlsFiles::default()).then_some(tls))
}

fn read_sasl(settings: &RawSettings, section: &str) -> Result<Option<kafka::SaslCredentials>, Error> {
    let keys = ["mechanism", "username", "password"].map(|name| format!("{section}.sasl_{name}"));
    let Some(present_key) = keys.iter().find(|key| settings.is_set(key)) else { return Ok(None) };
    if let Some(absent_key) = keys.iter().find(|key| !settings.is_set(key)) {
        return Err(settings.missing_key_error(absent_key, present_key));
    }
    let [mechanism_key, username_key, password_key] = &keys;
    Ok(Some(kafka::SaslCredentials {
        mechanism: settings
            .parse_value(mechanism_key, non_empty)?
            .parse()
            .map_err(|_| settings.invalid_value_error(mechanism_key))?,
        username: settings.parse_value(username_key, non_empty)?,
        password: settings.parse_value(password_key, non_empty)?,
    }))
}
