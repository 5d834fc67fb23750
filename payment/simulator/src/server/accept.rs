//! The accept loop and graceful shutdown.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::connection;
use crate::provider::Provider;

/// Maximum number of open connections. Further ones wait in the listen backlog.
const CONNECTIONS_MAX: usize = 1_024;
/// Delay after a failed `accept`.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// Time allowed for connections to finish at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves until the provider stops. All connections are closed when it returns.
pub(crate) async fn serve(listener: TcpListener, provider: Arc<Provider>) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        tokio::select! {
            () = provider.stop.cancelled() => break,
            Some(_) = connections.join_next(), if connections.len() >= CONNECTIONS_MAX => {}
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => {
                    connections.spawn(connection::run(stream, Arc::clone(&provider)));
                }
                Err(error) => handle_accept_error(error).await,
            },
        }
    }
    drop(listener);
    let finished = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(DRAIN_TIMEOUT, finished).await.is_err() {
        tracing::warn!("drain timeout elapsed; closing the remaining connections");
        connections.shutdown().await;
    }
}

async fn handle_accept_error(error: io::Error) {
    if !matches!(error.kind(), io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset) {
        tracing::warn!(%error, "failed to accept a connection");
        tokio::time::sleep(ACCEPT_BACKOFF).await;
    }
}
