//! The settings of a Kafka sink, and their validation.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::str::FromStr;

/// A pseudo event type that selects only the reservation events that create a hold.
pub const INVENTORY_RESERVED: &str = "inventory-reserved";

/// The keys of [`Options::topics`]: the event types and [`INVENTORY_RESERVED`].
pub const EVENT_TYPES: [&str; 15] = [
    "product",
    "adjustment",
    "reservation",
    "order",
    "refund",
    "dispute",
    "return",
    INVENTORY_RESERVED,
    "admission",
    "offer",
    "draw_win",
    "draw_loss",
    "withdrawal",
    "order_correction",
    "sale_cancellation",
];

/// The event types that are sent only if a topic is configured for them. They have no default topic, because
/// a missing topic stops the sink, and an operator who does not expect these events would not create one.
const OPT_IN_EVENT_TYPES: [&str; 5] = ["admission", "offer", "draw_win", "draw_loss", "withdrawal"];

/// Kafka's limit on the length of a topic name.
const TOPIC_CHARS_MAX: usize = 249;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Bootstrap addresses, each `HOST` or `HOST:PORT`.
    pub brokers: Vec<String>,
    /// The topic for each of the [`EVENT_TYPES`] to send. If the map is empty, every type that has a default
    /// topic is sent to that topic.
    pub topics: BTreeMap<String, String>,
    pub tls: Option<TlsFiles>,
    pub sasl: Option<SaslCredentials>,
    pub compression: Compression,
}

/// The codecs that librdkafka has without another library.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    #[default]
    Lz4,
    Snappy,
    None,
}

impl Compression {
    pub fn from_name(name: &str) -> Option<Compression> {
        let codecs = [Compression::Lz4, Compression::Snappy, Compression::None];
        codecs.into_iter().find(|codec| codec.as_str().eq_ignore_ascii_case(name.trim()))
    }

    /// Returns the codec's name in Kafka.
    pub fn as_str(self) -> &'static str {
        match self {
            Compression::Lz4 => "lz4",
            Compression::Snappy => "snappy",
            Compression::None => "none",
        }
    }
}

/// Paths of PEM files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificates to trust instead of the system's.
    pub ca: Option<PathBuf>,
    /// The client's certificate, for mutual TLS.
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct SaslCredentials {
    pub mechanism: SaslMechanism,
    pub username: String,
    pub password: String,
}

impl fmt::Debug for SaslCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslCredentials")
            .field("mechanism", &self.mechanism)
            .field("username", &self.username)
            .finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslMechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

impl SaslMechanism {
    /// Returns the mechanism's name in Kafka.
    pub fn as_str(self) -> &'static str {
        match self {
            SaslMechanism::Plain => "PLAIN",
            SaslMechanism::ScramSha256 => "SCRAM-SHA-256",
            SaslMechanism::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("unsupported SASL mechanism; use PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")]
pub struct UnknownSaslMechanism;

impl FromStr for SaslMechanism {
    type Err = UnknownSaslMechanism;

