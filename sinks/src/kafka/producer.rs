//! Sends batches of messages to Kafka. Messages with the same topic and key are stored in order.

use std::collections::{BTreeSet, HashSet};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, Producer as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use super::Options;
use super::client::{self, KafkaClient};

const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between retries while librdkafka's queue is full. librdkafka does not signal free space.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Timeout of each blocking call in [`Producer::check_connection`].
const CONNECTION_CHECK_CALL_TIMEOUT: Duration = Duration::from_millis(200);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message<'a> {
    pub topic: &'a str,
    pub key: &'a str,
    pub headers: Vec<(&'static str, String)>,
    pub value: Vec<u8>,
}

/// A failed send. The text names the cause and the remedy, and has no secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Unreachable(String),
}

/// An idempotent producer that concurrent senders share. It connects on first use, and again after a failure.
pub struct Producer {
    shared: Arc<SharedProducerState>,
    /// Declared last, so that it is dropped after the current connection.
    _close_guard: WaitForCloseGuard,
}

struct SharedProducerState {
    client_id: String,
    options: Options,
    current_connection: Mutex<Option<Arc<Connection>>>,
    /// Never sends. Each connection holds a clone, so the channel stays open until all connections have
    /// closed. [`WaitForCloseGuard`] waits for that.
    keep_open_sender: std::sync::mpsc::Sender<Infallible>,
}

impl SharedProducerState {
    fn lock_connection(&self) -> MutexGuard<'_, Option<Arc<Connection>>> {
        self.current_connection.lock().expect("no holder of the lock panics")
    }

    fn connect(&self) -> Result<Arc<Connection>, SendError> {
        let mut current = self.lock_connection();
        if let Some(connection) = &*current {
            return Ok(Arc::clone(connection));
        }
        let connection = Connection(Some((
            client::create_client(&self.client_id, &self.options)?,
            self.keep_open_sender.clone(),
        )));
        Ok(Arc::clone(current.insert(Arc::new(connection))))
    }
}

impl Producer {
    pub fn new(client_id: String, options: Options) -> Producer {
        let (keep_open_sender, all_closed_rx) = std::sync::mpsc::channel();
        let shared = Arc::new(SharedProducerState {
            client_id,
            options,
            current_connection: Mutex::default(),
            keep_open_sender,
        });
        Producer { shared, _close_guard: WaitForCloseGuard(Mutex::new(all_closed_rx)) }
    }

    /// Sends the messages whose index is not in `stored_indexes`. Adds a message's index to `stored_indexes`
    /// once all in-sync replicas have stored it. To retry after an error, pass the same `messages` and
    /// `stored_indexes`.
    pub async fn send(
        &self,
        messages: &[Message<'_>],
        stored_indexes: &mut BTreeSet<usize>,
    ) -> Result<(), SendError> {
        // To keep the order, send the first message of each key, and send the rest only after those have
        // succeeded. The broker normally keeps the order itself: after it refuses a record batch, it refuses
        // all later ones. But it does so only in a partition that already has a message from this client.
        let mut seen_keys = HashSet::new();
        let (first_of_each_key, later_messages): (Vec<usize>, Vec<usize>) = (0..messages.len())
            .filter(|index| !stored_indexes.contains(index))
            .partition(|&index| seen_keys.insert((messages[index].topic, messages[index].key)));
        if first_of_each_key.is_empty() {
            return Ok(());
        }
        let mut attempt = self.begin_attempt().await?;
        let deadline = Instant::now() + SEND_TIMEOUT;
        for indexes in [first_of_each_key, later_messages] {
            send_all(attempt.connection.client(), messages, &indexes, stored_indexes, deadline).await?;
        }
        attempt.has_succeeded = true;
        Ok(())
    }

    /// Checks that a broker accepts the connection and the login, without sending a message.
    pub async fn check_connection(&self) -> Result<(), SendError> {
        let mut attempt = self.begin_attempt().await?;
        let deadline = Instant::now() + SEND_TIMEOUT;
        while Instant::now() < deadline {
            // Wait in short steps, because a blocking call cannot be cancelled at shutdown.
            let connection = Arc::clone(&attempt.connection);
            let is_connected = move || {
                connection.client().client().fetch_cluster_id(CONNECTION_CHECK_CALL_TIMEOUT).is_some()
            };
            if tokio::task::spawn_blocking(is_connected).await.unwrap_or(false) {
                attempt.has_succeeded = true;
                return Ok(());
            }
        }
        Err(client::connection_error(attempt.connection.client()).unwrap_or_else(|| {
            let text = "Kafka did not respond in time; check `brokers`, and whether the listener requires `tls` or SASL";
            SendError::Unreachable(text.to_owned())
        }))
    }

    async fn begin_attempt(&self) -> Result<SendAttempt<'_>, SendError> {
        let shared = Arc::clone(&self.shared);
        let connection = tokio::task::spawn_blocking(move || shared.connect())
            .await
            .map_err(|error| SendError::Unreachable(format!("cannot create the Kafka client: {error}")))??;
        Ok(SendAttempt { shared: &self.shared, connection, has_succeeded: false })
    }
}

