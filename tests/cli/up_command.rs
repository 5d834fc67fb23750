//! Tests the startup and shutdown of `flashsale up`, which runs a local cluster as child processes.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::cli::cli_runner::{assert_usage_error, path_str, run_flashsale};

/// Time allowed for `up` to exit. It is well below the grace period after which `up` kills nodes that have
/// not stopped.
pub(super) const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A running `up` that has printed its `ready` line.
pub(super) struct UpProcess {
    child: Child,
    stdout: BufReader<ChildStdout>,
    pub(super) node_pids: Vec<Pid>,
    pub(super) node_urls: Vec<String>,
    /// The lines before `ready`.
    startup_output: String,
}

impl UpProcess {
    pub(super) fn start(data_dir: &Path, options: &[&str]) -> UpProcess {
        UpProcess::start_with_env(data_dir, options, &[])
    }

    fn start_with_env(data_dir: &Path, options: &[&str], env: &[(&str, &str)]) -> UpProcess {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flashsale"));
        command.args(["up", "--http-port", "0", "--data"]).arg(data_dir).args(options);
        // The Raft log's segment files are written in full when created, so small ones speed up startup.
        command.env_clear().env("FLASHSALE__STORAGE__SEGMENT_BYTES", "1048576").envs(env.iter().copied());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("run flashsale");
        let stdout = BufReader::new(child.stdout.take().expect("stdout is piped"));
        let mut up = UpProcess {
            child,
            stdout,
            node_pids: Vec::new(),
            node_urls: Vec::new(),
            startup_output: String::new(),
        };
        while !up.read_startup_line() {}
        up
    }

    /// Reads one line of stdout and returns whether it is the `ready` line.
    fn read_startup_line(&mut self) -> bool {
        let mut line = String::new();
        assert!(
            self.stdout.read_line(&mut line).expect("valid UTF-8") > 0,
            "`up` exited before it was ready"
        );
        self.node_pids.extend(parse_pid(&line));
        if let Some(rest) = line.strip_prefix("node ") {
            self.node_urls.extend(rest.split_whitespace().nth(1).map(str::to_owned));
        }
        self.startup_output += &line;
        line == "ready\n"
    }

    pub(super) fn signal(&self, signal: Signal) {
        kill_process(to_pid(self.child.id()), signal).expect("send signal");
    }

    pub(super) fn wait_for_stderr(&mut self, expected: &str) {
        let mut output = String::new();
        let stderr = self.child.stderr.as_mut().expect("stderr is piped");
        let mut byte = [0];
        while !output.contains(expected) {
            let bytes_read = stderr.read(&mut byte).expect("valid UTF-8");
            assert!(bytes_read > 0, "`up` exited without printing `{expected}`: {output}");
            output.push(char::from(byte[0]));
        }
    }

    pub(super) fn wait_for_exit(&mut self, timeout: Duration) -> Option<ExitStatus> {
        poll_until(timeout, || self.child.try_wait().expect("wait for child process"))
    }
}

impl Drop for UpProcess {
    fn drop(&mut self) {
        // Kill the nodes too. A node normally exits when `up` does, because the node's stdin closes, but a
        // suspended node does not notice that.
        let _ = self.child.kill();
        let _ = self.child.wait();
        for &node in &self.node_pids {
            let _ = kill_process(node, Signal::KILL);
        }
    }
}

fn poll_until<T>(timeout: Duration, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let result = poll();
        if result.is_some() || start.elapsed() > timeout {
            return result;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub(super) fn to_pid(id: u32) -> Pid {
    i32::try_from(id).ok().and_then(Pid::from_raw).expect("valid process id")
}

/// Parses the process id from a line like `node 1  http://…  pid 7  log …`.
fn parse_pid(line: &str) -> Option<Pid> {
    let mut tokens = line.split_whitespace().skip_while(|word| *word != "pid");
    tokens.nth(1)?.parse().ok().map(to_pid)
}

/// Returns whether a process has exited. A zombie counts, because some environments never reap orphans.
pub(super) fn has_exited(process: Pid) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", process.as_raw_nonzero()));
    stat.map_or(true, |stat| stat.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with('Z')))
}

