//! Runs a flashsale node as a child process of a test.

use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::cli::{CliOutput, exit_code};
use crate::environment::flashsale_binary;
use crate::wait::{wait_until, wait_until_some};

/// Time allowed for a node to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Time allowed for a node to log an expected message.
const LOG_TIMEOUT: Duration = Duration::from_secs(60);

/// Length of the clock tick in which Linux reports CPU time.
const MILLIS_PER_TICK: u64 = 10;

/// The environment variable for `limits.threads`.
pub const THREADS_VARIABLE: &str = "FLASHSALE__LIMITS__THREADS";

/// A node running as a child process, killed on drop.
///
/// The node also exits when its stdin closes (the `--leashed` flag), so it never outlives the test process.
#[derive(Debug)]
pub struct Node {
    pub id: u64,
    pub http_address: SocketAddr,
    pub log_path: PathBuf,
    /// The binary for later starts.
    pub binary: PathBuf,
    /// Log filter directives added to the defaults.
    extra_log_filter: Option<&'static str>,
    /// Wrapper command and its arguments, or empty to run the binary directly.
    wrapper_command: Vec<String>,
    environment: Vec<(String, String)>,
    child: Option<(Child, ChildStdin)>,
}

impl Node {
    /// Creates a node without starting it.
    pub fn new(
        id: u64,
        http_address: SocketAddr,
        directory: &Path,
        extra_log_filter: Option<&'static str>,
    ) -> Node {
        // On any machine, three nodes cover each layout: several HTTP threads, one, and only the main thread.
        let thread_count = match id % 3 {
            1 => 3,
            2 => 2,
            _ => 1,
        };
        Node {
            id,
            http_address,
            log_path: directory.join(format!("node-{id}.log")),
            binary: flashsale_binary(),
            extra_log_filter,
            wrapper_command: Vec::new(),
            environment: vec![(THREADS_VARIABLE.to_owned(), thread_count.to_string())],
            child: None,
        }
    }

    pub fn start(&mut self, config_path: &Path) {
        assert!(self.child.is_none(), "node {} is already running", self.id);
        let log = OpenOptions::new().create(true).append(true).open(&self.log_path).expect("a log file");
        let mut command =
            serve_command(&self.wrapper_command, &self.binary, config_path, self.id, self.extra_log_filter);
        command.envs(self.environment.iter().cloned());
        let mut child = command.stderr(log).spawn().expect("binary starts");
        let stdin = child.stdin.take().expect("stdin is piped");
        self.child = Some((child, stdin));
    }

    /// Sets the wrapper command for later starts.
    pub fn set_wrapper_command(&mut self, wrapper_command: Vec<String>) {
        self.wrapper_command = wrapper_command;
    }

    /// Makes later starts run `binary`, such as that of a release.
    pub fn set_binary(&mut self, binary: &str) {
        // A wrapper command receives the current binary as its first argument, which `shift` drops.
        self.set_wrapper_command(
            ["/bin/sh", "-c", r#"shift; exec "$0" "$@""#, binary].map(String::from).into(),
        );
    }

    /// Adds environment variables for later starts.
    pub fn add_env(&mut self, environment: Vec<(String, String)>) {
        self.environment.extend(environment);
    }

    /// Adds one environment variable for later starts.
    pub fn set_env(&mut self, name: &str, value: impl ToString) {
        self.environment.push((name.to_owned(), value.to_string()));
    }

    /// Removes an environment variable for later starts.
    pub fn remove_env(&mut self, name: &str) {
        self.environment.retain(|(other, _)| other != name);
    }

    /// Returns the exit status if the process has exited, without blocking.
    pub fn try_wait(&mut self) -> Option<ExitStatus> {
        let (child, _) = self.child.as_mut().expect("the node was started");
        let status = child.try_wait().expect("child status is readable")?;
        self.child = None;
        Some(status)
    }

    /// Returns whether the node was started and has not been killed or waited for since.
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Kills the process with SIGKILL and waits for it.
    pub fn kill(&mut self) {
        let (mut child, _stdin) = self.child.take().expect("node is running");
        child.kill().expect("a child can be killed");
        child.wait().expect("killed child exits");
    }

    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("node is running").0.id()
    }