    fn from_str(text: &str) -> Result<SaslMechanism, UnknownSaslMechanism> {
        let name = text.trim().replace('_', "-");
        [SaslMechanism::Plain, SaslMechanism::ScramSha256, SaslMechanism::ScramSha512]
            .into_iter()
            .find(|mechanism| mechanism.as_str().eq_ignore_ascii_case(&name))
            .ok_or(UnknownSaslMechanism)
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {message}")]
pub struct InvalidOptions {
    /// The configuration key within the sink's section.
    pub key: &'static str,
    pub message: String,
}

impl Options {
    /// Runs the checks that do not require reading a file or contacting a broker.
    pub fn validate(&self) -> Result<(), InvalidOptions> {
        let invalid = |key, message: &str| Err(InvalidOptions { key, message: message.to_owned() });
        if self.broker_addresses().next().is_none() {
            return invalid("brokers", "list at least one broker, such as \"kafka-1:9092\"");
        }
        for address in self.broker_addresses() {
            check_address(address).or_else(|message| invalid("brokers", &message))?;
        }

        for (event_type, topic) in &self.topics {
            check_topic(event_type, topic).or_else(|message| invalid("topics", &message))?;
        }

        match &self.tls {
            Some(TlsFiles { certificate: Some(_), key: None, .. }) => {
                return invalid("key", "`certificate` needs its private key; set `key` to that PEM file");
            }
            Some(TlsFiles { certificate: None, key: Some(_), .. }) => {
                return invalid(
                    "certificate",
                    "`key` needs its certificate; set `certificate` to that PEM file",
                );
            }
            _ => {}
        }

        let Some(sasl) = &self.sasl else { return Ok(()) };
        for (key, value) in [("sasl_username", &sasl.username), ("sasl_password", &sasl.password)] {
            if value.is_empty() || value.contains('\0') {
                return invalid(key, "SASL needs a value that is not empty and has no NUL character");
            }
        }

        // A broker on this machine can be a proxy that adds TLS.
        let is_encrypted = self.tls.is_some() || self.broker_addresses().all(is_loopback);
        if sasl.mechanism == SaslMechanism::Plain && !is_encrypted {
            return invalid(
                "sasl_mechanism",
                "PLAIN would send the password in clear; set `tls = true`, or use SCRAM",
            );
        }
        Ok(())
    }

    /// Returns the topic for one of the [`EVENT_TYPES`], or `None` if that type is not sent.
    pub fn topic(&self, event_type: &str) -> Option<String> {
        match event_type {
            _ if !self.topics.is_empty() => self.topics.get(event_type).cloned(),
            _ if OPT_IN_EVENT_TYPES.contains(&event_type) => None,
            INVENTORY_RESERVED => Some(INVENTORY_RESERVED.to_owned()),
            // A consumer that ships the orders must see these, in order with them.
            "order_correction" | "sale_cancellation" => self.topic("order"),
            _ => Some(format!("flashsale.{event_type}")),
        }
    }

    /// Iterates over the brokers. An entry may be a comma-separated list, as in `bootstrap.servers`.
    pub(super) fn broker_addresses(&self) -> impl Iterator<Item = &str> {
        self.brokers
            .iter()
            .flat_map(|list| list.split(','))
            .map(str::trim)
            .filter(|address| !address.is_empty())
    }
}

fn split_address(address: &str) -> (&str, &str) {
    match address.rsplit_once(':') {
        Some(parts) if !address.ends_with(']') => parts,
        _ => (address, "9092"),
    }
}

fn is_loopback(address: &str) -> bool {
    let host = split_address(address).0.trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn check_address(address: &str) -> Result<(), String> {
    // This message omits the address, which may contain a password.
    if address.contains(['/', '@']) {
        return Err("write a broker as HOST:PORT, without a scheme or credentials; \
                    set `tls` and `sasl_mechanism` to choose the protocol"
            .to_owned());
    }

    let (host, port) = split_address(address);
    let is_valid_host = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(ip) => ip.parse::<Ipv6Addr>().is_ok(),
        None => is_valid_name(host),
    };

    if is_valid_host && port.parse::<u16>().is_ok_and(|port| port > 0) {
        return Ok(());
    }
    Err(format!(
        "{address:?} is not a broker address; write HOST:PORT, such as \"kafka-1:9092\" or \"[::1]:9092\""
    ))
}

fn check_topic(event_type: &str, topic: &str) -> Result<(), String> {
    if !EVENT_TYPES.contains(&event_type) {
        return Err(format!("unknown event type {event_type:?}; use one of {}", EVENT_TYPES.join(", ")));
    }
    if !is_valid_name(topic) || topic.len() > TOPIC_CHARS_MAX || matches!(topic, "." | "..") {
        return Err(format!(
            "{topic:?} is not a Kafka topic name; use 1 to {TOPIC_CHARS_MAX} ASCII letters, digits, '.', '_' and '-'"
        ));
    }
    Ok(())
}

fn is_valid_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(broker: &str) -> Options {
        Options { brokers: vec![broker.to_owned()], ..Options::default() }
    }

    fn invalid_key(options: &Options) -> &'static str {
        options.validate().expect_err("the options are invalid").key
    }

