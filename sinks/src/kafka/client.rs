//! A librdkafka producer: its configuration, and the translation of its errors.

use std::sync::Mutex;

use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::producer::{DeliveryResult, Producer as _, ProducerContext, ThreadedProducer};
use rdkafka::{ClientConfig, ClientContext};
use tokio::sync::mpsc;

use super::{Message, Options, SendError};

pub(super) type KafkaClient = ThreadedProducer<CallbackContext>;

/// A message's index in its batch, and the error if the broker did not store it.
pub(super) type DeliveryReport = (usize, Option<Code>);

const PRODUCER_SETTINGS: [(&str, &str); 11] = [
    ("enable.idempotence", "true"),
    ("acks", "all"),
    // Stop after the broker refuses a message. By default, librdkafka would send the partition's later
    // messages and leave a gap.
    ("enable.gapless.guarantee", "true"),
    // Messages never expire, because an expired message would leave a gap too. The caller has its own send
    // timeout, after which it discards the whole client.
    ("message.timeout.ms", "0"),
    // Maps keys to the same partitions as the Java client does.
    ("partitioner", "murmur2_random"),
    ("queue.buffering.max.kbytes", "32768"),
    // Keep record batches small, so that they stay under the broker's size limit. That limit applies to a
    // whole batch, and librdkafka does not split a refused batch.
    ("batch.size", "131072"),
    // Larger than any event, so that only the broker's size limit applies. The operator can raise that limit.
    ("message.max.bytes", "16777216"),
    // The next two timeouts are shorter than the caller's send timeout, so that librdkafka reports the cause
    // of a failure before the caller gives up.
    ("topic.metadata.propagation.max.ms", "5000"),
    ("socket.connection.setup.timeout.ms", "8000"),
    ("socket.keepalive.enable", "true"),
];

/// Creates a client, which connects in the background. It blocks while it reads the TLS files.
pub(super) fn create_client(client_id: &str, options: &Options) -> Result<KafkaClient, SendError> {
    let mut config = ClientConfig::new();
    for (key, value) in PRODUCER_SETTINGS {
        config.set(key, value);
    }
    config.set("client.id", client_id).set("compression.type", options.compression.as_str());
    let brokers = Vec::from_iter(options.broker_addresses()).join(",");
    config.set("bootstrap.servers", &brokers);

    let protocol = match (&options.sasl, &options.tls) {
        (None, None) => "PLAINTEXT",
        (None, Some(_)) => "SSL",
        (Some(_), None) => "SASL_PLAINTEXT",
        (Some(_), Some(_)) => "SASL_SSL",
    };
    config.set("security.protocol", protocol);

    if let Some(tls) = &options.tls {
        for (key, path) in [("ca", &tls.ca), ("certificate", &tls.certificate), ("key", &tls.key)] {
            let Some(path) = path else { continue };
            // Open the file here first, because OpenSSL's error for an unreadable file does not name the
            // file.
            std::fs::File::open(path).map_err(|error| {
                SendError::Refused(format!(
                    "cannot read {} ({error}); check the sink's `{key}`",
                    path.display()
                ))
            })?;
            config.set(format!("ssl.{key}.location"), path.to_string_lossy());
        }
        // Set a dummy password. Without it, OpenSSL would prompt on the terminal if the key is encrypted.
        config.set("ssl.key.password", "none");
    }

    if let Some(sasl) = &options.sasl {
        config.set("sasl.mechanism", sasl.mechanism.as_str());
        config.set("sasl.username", &sasl.username).set("sasl.password", &sasl.password);
    }

    config.create_with_context(CallbackContext { brokers, connection_error: Mutex::default() }).map_err(|error| {
        let reason = match error {
            // Use only the reason. The full text of a `KafkaError::ClientConfig` includes the setting's
            // value, which may be the password.
            KafkaError::ClientConfig(_, reason, ..) | KafkaError::ClientCreation(reason) => reason,
            error => error.to_string(),
        };
        SendError::Refused(format!(
            "cannot create the Kafka client ({reason}); `ca`, `certificate` and `key` must be unencrypted PEM files"
        ))
    })
}

/// Receives librdkafka's callbacks. It does not log errors, because the task that sends events to Kafka
/// already logs each outage once.
pub(super) struct CallbackContext {
    brokers: String,
    /// The latest connection error. It is cleared when the broker stores a message.
    connection_error: Mutex<Option<(Code, String)>>,
}

impl CallbackContext {
    fn connection_error(&self) -> std::sync::MutexGuard<'_, Option<(Code, String)>> {
        self.connection_error.lock().expect("no holder of the lock panics")
    }
}

impl ClientContext for CallbackContext {
    fn log(&self, _level: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::debug!(facility, "librdkafka: {message}");
    }