    pub fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.pid()).ok().and_then(Pid::from_raw).expect("a process id");
        kill_process(pid, signal).expect("a child can be signalled");
    }

    /// Returns the resident set size in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("process exists");
        let line =
            status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("status has a VmRSS line");
        let kib: u64 = line.trim().trim_end_matches("kB").trim().parse().expect("a number");
        kib << 10
    }

    /// Returns the user and system CPU time consumed.
    pub fn cpu_time(&self) -> Duration {
        let (user, kernel) = (self.proc_stat_field(14), self.proc_stat_field(15));
        Duration::from_millis((user + kernel) * MILLIS_PER_TICK)
    }

    /// Returns the number of minor page faults.
    pub fn minor_page_fault_count(&self) -> u64 {
        self.proc_stat_field(10)
    }

    /// Returns a field of `/proc/<pid>/stat`, numbered as in `proc_pid_stat(5)`.
    fn proc_stat_field(&self, field_number: usize) -> u64 {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid())).expect("process exists");
        // Field 2 is the command name in parentheses, which may contain spaces.
        let (_, fields) = stat.rsplit_once(')').expect("stat has a command name");
        fields.split_whitespace().nth(field_number - 3).and_then(|text| text.parse().ok()).expect("a number")
    }

    pub async fn wait_for_exit(&mut self) -> ExitStatus {
        let (mut child, _stdin) = self.child.take().expect("node is running");
        wait_until_some("the node exits", EXIT_TIMEOUT, || {
            std::future::ready(child.try_wait().expect("child status is readable"))
        })
        .await
    }

    /// Starts the node and waits for it to exit on its own. Its stderr is returned instead of being appended
    /// to its log.
    pub async fn run_until_exit(&mut self, config_path: &Path) -> CliOutput {
        let log_path = self.log_path.with_extension("failed-start.log");
        let (wrapper_command, environment) = (self.wrapper_command.clone(), self.environment.clone());
        let binary = self.binary.clone();
        let mut temporary = Node { log_path, binary, wrapper_command, environment, child: None, ..*self };
        temporary.start(config_path);
        let status = exit_code(temporary.wait_for_exit().await);
        let stderr = std::fs::read_to_string(&temporary.log_path).expect("log file is readable");
        std::fs::remove_file(&temporary.log_path).expect("log file still exists");
        CliOutput { status, stdout: String::new(), stderr }
    }

    /// Describes whether the node is running, was stopped by the test, or exited unexpectedly.
    pub fn describe_status(&mut self) -> String {
        match self.child.as_mut().map(|(child, _)| child.try_wait()) {
            None => "was killed or stopped by the test".to_owned(),
            Some(Ok(None)) => "is running".to_owned(),
            Some(Ok(Some(status))) => format!("EXITED UNEXPECTEDLY: {status}"),
            Some(Err(error)) => format!("has an unknown status: {error}"),
        }
    }

    pub fn log_tail(&self, line_count: usize) -> String {
        let text = std::fs::read_to_string(&self.log_path).unwrap_or_default();
        let all_lines: Vec<&str> = text.lines().collect();
        all_lines[all_lines.len().saturating_sub(line_count)..].join("\n")
    }

    pub fn log_bytes(&self) -> u64 {
        std::fs::metadata(&self.log_path).map_or(0, |log| log.len())
    }

    pub fn count_in_log(&self, needle: &str) -> usize {
        std::fs::read_to_string(&self.log_path).unwrap_or_default().matches(needle).count()
    }

    /// Returns the highest log index that any shard has purged. Needs `ClusterSettings::with_small_log`.
    pub fn purged_index(&self) -> u64 {
        let log = std::fs::read_to_string(&self.log_path).unwrap_or_default();
        // A log id reads `T1-N2.346`.
        let index = |line: &str| line.split_once("purge_upto: ")?.1.rsplit_once('.')?.1.parse().ok();
        log.lines().filter_map(index).max().unwrap_or(0)
    }

    pub async fn wait_for_log(&self, needle: &str) {
        let is_logged = || std::future::ready(self.count_in_log(needle) > 0);
        wait_until(&format!("node {} logs: {needle}", self.id), LOG_TIMEOUT, is_logged).await;
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.child.is_some() {
            self.kill();
        }
    }
}

/// Builds the `serve` command. It logs at the default level unless `FLASHSALE_LOG` or `extra_log_filter` is
/// set.
fn serve_command(
    wrapper_command: &[String],
    binary: &Path,
    config_path: &Path,
    id: u64,
    extra_log_filter: Option<&str>,
) -> Command {
    let mut command = match wrapper_command {
        [] => Command::new(binary),
        [first, rest @ ..] => {
            let mut command = Command::new(first);
            command.args(rest).arg(binary);
            command
        }
    };
    command.arg("serve").arg("--config").arg(config_path).args(["--leashed", "--node", &id.to_string()]);
    command.stdin(Stdio::piped()).stdout(Stdio::null());
    command.env_clear().env("RUST_BACKTRACE", "1");
    let filters = [
        std::env::var("FLASHSALE_LOG").ok(),
        extra_log_filter.map(|extra| format!("info,openraft=error,{extra}")),
    ];
    let filters: Vec<String> = filters.into_iter().flatten().collect();
    if !filters.is_empty() {
        command.env("RUST_LOG", filters.join(","));
    }
    command
}
