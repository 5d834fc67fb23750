//! A node as a child process.

use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::built::binary;
use crate::wait::until_some;

/// How long a node that was told to end may take.
const END_WITHIN: Duration = Duration::from_secs(20);

/// In what Linux counts a process's time.
const MILLIS_PER_TICK: u64 = 10;

/// A node as a child process. Dropped, it is killed; and it ends when the test's process does, however that ended, since
/// then its stdin does.
#[derive(Debug)]
pub struct Node {
    pub id: u64,
    pub http: SocketAddr,
    pub log: PathBuf,
    /// What it logs beside what an operator sees by default.
    also_logs: Option<&'static str>,
    /// What it is started by; nothing if it is started as it is.
    launcher: Vec<String>,
    /// What it is told beside its configuration.
    environment: Vec<(String, String)>,
    child: Option<(Child, ChildStdin)>,
}

/// How a process ended, and what it said.
#[derive(Debug)]
pub struct Exit {
    pub status: Option<i32>,
    pub stderr: String,
}

impl Node {
    /// A node that is not started yet.
    pub fn new(id: u64, http: SocketAddr, directory: &Path, also_logs: Option<&'static str>) -> Node {
        Node {
            id,
            http,
            log: directory.join(format!("node-{id}.log")),
            also_logs,
            launcher: Vec::new(),
            environment: Vec::new(),
            child: None,
        }
    }

    /// Starts it.
    pub fn start(&mut self, config: &Path) {
        assert!(self.child.is_none(), "node {} runs already", self.id);
        let log = OpenOptions::new().create(true).append(true).open(&self.log).expect("a log file");
        let mut command = serve(&self.launcher, config, self.id, self.also_logs);
        command.envs(self.environment.iter().cloned());
        let mut child = command.stderr(log).spawn().expect("the binary runs");
        let leash = child.stdin.take().expect("its stdin is ours");
        self.child = Some((child, leash));
    }

    /// From now on it is started by this command.
    pub fn launched_by(&mut self, launcher: Vec<String>) {
        self.launcher = launcher;
    }

    /// From now on it is started with this in its environment as well.
    pub fn told(&mut self, environment: Vec<(String, String)>) {
        self.environment.extend(environment);
    }

    /// How it ended, if it did so by itself.
    pub fn has_ended(&mut self) -> Option<ExitStatus> {
        let (child, _) = self.child.as_mut().expect("the node was started");
        let status = child.try_wait().expect("a child can be waited for")?;
        self.child = None;
        Some(status)
    }

    /// Whether it was started and not killed since.
    pub fn is_up(&self) -> bool {
        self.child.is_some()
    }

    /// Kills it in the middle of whatever it does.
    pub fn kill(&mut self) {
        let (mut child, _leash) = self.child.take().expect("the node runs");
        child.kill().expect("a child can be killed");
        child.wait().expect("what was killed ends");
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        let (child, _) = self.child.as_ref().expect("the node runs");
        let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(pid, signal).expect("a child can be signalled");
    }

    /// How much memory it has of the machine, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let (child, _) = self.child.as_ref().expect("the node runs");
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a process has memory");
        let kib: u64 = line.trim().trim_end_matches("kB").trim().parse().expect("a number");
        kib << 10
    }

    /// How long it has kept processors busy.
    pub fn cpu_time(&self) -> Duration {
        let (own, kernel) = (self.stat(14), self.stat(15));
        Duration::from_millis((own + kernel) * MILLIS_PER_TICK)
    }

    /// How often it touched a page that it had yet to be given, and that did not have to be read from a disk.
    pub fn page_faults(&self) -> u64 {
        self.stat(10)
    }

    /// A field by its number in `proc_pid_stat(5)`.
    fn stat(&self, field: usize) -> u64 {
        let (child, _) = self.child.as_ref().expect("the node runs");
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id())).expect("it runs");
        // The second is the name, which is in brackets and may have spaces.
        let (_, fields) = stat.rsplit_once(')').expect("a process has a name");
        fields.split_whitespace().nth(field - 3).and_then(|text| text.parse().ok()).expect("a number")
    }

    /// Waits until it has ended.
    pub async fn ended(&mut self) -> ExitStatus {
        let (mut child, _leash) = self.child.take().expect("the node runs");
        until_some("the node ends", END_WITHIN, || {
            std::future::ready(child.try_wait().expect("a child can be waited for"))
        })
        .await
    }

    /// Starts it, and waits until it has ended by itself. What it says goes beside its log.
    pub async fn run_to_its_end(&mut self, config: &Path) -> Exit {
        let log = self.log.with_extension("in-vain.log");
        let (launcher, environment) = (self.launcher.clone(), self.environment.clone());
        let mut vain = Node { log, launcher, environment, child: None, ..*self };
        vain.start(config);
        let status = vain.ended().await.code();
        let stderr = std::fs::read_to_string(&vain.log).expect("it was written");
        std::fs::remove_file(&vain.log).expect("nobody else removes it");
        Exit { status, stderr }
    }

    /// Whether it runs, and if not, whether that is the test's doing.
    pub fn condition(&mut self) -> String {
        match self.child.as_mut().map(|(child, _)| child.try_wait()) {
            None => "was killed or stopped by the test".to_owned(),
            Some(Ok(None)) => "runs".to_owned(),
            Some(Ok(Some(status))) => format!("ENDED, and not by the test: {status}"),
            Some(Err(error)) => format!("cannot be asked: {error}"),
        }
    }

    /// The end of its log.
    pub fn last_words(&self, lines: usize) -> String {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        let all: Vec<&str> = text.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    /// How long its log is.
    pub fn log_bytes(&self) -> u64 {
        std::fs::metadata(&self.log).map_or(0, |log| log.len())
    }

    /// How often its log has `words`.
    pub fn said(&self, words: &str) -> usize {
        std::fs::read_to_string(&self.log).unwrap_or_default().matches(words).count()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.child.is_some() {
            self.kill();
        }
    }
}

/// What it logs is what an operator sees by default, unless `FLASHSALE_LOG` or the test says otherwise.
fn serve(launcher: &[String], config: &Path, id: u64, also_logs: Option<&str>) -> Command {
    let mut command = match launcher {
        [] => Command::new(binary()),
        [first, rest @ ..] => {
            let mut command = Command::new(first);
            command.args(rest).arg(binary());
            command
        }
    };
    command.arg("serve").arg("--config").arg(config).args(["--leashed", "--node", &id.to_string()]);
    command.stdin(Stdio::piped()).stdout(Stdio::null());
    command.env_clear().env("RUST_BACKTRACE", "1");
    let filters =
        [std::env::var("FLASHSALE_LOG").ok(), also_logs.map(|also| format!("info,openraft=error,{also}"))];
    let filters: Vec<String> = filters.into_iter().flatten().collect();
    if !filters.is_empty() {
        command.env("RUST_LOG", filters.join(","));
    }
    command
}
