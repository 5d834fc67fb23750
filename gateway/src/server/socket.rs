//! Socket options for client connections.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;

/// `TCP_NOTSENT_LOWAT` in bytes. With the default of megabytes, a slow SSE client would receive a backlog of
/// stale events instead of the latest one.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 4 << 10;

/// Disables Nagle's algorithm and bounds unsent data. The kernel closes the connection if the client accepts
/// no data for `send_timeout`, so no task or timer is needed for that.
#[cfg(target_os = "linux")]
pub(super) fn configure(stream: &TcpStream, send_timeout: Duration) -> io::Result<()> {
    let socket = socket2::SockRef::from(stream);
    socket.set_tcp_user_timeout(Some(send_timeout))?;
    socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
    stream.set_nodelay(true)
}

/// Only disables Nagle's algorithm. Other platforms are for development, and get no send timeout or limit on
/// unsent data.
#[cfg(not(target_os = "linux"))]
pub(super) fn configure(stream: &TcpStream, _: Duration) -> io::Result<()> {
    stream.set_nodelay(true)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn unsent_data_is_bounded_when_client_does_not_read() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let client = TcpStream::connect(listener.local_addr().expect("an address")).await.expect("connected");
        socket2::SockRef::from(&client).set_recv_buffer_size(1).expect("minimum receive buffer");
        let (stream, _) = listener.accept().await.expect("accepted");
        configure(&stream, Duration::from_secs(30)).expect("a socket");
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