/// Queues the messages at `indexes` in order, until a message cannot be queued, and waits for their delivery
/// reports.
async fn send_all(
    client: &KafkaClient,
    messages: &[Message<'_>],
    indexes: &[usize],
    stored_indexes: &mut BTreeSet<usize>,
    deadline: Instant,
) -> Result<(), SendError> {
    let (report_tx, mut delivery_reports) = mpsc::channel(indexes.len().max(1));
    let mut failures = Vec::new();
    let mut enqueue_failure = None;
    let enqueue_all = async {
        let report_tx = report_tx;
        for &index in indexes {
            if let Err(code) = enqueue(client, &messages[index], Box::new((index, report_tx.clone()))).await {
                enqueue_failure = Some((index, code));
                break;
            }
        }
    };

    // This ends once `enqueue_all` and every queued message have dropped their senders.
    let collect_reports = async {
        while let Some((index, error)) = delivery_reports.recv().await {
            match error {
                Some(code) => failures.push((index, code)),
                None => _ = stored_indexes.insert(index),
            }
        }
    };

    // A timeout needs no handling here: the check of `stored_indexes` below finds the unconfirmed messages.
    let _ = timeout_at(deadline, futures_util::future::join(enqueue_all, collect_reports)).await;

    failures.extend(enqueue_failure);
    if let Some((index, code)) =
        failures.into_iter().min_by_key(|&(index, code)| (client::is_caused_by_earlier_failure(code), index))
    {
        return Err(client::refusal_error(client, &messages[index], code));
    }
    match indexes.iter().find(|index| !stored_indexes.contains(index)) {
        Some(&index) => Err(client::timeout_error(client, &messages[index])),
        None => Ok(()),
    }
}

/// Adds `message` to the client's queue, waiting while the queue is full.
async fn enqueue(
    client: &KafkaClient,
    message: &Message<'_>,
    index_and_report_tx: Box<(usize, mpsc::Sender<client::DeliveryReport>)>,
) -> Result<(), Code> {
    let headers = message.headers.iter().map(|(key, value)| Header { key, value: Some(value) });
    let mut record = BaseRecord::with_opaque_to(message.topic, index_and_report_tx)
        .key(message.key)
        .payload(&message.value)
        .headers(headers.fold(OwnedHeaders::new_with_capacity(message.headers.len()), OwnedHeaders::insert));
    loop {
        let Err((error, unsent)) = client.send(record) else { return Ok(()) };
        record = unsent;
        match error.rdkafka_error_code() {
            Some(Code::QueueFull) => sleep(QUEUE_POLL_INTERVAL).await,
            code => return Err(code.unwrap_or(Code::Unknown)),
        }
    }
}

/// A send in progress. If it fails or is cancelled, later sends use a new connection. The old connection
/// discards its queue once the concurrent sends have finished.
struct SendAttempt<'a> {
    shared: &'a SharedProducerState,
    connection: Arc<Connection>,
    has_succeeded: bool,
}

impl Drop for SendAttempt<'_> {
    fn drop(&mut self) {
        if !self.has_succeeded {
            self.shared.lock_connection().take_if(|current| Arc::ptr_eq(current, &self.connection));
        }
    }
}

/// A Kafka client. Dropping it closes the client on a new thread, because closing waits for any DNS lookup in
/// progress.
struct Connection(Option<(KafkaClient, std::sync::mpsc::Sender<Infallible>)>);

impl Connection {
    fn client(&self) -> &KafkaClient {
        &self.0.as_ref().expect("only `drop` takes the client").0
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let client_and_sender = self.0.take();
        // If no thread can start, the closure is dropped here, which also closes the client.
        let _ =
            std::thread::Builder::new().name("kafka-close".to_owned()).spawn(move || drop(client_and_sender));
    }
}

/// Waits on drop, for a limited time, until every Kafka client has closed. Otherwise a client could still be
/// running when the process exits, and crash when OpenSSL frees its global state.
struct WaitForCloseGuard(Mutex<std::sync::mpsc::Receiver<Infallible>>);

impl Drop for WaitForCloseGuard {
    fn drop(&mut self) {
        if let Ok(all_closed_rx) = self.0.get_mut() {
            let _ = all_closed_rx.recv_timeout(CLOSE_TIMEOUT);
        }
    }
}