    #[test]
    fn brokers_are_hosts_with_optional_ports() {
        for broker in ["kafka", "kafka-1.example.net:9093", "10.0.0.1:9092", "[::1]", "[::1]:1", "a:1, b:2,"]
        {
            assert_eq!(options(broker).validate(), Ok(()), "{broker}");
        }
        for broker in
            ["", " , ", ":9092", "a:", "a:0", "a:65536", "::1", "[a]:1", "a b", "a:1,b:x", "SSL://a:1"]
        {
            assert_eq!(invalid_key(&options(broker)), "brokers", "{broker}");
        }
    }

    #[test]
    fn listed_topics_replace_the_defaults_and_are_checked() {
        let with_topic = |event_type: &str, topic: &str| Options {
            topics: [(event_type.to_owned(), topic.to_owned())].into(),
            ..options("kafka")
        };
        assert_eq!(options("kafka").topic("order").as_deref(), Some("flashsale.order"));
        assert_eq!(options("kafka").topic(INVENTORY_RESERVED).as_deref(), Some("inventory-reserved"));
        assert_eq!(with_topic("order", "shop.orders").topic("order").as_deref(), Some("shop.orders"));
        assert_eq!(with_topic("order", "shop.orders").topic("refund"), None);
        assert_eq!(options("kafka").topic("draw_loss"), None);
        for event_type in ["order_correction", "sale_cancellation"] {
            assert_eq!(options("kafka").topic(event_type).as_deref(), Some("flashsale.order"));
            assert_eq!(with_topic("order", "shop.orders").topic(event_type), None);
        }
        assert_eq!(with_topic("offer", "shop.offers").topic("offer").as_deref(), Some("shop.offers"));
        assert_eq!(with_topic("order", &"a".repeat(249)).validate(), Ok(()));
        for (event_type, topic) in
            [("orders", "a"), ("order", ""), ("order", ".."), ("order", "a b"), ("order", &"a".repeat(250))]
        {
            assert_eq!(invalid_key(&with_topic(event_type, topic)), "topics", "{event_type}={topic}");
        }
    }

    #[test]
    fn plain_password_leaves_the_machine_only_with_tls() {
        let sasl = SaslCredentials {
            mechanism: SaslMechanism::Plain,
            username: "shop".into(),
            password: "a".into(),
        };
        let with_plain = |broker| Options { sasl: Some(sasl.clone()), ..options(broker) };

        assert_eq!(invalid_key(&with_plain("localhost, kafka:9092")), "sasl_mechanism");
        assert_eq!(with_plain("localhost, [::1]:9092, 127.0.0.1").validate(), Ok(()));
        assert_eq!(Options { tls: Some(TlsFiles::default()), ..with_plain("kafka") }.validate(), Ok(()));
    }

    #[test]
    fn credentials_must_be_complete_and_are_never_printed() {
        let options_with_tls = |tls| Options { tls: Some(tls), ..options("kafka") };
        assert_eq!(
            invalid_key(&options_with_tls(TlsFiles { certificate: Some("a".into()), ..TlsFiles::default() })),
            "key"
        );
        assert_eq!(
            invalid_key(&options_with_tls(TlsFiles { key: Some("a".into()), ..TlsFiles::default() })),
            "certificate"
        );

        let mechanism = "scram_sha_512".parse().expect("case and separators do not matter");
        let options_with_password = |password: &str| Options {
            sasl: Some(SaslCredentials {
                mechanism,
                username: "shop".to_owned(),
                password: password.to_owned(),
            }),
            ..options("kafka")
        };
        assert_eq!(invalid_key(&options_with_password("")), "sasl_password");
        assert!(!format!("{:?}", options_with_password("hunter2")).contains("hunter2"));
        let error = options("shop:hunter2@kafka:9092").validate().expect_err("a broker has no credentials");
        assert!(!error.message.contains("hunter2"));
        assert_eq!("GSSAPI".parse::<SaslMechanism>(), Err(UnknownSaslMechanism));
    }
}
