//! Runs one node of a local cluster as a child process.

use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use relay::ProxyNetwork;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::timeout;

use super::{ClusterDir, Error};

/// How long a node may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// A handle to a node's process, which is killed on drop.
#[derive(Debug)]
pub struct NodeProcess {
    pub id: u64,
    pub http_address: SocketAddr,
    pub log_path: PathBuf,
    /// Whether the node reaches its peers through the relay.
    pub(super) is_relayed: bool,
    uses_tls: bool,
    child: Child,
    /// Keeps the node's stdin open. The node runs with `--leashed`, so it stops when its stdin is closed.
    _stdin: Option<ChildStdin>,
}

impl NodeProcess {
    /// Starts node `id` of the cluster in `directory`. `uses_tls` must match the configuration there.
    pub(super) fn start(
        directory: &ClusterDir,
        id: u64,
        http_address: SocketAddr,
        uses_tls: bool,
        relay: Option<&ProxyNetwork>,
    ) -> Result<NodeProcess, Error> {
        let spawn_error = |source| Error::NodeSpawn { node: id, source };
        let log_path = directory.log_path(id);
        let stderr = OpenOptions::new().create(true).append(true).open(&log_path);
        let stderr = stderr.map_err(Error::file(&log_path))?;

        let mut child = Command::new(std::env::current_exe().map_err(spawn_error)?)
            .arg("serve")
            .arg("--config")
            .arg(directory.config_path())
            .args(["--leashed", "--node", &id.to_string()])
            .envs(relay.into_iter().flat_map(|relay| relay.proxy_env_vars(id)))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(stderr)
            // Use a separate process group, so that Ctrl-C reaches only the parent, which then stops the
            // nodes gracefully.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(spawn_error)?;
        let stdin = child.stdin.take();
        Ok(NodeProcess {
            id,
            http_address,
            log_path,
            is_relayed: relay.is_some(),
            uses_tls,
            child,
            _stdin: stdin,
        })
    }

    /// Returns the process id, or `None` once the process has been reaped.
    pub fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    pub fn url(&self) -> String {
        let scheme = if self.uses_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.http_address)
    }

    pub async fn wait(&mut self) -> std::io::Result<ExitStatus> {
        self.child.wait().await
    }

    pub(super) async fn kill(&mut self) {
        self.send_signal(Signal::KILL);
        // SIGKILL cannot be ignored, so this needs no timeout. It fails only if the process was already reaped.
        let _ = self.wait().await;
    }

    /// Waits for a node that was told to stop. Returns whether it took too long, and was killed.
    pub(super) async fn wait_or_kill(&mut self) -> bool {
        let is_late = timeout(STOP_TIMEOUT, self.wait()).await.is_err();
        if is_late {
            self.kill().await;
        }
        is_late
    }

    /// Returns the error message at the end of the node's log. If there is none, returns "see" and the log's
    /// path.
    pub fn last_error(&self) -> String {
        let text = std::fs::read_to_string(&self.log_path).unwrap_or_default();
        let message = text.lines().rev().take(10).find_map(|line| line.strip_prefix("flashsale: "));
        message.map_or_else(|| format!("see {}", self.log_path.display()), str::to_owned)
    }

    pub fn send_signal(&self, signal: Signal) {
        let pid = self.child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        // Ignore errors, because the process may have exited already.
        let _ = pid.map(|pid| kill_process(pid, signal));
    }
}
