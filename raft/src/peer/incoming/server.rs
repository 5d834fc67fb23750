//! Accept loop for peer connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::Handler;
use super::newcomers::{Newcomer, Newcomers};
use super::session::serve;
use crate::peer::counters::count;
use crate::peer::log_limit::LogLimit;
use crate::peer::stream::{FrameReader, Greeted, HelloError, admit};
use crate::peer::{Counters, Listener, Options, Stream};

/// Delay after an accept error, such as too many open files, that is unlikely to clear immediately.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Server for peer requests.
#[derive(Debug)]
pub struct Server;

/// Handle to a running server. Dropping it does not stop the server; call [`ServerHandle::shutdown`].
#[derive(Debug)]
pub struct ServerHandle {
    address: SocketAddr,
    counters: Arc<Counters>,
    stop: CancellationToken,
    accepting: JoinHandle<()>,
}

struct Accepting<H> {
    handler: Arc<H>,
    options: Arc<Options>,
    counters: Arc<Counters>,
    stop: CancellationToken,
    connections: Arc<Semaphore>,
    newcomers: Newcomers,
    tasks: TaskTracker,
    /// Limits warnings that any remote host can trigger.
    complaints: Arc<LogLimit>,
}

impl Server {
    /// Starts serving peers on `listener`.
    ///
    /// # Errors
    /// Fails if the listener is not bound.
    pub fn start<H: Handler>(
        listener: Box<dyn Listener>,
        handler: Arc<H>,
        options: Options,
    ) -> io::Result<ServerHandle> {
        let address = listener.address()?;
        let counters = Arc::<Counters>::default();
        let stop = CancellationToken::new();
        let accepting = Accepting {
            handler,
            counters: counters.clone(),
            stop: stop.clone(),
            connections: Arc::new(Semaphore::new(options.connections_max)),
            newcomers: Newcomers::new(options.newcomers_max),
            tasks: TaskTracker::new(),
            complaints: Arc::new(LogLimit::new(Duration::from_secs(1))),
            options: Arc::new(options),
        };
        let accepting = tokio::spawn(accepting.run(listener));
        Ok(ServerHandle { address, counters, stop, accepting })
    }
}

impl ServerHandle {
    /// Returns the listen address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the counters of the incoming connections.
    pub fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    /// Closes the listener and all connections, and waits for their tasks. In-flight requests are dropped and
    /// responses to inline calls are discarded, so their callers see a lost connection.
    pub async fn shutdown(self) {
        self.stop.cancel();
        if let Err(error) = self.accepting.await {
            tracing::error!("the peer accept loop failed: {error}");
        }
    }
}

impl<H: Handler> Accepting<H> {
    async fn run(self, mut listener: Box<dyn Listener>) {
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = self.stop.cancelled() => break,
            };
            match accepted {
                Ok((stream, address)) => self.accept(stream, address),
                Err(error) => {
                    self.complain(&format!("failed to accept a connection: {error}"));
                    tokio::select! {
                        () = sleep(ACCEPT_PAUSE) => {}
                        () = self.stop.cancelled() => break,
                    }
                }
            }
        }
        drop(listener);
        self.tasks.close();
        self.tasks.wait().await;
    }

    fn complain(&self, what: &str) {
        complain(&self.complaints, what);
    }

    fn accept(&self, stream: Stream, address: SocketAddr) {
        let Ok(permit) = self.connections.clone().try_acquire_owned() else {
            count(&self.counters.turned_away);
            let most = self.options.connections_max;
            return self.complain(&format!(
                "closed a connection from {address}: the limit of {most} connections is reached"
            ));
        };
        let Some(newcomer) = self.newcomers.let_in(address.ip()) else {
            count(&self.counters.turned_away);
            let most = self.options.newcomers_max;
            return self.complain(&format!(
                "closed a connection from {address}: {most} connections from this source have not completed \
                 the handshake"
            ));
        };
        let connection = Connection {
            handler: self.handler.clone(),
            address,
            options: self.options.clone(),
            counters: self.counters.clone(),
            stop: self.stop.clone(),
            complaints: self.complaints.clone(),
        };
        self.tasks.spawn(connection.run(stream, permit, newcomer));
    }
}

/// An incoming connection that has completed the hello.
type Accepted = Greeted<Box<dyn AsyncRead + Send + Unpin>, Box<dyn AsyncWrite + Send + Unpin>>;

/// An accepted connection with the server state that it needs.
struct Connection<H> {
    handler: Arc<H>,
    address: SocketAddr,
    options: Arc<Options>,
    counters: Arc<Counters>,
    stop: CancellationToken,
    complaints: Arc<LogLimit>,
}

impl<H: Handler> Connection<H> {
    /// Performs the handshake and serves the connection until it closes.
    async fn run(self, stream: Stream, _permit: OwnedSemaphorePermit, newcomer: Newcomer) {
        let address = self.address;
        let greeted = self.greeted(stream).await;
        drop(newcomer);
        let greeted = match greeted {
            Ok(greeted) => greeted,
            Err(error) => {
                count(&self.counters.turned_away);
                return complain(&self.complaints, &format!("rejected a connection from {address}: {error}"));
            }
        };
        count(&self.counters.connected);
        let node = greeted.node;
        tracing::debug!(node, %address, "accepted");
        let end = serve(self.handler, greeted, self.options, self.counters.clone(), &self.stop).await;
        count(&self.counters.disconnected);
        if end.is_malformed() {
            count(&self.counters.malformed);
        }
        complain(&self.complaints, &format!("the connection from node {node} at {address} closed: {end}"));
    }

    async fn greeted(&self, stream: Stream) -> Result<Accepted, HelloError> {
        let within = self.options.connect_timeout;
        tokio::select! {
            hello = timeout(within, self.hello(stream)) => hello.unwrap_or(Err(HelloError::Silent(within))),
            () = self.stop.cancelled() => Err(HelloError::Closed),
        }
    }

    async fn hello(&self, stream: Stream) -> Result<Accepted, HelloError> {
        let (Stream { reader, writer }, certificate) = match &self.options.tls {
            Some(tls) => tls.answer(stream).await.map(|(stream, shown)| (stream, Some(shown)))?,
            None => (stream, None),
        };
        let reader = FrameReader::new(reader, self.options.frame_bytes_max, self.counters.clone());
        admit(reader, writer, &self.options, certificate.as_ref()).await
    }
}

fn complain(complaints: &LogLimit, what: &str) {
    if let Some(held_back) = complaints.pass() {
        tracing::warn!(held_back, "{what}");
    }
}
