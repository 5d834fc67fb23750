//! Socket options for client connections.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};

use super::arrival::UnreadInput;

/// Number of connections that the kernel queues until they are accepted, if `net.core.somaxconn` allows it. A
/// burst of clients would overflow tokio's default of 128. The dropped clients would retransmit their SYN a
/// second or more later, and so lose their place in the order of arrival.
const LISTEN_BACKLOG: u16 = 4_096;
/// Upper bound on the queued connections. BSD kernels queue half as many again as the backlog.
const QUEUED_CONNECTIONS_MAX: u64 = LISTEN_BACKLOG as u64 * 3 / 2 + 1;

/// A listener whose connections are configured by [`set_socket_options`]. They inherit the options from the
/// listening socket, which saves three system calls per connection.
pub(crate) struct ConfiguredListener<'l> {
    listener: &'l TcpListener,
    send_timeout: Duration,
    /// Number of connections still to be configured one by one, because the kernel may have queued them
    /// before the listening socket had the options.
    unconfigured_count: u64,
}

impl ConfiguredListener<'_> {
    pub(crate) fn new(listener: &TcpListener, send_timeout: Duration) -> ConfiguredListener<'_> {
        let configure_result = set_socket_options(listener, send_timeout)
            .and_then(|()| SockRef::from(listener).listen(LISTEN_BACKLOG.into()));
        let unconfigured_count = match configure_result {
            Ok(()) => LISTEN_BACKLOG.into(),
            Err(error) => {
                tracing::warn!(%error, "failed to configure a listening socket");
                u64::MAX
            }
        };
        ConfiguredListener { listener, send_timeout, unconfigured_count }
    }

    /// Accepts a connection. Cancel safe.
    pub(crate) async fn accept(&mut self, backlog: &UnreadInput) -> io::Result<(TcpStream, IpAddr)> {
        loop {
            let accepted = poll_fn(|context| {
                let result = self.listener.poll_accept(context);
                if result.is_pending() {
                    backlog.record_pending();
                }
                result
            });
            let (stream, peer) = accepted.await?;
            backlog.record_read(1, || QUEUED_CONNECTIONS_MAX);
            if self.unconfigured_count > 0 {
                self.unconfigured_count -= 1;
                if let Err(error) = set_socket_options(&stream, self.send_timeout) {
                    tracing::debug!(%error, "failed to configure an accepted socket");
                    continue;
                }
            }
            return Ok((stream, peer.ip()));
        }
    }
}

/// Disables Nagle's algorithm and bounds unsent data. On Linux, the kernel also closes the connection if the
/// client accepts no data for `send_timeout`, so the server needs no timer of its own.
fn set_socket_options(socket: &impl AsFd, send_timeout: Duration) -> io::Result<()> {
    platform::current().limit_unsent_data(socket.as_fd(), send_timeout)?;
    SockRef::from(socket).set_tcp_nodelay(true)
}

/// Returns whether the kernel has received data on `socket`. It asks the kernel directly, because under load
/// tokio reports the socket as readable much later.
pub(super) fn has_unread_data(socket: &impl AsFd) -> bool {
    SockRef::from(socket).peek(&mut [MaybeUninit::uninit()]).is_ok_and(|length| length > 0)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn unsent_data_is_bounded_when_client_does_not_read() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        // Turn off the per-connection setup, so that the connection has only the options that it inherits.
        let mut configured_listener = ConfiguredListener {
            unconfigured_count: 0,
            ..ConfiguredListener::new(&listener, Duration::from_secs(30))
        };
        let client = TcpStream::connect(listener.local_addr().expect("an address")).await.expect("connected");
        SockRef::from(&client).set_recv_buffer_size(1).expect("minimum receive buffer");
        let (stream, _) = configured_listener.accept(&UnreadInput::default()).await.expect("accepted");
        assert!(stream.nodelay().expect("a socket"));
        assert_eq!(
            SockRef::from(&stream).tcp_user_timeout().expect("a socket"),
            Some(Duration::from_secs(30))
        );
        let mut written = 0;
        let is_full = |error: &io::Error| error.kind() == io::ErrorKind::WouldBlock;
        // The socket stays unwritable once full, because the client never reads.
        while tokio::time::timeout(Duration::from_millis(200), stream.writable()).await.is_ok() {
            match stream.try_write(&[b'e'; 200]) {
                Ok(bytes) => written += bytes,
                Err(error) => assert!(is_full(&error), "{error}"),
            }
        }
        assert!((1..128 << 10).contains(&written), "{written} bytes");
    }
}