/// Returns the scheduling policy of a process's main thread, numbered as in sched(7).
fn scheduling_policy(process: Pid) -> Option<u32> {
    let process = procfs::process::Process::new(process.as_raw_nonzero().get()).expect("process exists");
    process.stat().expect("read process stat").policy
}

#[test]
fn nodes_use_batch_scheduling() {
    const SCHED_BATCH: u32 = 3;
    let directory = tempfile::tempdir().expect("create temp dir");
    let up = UpProcess::start(&directory.path().join("data"), &[]);
    assert_eq!(
        up.node_pids.iter().map(|&node| scheduling_policy(node)).collect::<Vec<_>>(),
        [Some(SCHED_BATCH); 3]
    );
}

#[test]
fn nodes_inherit_the_platform_environment_variable() {
    let directory = tempfile::tempdir().expect("create temp dir");
    let env = [("FLASHSALE_PLATFORM", "portable")];
    let up = UpProcess::start_with_env(&directory.path().join("data"), &["--nodes", "1"], &env);
    let log = std::fs::read_to_string(format!("/proc/{}/fd/2", up.node_pids[0].as_raw_nonzero()));
    assert!(log.expect("read the node's log").contains(r#"platform="portable""#));
}

#[test]
fn second_interrupt_kills_hung_node() {
    let directory = tempfile::tempdir().expect("create temp dir");
    let mut up = UpProcess::start(&directory.path().join("data"), &[]);
    assert_eq!(up.node_pids.len(), 3);
    kill_process(up.node_pids[0], Signal::STOP).expect("send SIGSTOP");
    up.signal(Signal::INT);
    up.wait_for_stderr("stopping");
    assert!(up.wait_for_exit(Duration::from_millis(300)).is_none(), "`up` should wait for the hung node");
    up.signal(Signal::INT);
    let status = up.wait_for_exit(EXIT_TIMEOUT).expect("`up` exits promptly");
    assert_eq!(status.code(), Some(0));
    for &node in &up.node_pids {
        assert!(
            poll_until(EXIT_TIMEOUT, || has_exited(node).then_some(())).is_some(),
            "a node outlived `up`: {node:?}"
        );
    }
}

#[test]
fn tls_nodes_are_verified_with_generated_ca() {
    let directory = tempfile::tempdir().expect("create temp dir");
    let data_dir = directory.path().join("data");
    let mut up = UpProcess::start(&data_dir, &["--tls"]);
    assert!(up.node_urls[0].starts_with("https://127.0.0.1:"), "{}", up.node_urls[0]);
    let token = std::fs::read_to_string(data_dir.join("admin.token")).expect("read admin token");
    let audit = |args: &[&str]| {
        run_flashsale(&[&["audit", "--url"], args].concat(), &[("FLASHSALE_TOKEN", token.trim())])
    };
    let [ca, not_a_ca] = ["ca.crt", "node-1.crt"].map(|name| data_dir.join("tls").join(name));
    let audit_with_ca = audit(&[&up.node_urls[0], "--ca", path_str(&ca)]);
    assert_eq!((audit_with_ca.status, audit_with_ca.stderr.as_str()), (0, ""));
    audit(&[&up.node_urls[0], "--ca", path_str(&not_a_ca)])
        .assert_fails(1, "pass the cluster's CA certificate with --ca");
    audit(&[&up.node_urls[0].replace("https", "http")]).assert_fails(2, "https://");
    up.signal(Signal::INT);
    assert!(up.wait_for_exit(2 * EXIT_TIMEOUT).is_some_and(|status| status.success()));
}

#[test]
fn draw_randomness_beacon_changes_only_with_the_fresh_flag() {
    let directory = tempfile::tempdir().expect("create temp dir");
    let data_dir = directory.path().join("data");
    let beacon_chains = [&["--nodes", "1"][..], &[], &["--nodes", "1", "--fresh"]].map(|options| {
        let mut up = UpProcess::start(&data_dir, options);
        up.signal(Signal::INT);
        assert!(up.wait_for_exit(2 * EXIT_TIMEOUT).is_some());
        let info = std::fs::read(data_dir.join("beacon.json")).expect("read the chain file");
        draw::BeaconChain::from_info_json(&info).expect("a valid chain")
    });
    assert_eq!(beacon_chains[0], beacon_chains[1]);
    assert_ne!(beacon_chains[1], beacon_chains[2]);
}

#[test]
fn cluster_size_changes_only_with_the_fresh_flag() {
    let directory = tempfile::tempdir().expect("create temp dir");
    let data_dir = directory.path().join("data");
    for (options, size) in [(&["--nodes", "4"][..], 4), (&["--nodes", "1", "--fresh", "--tls"], 1), (&[], 1)]
    {
        let mut up = UpProcess::start(&data_dir, options);
        assert_eq!(up.node_pids.len(), size);
        up.signal(Signal::INT);
        if size == 1 {
            up.wait_for_stderr("no failover");
            up.wait_for_stderr("test build with fault injection");
        }
        assert!(up.wait_for_exit(2 * EXIT_TIMEOUT).is_some_and(|status| status.success()));
        let resize = |nodes| {
            run_flashsale(&["up", "--http-port", "0", "--data", path_str(&data_dir), "--nodes", nodes], &[])
        };
        assert_usage_error(&resize("3"), &[&format!("a {size}-node cluster"), "--fresh", "flashsale backup"]);
    }
}

#[tokio::test]
async fn printed_links_open_the_console_and_the_configured_sale_page() {
    let directory = tempfile::tempdir().expect("create temp dir");
    let data_dir = directory.path().join("data");
    let env =
        [("FLASHSALE__SHOP__COLOR", "#0A5"), ("FLASHSALE__SHOP__CHECKOUT_URL", "https://shop.example/pay")];
    let up = UpProcess::start_with_env(&data_dir, &["--nodes", "1"], &env);
    let http = cluster::http_client_builder().build().expect("a client");
    let token = std::fs::read_to_string(data_dir.join("viewer.token")).expect("read viewer token");
    let get = async |path: &str| {
        let response = http.get(format!("{}{path}", up.node_urls[0])).bearer_auth(token.trim()).send().await;
        response
            .and_then(|response| response.error_for_status())
            .expect("a success")
            .text()
            .await
            .expect("a body")
    };
    for path in ["/console", "/shop/sample"] {
        assert!(up.startup_output.contains(&format!("{}{path}", up.node_urls[0])), "{}", up.startup_output);
        assert!(get(path).await.contains("<script"));
    }
    let sale: Value = serde_json::from_str(&get("/v1/shop/sample").await).expect("valid JSON");
    assert_eq!(
        json!([sale["identity"], sale["payment_form"], sale["shop"]["color"], sale["shop"]["checkout_url"]]),
        json!(["test", "test_cards", "#00aa55", "https://shop.example/pay"])
    );

    let env = [("FLASHSALE__AUTH__BUYERS", "service")];
    let mut up = UpProcess::start_with_env(&directory.path().join("service"), &["--nodes", "1"], &env);
    up.wait_for_stderr("the sale page is off");
    assert!(!up.startup_output.contains("/shop/"), "{}", up.startup_output);
}

#[tokio::test]
async fn payment_provider_events_are_polled_every_few_seconds() {
    let directory = tempfile::tempdir().expect("create temp dir");
    let data_dir = directory.path().join("data");
    let up = UpProcess::start(&data_dir, &["--nodes", "1"]);
    let token = std::fs::read_to_string(data_dir.join("admin.token")).expect("read admin token");
    let http = cluster::http_client_builder().build().expect("a client");
    cluster::wait_until("each of the four accounts is polled twice", Duration::from_secs(30), || async {
        let response =
            http.get(format!("{}/metrics", up.node_urls[0])).bearer_auth(token.trim()).send().await;
        let metrics = response.expect("a response").text().await.expect("a body");
        let metric_prefix = "flashsale_payment_event_polls_total{result=\"completed\"} ";
        metrics.lines().find_map(|line| line.strip_prefix(metric_prefix)?.parse::<u64>().ok()) >= Some(8)
    })
    .await;
}