    fn error(&self, error: KafkaError, reason: &str) {
        // Strip librdkafka's " (after 5ms ...)" suffix, so that the text is the same for each retry.
        let reason = reason.rsplit_once(" (after ").map_or(reason, |(reason, _)| reason);
        let (code, reason) = match error.rdkafka_error_code().unwrap_or(Code::Unknown) {
            Code::AllBrokersDown => (Code::AllBrokersDown, format!("no response from {}", self.brokers)),
            // In TLS 1.3, the broker refuses a client certificate only after the handshake, so librdkafka
            // reports a transport error. Treat it as a TLS error.
            _ if reason.contains("SSL alert") => (Code::SSL, reason.to_owned()),
            code => (code, reason.to_owned()),
        };

        let mut latest = self.connection_error();
        // Keep the most informative error: a failed login or TLS handshake explains more than the
        // disconnections that follow it.
        let rank = |code| match code {
            Code::AllBrokersDown => 0,
            Code::Authentication | Code::SSL => 2,
            _ => 1,
        };
        if latest.as_ref().is_none_or(|(latest, _)| rank(code) >= rank(*latest)) {
            *latest = Some((code, reason));
        }
    }
}

impl ProducerContext for CallbackContext {
    type DeliveryOpaque = Box<(usize, mpsc::Sender<DeliveryReport>)>;

    fn delivery(&self, result: &DeliveryResult<'_>, opaque: Self::DeliveryOpaque) {
        let (index, report_sender) = *opaque;
        let error =
            result.as_ref().err().map(|(error, _)| error.rdkafka_error_code().unwrap_or(Code::Unknown));
        if error.is_none() {
            *self.connection_error() = None;
        }
        // The channel has room for every report, so this fails only if the receiver was dropped.
        let _ = report_sender.try_send((index, error));
    }
}

/// Returns whether a message failed only because an earlier failure stopped the client.
pub(super) fn is_caused_by_earlier_failure(code: Code) -> bool {
    matches!(code, Code::Fatal | Code::PurgeQueue | Code::PurgeInflight | Code::OutOfOrderSequenceNumber)
}

/// Explains why `message` failed with `code`.
pub(super) fn refusal_error(client: &KafkaClient, message: &Message<'_>, code: Code) -> SendError {
    let topic = message.topic;
    SendError::Refused(match (code, client.client().fatal_error()) {
        (Code::UnknownTopic | Code::UnknownTopicOrPartition | Code::UnknownPartition, _) => {
            format!("the Kafka topic {topic} does not exist; create it, or change the sink's `topics`")
        }
        (Code::MessageSizeTooLarge | Code::MessageBatchTooLarge, _) => {
            format!("a message is too large for the Kafka topic {topic}; raise the topic's max.message.bytes")
        }
        (Code::TopicAuthorizationFailed, _) => {
            format!("Kafka denied access to the topic {topic}; grant the sink's user Write on it")
        }
        (_, Some((Code::ClusterAuthorizationFailed, _))) => {
            "Kafka denied idempotent writes; grant the sink's user Write on its topics".to_owned()
        }
        (_, Some((_, reason))) if is_caused_by_earlier_failure(code) => {
            format!("the Kafka client stopped ({reason}); if this repeats, check the broker's log")
        }
        _ => format!("Kafka refused a message for the topic {topic} ({code}); check the broker's log"),
    })
}

/// Explains why `message` was not acknowledged in time.
pub(super) fn timeout_error(client: &KafkaClient, message: &Message<'_>) -> SendError {
    let unacknowledged = || {
        SendError::Unreachable(format!(
            "Kafka did not acknowledge a message for the topic {} in time; check that the brokers respond, that \
             each partition has a leader and min.insync.replicas, and whether the listener requires `tls` or SASL",
            message.topic
        ))
    };
    connection_error(client).unwrap_or_else(unacknowledged)
}

/// Explains the latest connection error. Returns `None` if there was none since the broker last stored a
/// message.
pub(super) fn connection_error(client: &KafkaClient) -> Option<SendError> {
    Some(match client.context().connection_error().as_ref()? {
        (Code::Authentication, reason) => SendError::Refused(format!(
            "Kafka refused the login ({reason}); check `sasl_mechanism`, `sasl_username` and `sasl_password`"
        )),
        (Code::SSL, reason) => SendError::Refused(format!(
            "TLS with Kafka failed ({reason}); check that `ca` has the broker's CA, that the broker's certificate \
             names its address, and whether the broker requires a `certificate`"
        )),
        (_, reason) => SendError::Unreachable(format!(
            "cannot reach Kafka ({reason}); check `brokers`, the broker's advertised.listeners, and whether the \
             listener requires `tls` or SASL"
        )),
    })
}
