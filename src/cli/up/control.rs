//! The socket in `up`'s directory, through which `flashsale chaos` asks for faults. Each connection carries one line of
//! JSON in each direction.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use super::Fault;
use super::cluster_dir::CONTROL_SOCKET_FILE;

const LINE_BYTES_MAX: u64 = 64 << 10;
/// Keeps a client that sends nothing from blocking the others.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The shortest limit of a socket's path among the platforms.
const SOCKET_PATH_BYTES_MAX: usize = 103;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Inject {
        fault: Fault,
        target: Target,
    },
    /// Undoes the faults of one node, or of all.
    Undo {
        node: Option<u64>,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Target {
    Node(u64),
    /// The id of a product or a group.
    LeaderOf(String),
}

pub(crate) type Response = Result<Outcome, Refusal>;

/// What `up` has done. It is also the output of `chaos --json`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// `None` after an undo.
    pub(crate) fault: Option<Fault>,
    pub(crate) nodes: Vec<u64>,
    pub(crate) messages: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    pub(crate) message: String,
    pub(crate) is_usage_error: bool,
}

/// The listening socket, whose file is removed on drop.
pub(super) struct ControlSocket {
    listener: UnixListener,
    path: PathBuf,
}

impl ControlSocket {
    /// The caller must hold the lock of `directory`, because this replaces the socket of an earlier run.
    pub(super) fn bind(directory: &Path) -> io::Result<ControlSocket> {
        let path = directory.join(CONTROL_SOCKET_FILE);
        if path.exists() {
            std::fs::remove_file(&path)?;
        }

        let socket = ControlSocket { listener: with_short_path(directory, UnixListener::bind)?, path };
        std::fs::set_permissions(&socket.path, Permissions::from_mode(0o600))?;
        Ok(socket)
    }

    /// Waits for a client. This is safe to cancel.
    pub(super) async fn accept(&self) -> io::Result<Client> {
        Ok(Client(self.listener.accept().await?.0))
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        // A file that stays does no harm, because it refuses connections.
        let _ = std::fs::remove_file(&self.path);
    }
}

pub(super) struct Client(UnixStream);

impl Client {
    pub(super) async fn read_request(&mut self) -> io::Result<Request> {
        timeout(REQUEST_TIMEOUT, read_line(&mut self.0)).await?
    }

    pub(super) async fn respond(mut self, response: &Response) {
        // The user may have interrupted `chaos`.
        let _ = write_line(&mut self.0, response).await;
    }

    /// Returns once the client has gone.
    pub(super) async fn closed(&mut self) {
        let _ = self.0.read_u8().await;
    }
}

/// Connects to the `up` that runs in `directory`.
pub(crate) fn connect(directory: &Path) -> io::Result<UnixStream> {
    let stream = with_short_path(directory, std::os::unix::net::UnixStream::connect)?;
    stream.set_nonblocking(true)?;
    UnixStream::from_std(stream)
}

pub(crate) async fn call(mut stream: UnixStream, request: &Request) -> io::Result<Response> {
    write_line(&mut stream, request).await?;
    read_line(&mut stream).await
}

/// Calls `open` with a path of the socket. If the real one is too long, that path leads through a temporary link.
fn with_short_path<T>(directory: &Path, open: impl FnOnce(PathBuf) -> io::Result<T>) -> io::Result<T> {
    let path = directory.join(CONTROL_SOCKET_FILE);
    if path.as_os_str().len() <= SOCKET_PATH_BYTES_MAX {
        return open(path);
    }

    let temp_dir = tempfile::tempdir_in("/tmp")?;
    let link = temp_dir.path().join("up");
    std::os::unix::fs::symlink(std::path::absolute(directory)?, &link)?;
    open(link.join(CONTROL_SOCKET_FILE))
}

async fn write_line(stream: &mut UnixStream, value: &(impl Serialize + Sync)) -> io::Result<()> {
    let line = serde_json::to_string(value)? + "\n";
    stream.write_all(line.as_bytes()).await
}

async fn read_line<T: DeserializeOwned>(stream: &mut UnixStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream.take(LINE_BYTES_MAX)).read_line(&mut line).await?;
    Ok(serde_json::from_str(&line)?)
}
