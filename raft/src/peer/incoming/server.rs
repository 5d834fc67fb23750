//! Accept loop for peer connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use telemetry::log_limiter::LogLimiter;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::PeerRequestHandler;
use super::pending_handshakes::{HandshakePermit, PendingHandshakes};
use super::session::{CloseReason, serve_connection};
use crate::peer::stream::{EstablishedConnection, FrameReader, HelloError, accept_hello};
use crate::peer::traffic_counters::increment;
use crate::peer::{Listener, Options, SplitStream, TrafficCounters};

/// Delay after an accept error. Such errors, like too many open files, are unlikely to clear immediately.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// A running server for peer requests. Dropping it does not stop it; call [`PeerServer::shutdown`].
#[derive(Debug)]
pub struct PeerServer {
    address: SocketAddr,
    counters: Arc<TrafficCounters>,
    stop: CancellationToken,
    accept_task: JoinHandle<()>,
}

/// An incoming connection that has completed the hello exchange, in which both nodes identify themselves.
type AcceptedConnection =
    EstablishedConnection<Box<dyn AsyncRead + Send + Unpin>, Box<dyn AsyncWrite + Send + Unpin>>;

/// State shared by the accept loop and its connections.
struct Acceptor<H> {
    handler: Arc<H>,
    options: Arc<Options>,
    counters: Arc<TrafficCounters>,
    stop: CancellationToken,
    connection_permits: Arc<Semaphore>,
    pending_handshakes: PendingHandshakes,
    tasks: TaskTracker,
    /// Rate limit for warnings that any remote host can trigger.
    log_limiter: Arc<LogLimiter>,
}

impl PeerServer {
    /// Starts serving peers on `listener`.
    ///
    /// # Errors
    /// Fails if the listener is not bound.
    pub fn start<H: PeerRequestHandler>(
        listener: Box<dyn Listener>,
        handler: Arc<H>,
        options: Options,
    ) -> io::Result<PeerServer> {
        let address = listener.address()?;
        let counters = Arc::<TrafficCounters>::default();
        let stop = CancellationToken::new();
        let acceptor = Acceptor {
            handler,
            counters: counters.clone(),
            stop: stop.clone(),
            connection_permits: Arc::new(Semaphore::new(options.incoming_connections_max)),
            pending_handshakes: PendingHandshakes::new(options.pending_handshakes_max),
            tasks: TaskTracker::new(),
            log_limiter: Arc::new(LogLimiter::new(Duration::from_secs(1))),
            options: Arc::new(options),
        };
        let accept_task = tokio::spawn(Arc::new(acceptor).run(listener));
        Ok(PeerServer { address, counters, stop, accept_task })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn counters(&self) -> &Arc<TrafficCounters> {
        &self.counters
    }

    /// Closes the listener and all connections, and waits for their tasks. Requests in flight get no
    /// response, even if [`PeerRequestHandler::call_inline`] produces one later. Their senders see a lost
    /// connection.
    pub async fn shutdown(self) {
        self.stop.cancel();
        if let Err(error) = self.accept_task.await {
            tracing::error!("the peer accept loop failed: {error}");
        }
    }
}

impl<H: PeerRequestHandler> Acceptor<H> {
    async fn run(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = self.stop.cancelled() => break,
            };
            match accepted {
                Ok((stream, address)) => self.accept(stream, address),
                Err(error) => {
                    self.warn_rate_limited(&format!("failed to accept a connection: {error}"));
                    tokio::select! {
                        () = sleep(ACCEPT_BACKOFF) => {}
                        () = self.stop.cancelled() => break,
                    }
                }
            }
        }
        drop(listener);
        self.tasks.close();
        self.tasks.wait().await;
    }

    fn warn_rate_limited(&self, message: &str) {
        if let Some(suppressed) = self.log_limiter.try_acquire() {
            tracing::warn!(suppressed, "{message}");
        }
    }

    fn accept(self: &Arc<Self>, stream: SplitStream, address: SocketAddr) {
        let Ok(connection_permit) = self.connection_permits.clone().try_acquire_owned() else {
            increment(&self.counters.connect_failures);
            let limit = self.options.incoming_connections_max;
            return self.warn_rate_limited(&format!(
                "closed a connection from {address}: the limit of {limit} connections is reached"
            ));
        };
        let Some(handshake_permit) = self.pending_handshakes.try_acquire(address.ip()) else {
            increment(&self.counters.connect_failures);
            let limit = self.options.pending_handshakes_max;
            return self.warn_rate_limited(&format!(
                "closed a connection from {address}: {limit} connections from this source have not completed \
                 the handshake"
            ));
        };
        self.tasks.spawn(Arc::clone(self).run_connection(
            stream,
            address,
            connection_permit,
            handshake_permit,
        ));
    }

    /// Performs the handshake and serves the connection until it closes.
    async fn run_connection(
        self: Arc<Self>,
        stream: SplitStream,
        address: SocketAddr,
        _connection_permit: OwnedSemaphorePermit,
        handshake_permit: HandshakePermit,
    ) {
        let established = self.handshake_with_timeout(stream).await;
        drop(handshake_permit);
        let established = match established {
            Ok(established) => established,
            Err(error) => {
                increment(&self.counters.connect_failures);
                return self.warn_rate_limited(&format!("rejected a connection from {address}: {error}"));
            }
        };

        increment(&self.counters.connects);
        let node = established.node;
        tracing::debug!(node, %address, "accepted");

        let handler = self.handler.clone();
        let options = self.options.clone();
        let counters = self.counters.clone();
        let log_limiter = self.log_limiter.clone();
        let reason = serve_connection(handler, established, options, counters, log_limiter, &self.stop).await;

        increment(&self.counters.disconnects);
        if reason.is_protocol_violation() {
            increment(&self.counters.protocol_violations);
        }

        // A normal close needs no warning, because `PeerPool::call_via_temporary_connection` closes its
        // connection after every call. If the peer went down, this node's outgoing connection logs that.
        if matches!(reason, CloseReason::Closed | CloseReason::Stopping) {
            tracing::debug!(node, %address, %reason, "closed");
            return;
        }
        self.warn_rate_limited(&format!("the connection from node {node} at {address} closed: {reason}"));
    }

    async fn handshake_with_timeout(&self, stream: SplitStream) -> Result<AcceptedConnection, HelloError> {
        let connect_timeout = self.options.connect_timeout;
        tokio::select! {
            result = timeout(connect_timeout, self.handshake(stream)) => result.unwrap_or(Err(HelloError::Timeout(connect_timeout))),
            () = self.stop.cancelled() => Err(HelloError::Closed),
        }
    }

    async fn handshake(&self, stream: SplitStream) -> Result<AcceptedConnection, HelloError> {
        let (SplitStream { reader, writer }, certificate) = match &self.options.tls {
            Some(tls) => tls.accept(stream).await.map(|(stream, certificate)| (stream, Some(certificate)))?,
            None => (stream, None),
        };
        let reader = FrameReader::new(reader, self.options.frame_bytes_max, self.counters.clone());
        accept_hello(reader, writer, &self.options, certificate.as_ref()).await
    }
}
