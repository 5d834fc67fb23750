//! Tests `flashsale demo` on small sales: with a waiting queue, with a draw, and with `--watch`, `--http2`,
//! `--batch` and `--faults`. The script `.ci/run` covers the demo's default options.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use procfs::process::Process;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr, Command};

use crate::cli::cli_runner::run_flashsale;
use crate::cli::up_command::to_pid;

/// Runs `flashsale demo --access MODE`, asserts that it succeeds, and returns its JSON report.
fn run_demo(access_mode: &str) -> Value {
    let run =
        run_flashsale(&["demo", "--access", access_mode, "--stock", "20", "--buyers", "200", "--json"], &[]);
    run.assert_success();
    let report = run.json();
    assert_eq!(json!([report["sold"], report["leader_kills"], report["audit"]["ok"]]), json!([20, 1, true]));
    assert_eq!(report["build"], if cfg!(debug_assertions) { "dev" } else { "release" });
    let access_mode_report = &report["access"];
    assert_eq!(
        json!([access_mode_report["mode"], access_mode_report["ok"], access_mode_report["bypassed"]]),
        json!([access_mode, true, 0])
    );
    assert!(report["refused"]["not_admitted"].as_u64() > Some(0), "{report}");
    report
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn queue_admits_buyers_until_the_stock_is_sold() {
    let queue_report = &run_demo("queue")["access"];
    assert_eq!(queue_report["joined"], 200);
    assert!(queue_report["selected"].as_u64() >= Some(20), "{queue_report}");
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn draw_offers_the_units_of_failed_payments_to_losers() {
    let draw_report = &run_demo("draw")["access"];
    assert_eq!(draw_report["selected"], 20);
    assert!(draw_report["offers"].as_u64() >= Some(2), "{draw_report}");
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn demo_with_fixed_rate_batches_sells_out_despite_a_leader_kill() {
    let args = ["demo", "--batch", "--rate", "5000", "--stock", "40", "--buyers", "2000", "--json"];
    let run = run_flashsale(&args, &[]);
    run.assert_success();
    let report = run.json();
    assert_eq!(json!([report["sold"], report["leader_kills"], report["unknown"]]), json!([40, 1, 0]));
    assert_eq!(json!([report["rate"]["offered"], report["batch"]["size"]]), json!([5000, 500]));
    assert!(report["attempts"].as_u64() >= Some(2000), "{report}");
    assert!((1..1000).contains(&report["batch"]["requests"].as_u64().expect("a count")), "{report}");
}

#[test]
fn demo_over_http2_survives_a_leader_kill_and_reports_the_latency_of_all_attempts() {
    let args = ["demo", "--http2", "--rate", "1000", "--stock", "20", "--buyers", "400", "--json"];
    let run = run_flashsale(&args, &[]);
    run.assert_success();

    let report = run.json();
    assert_eq!(
        json!([report["http2"], report["sold"], report["leader_kills"], report["unknown"]]),
        json!([true, 20, 1, 0])
    );
    assert!(report["excluded"].as_u64() > Some(0), "{report}");
    assert_eq!(report["measured_all"], report["attempts"]);
    assert!(report["latency_all_ms"]["max"].as_f64() >= report["latency_ms"]["max"].as_f64(), "{report}");
}

#[test]
fn demo_sells_its_stock_to_buyers_with_jwts() {
    for options in
        ["--http2 --rate 1000 --buyers 400", "--access queue --buyers 100", "--faults kill --buyers 100"]
    {
        let command = format!("demo --jwt --stock 20 --json {options}");
        let run = run_flashsale(&Vec::from_iter(command.split(' ')), &[]);
        run.assert_success();

        let report = run.json();
        assert_eq!(json!([report["sold"], report["leader_kills"], report["unknown"]]), json!([20, 1, 0]));
    }
}

fn event_kinds(report: &Value) -> Vec<&str> {
    report["timeline"]
        .as_array()
        .expect("events")
        .iter()
        .filter_map(|event| event["event"].as_str())
        .collect()
}

#[test]
fn demo_with_faults_ends_with_its_evidence_and_pass() {
    let run = run_flashsale(&["demo", "--faults", "isolate,wipe", "--stock", "20", "--buyers", "200"], &[]);
    run.assert_success();

    let mut rest = run.stdout.as_str();
    for text in [
        "\nbuild      ",
        "is isolated",
        "selling again",
        "all 3 nodes are healthy",
        "its data is deleted",
        "all 3 nodes are healthy",
        "ok  exactly the stock         20 of 20",
        "ok  every acknowledged order  all 20 orders",
        "ok  one charge each",
        "ok  equal replicas            3 replicas",
    ] {
        rest = rest.split_once(text).unwrap_or_else(|| panic!("`{text}` is missing: {}", run.stdout)).1;
    }
    assert!(rest.ends_with("\nPASS\n"), "{}", run.stdout);

    let notes = Vec::from_iter(run.stderr.lines().filter(|line| line.starts_with("fault ")));
    assert!(notes[0].starts_with("fault 1 of 2: ") && notes[0].contains("is isolated"), "{notes:?}");
    assert!(notes[1].starts_with("fault 2 of 2: ") && notes[1].contains("is deleted"), "{notes:?}");
}

#[test]
#[ignore = "run by .ci/slow-tests"]
fn demo_recovers_from_all_faults() {
    let run = run_flashsale(&["demo", "--faults", "all", "--buyers", "5000", "--json"], &[]);
    run.assert_success();

    let report = run.json();
    for kind in ["fault", "selling_again", "fault_ended", "healthy"] {
        assert!(
            event_kinds(&report).into_iter().filter(|event| *event == kind).count() >= 5,
            "{kind}: {report}"
        );
    }
}

/// Returns the running nodes of the demo whose `TMPDIR` is `directory`.
fn nodes_in(directory: &Path) -> impl Iterator<Item = Process> {
    let processes = procfs::process::all_processes().expect("read /proc").flatten();
    let directory = directory.to_str().expect("valid UTF-8");
    processes.filter(move |it| it.cmdline().is_ok_and(|args| args.concat().contains(directory)))
}

#[tokio::test]
async fn interrupted_demo_leaves_no_paused_node_behind() {
    let directory = tempfile::tempdir().expect("create temp dir");
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashsale"));
    command.args(["demo", "--faults", "pause,pause,pause"]).env_clear().env("TMPDIR", directory.path());
    command.env("FLASHSALE__STORAGE__SEGMENT_BYTES", "1048576").stdout(Stdio::null()).stderr(Stdio::null());
    let mut demo = command.kill_on_drop(true).spawn().expect("run flashsale");

    let node_states =
        || Vec::from_iter(nodes_in(directory.path()).filter_map(|node| Some(node.stat().ok()?.state)));
    cluster::wait_until("a node is paused", Duration::from_secs(60), || async {
        node_states().contains(&'T')
    })
    .await;
    kill_process(to_pid(demo.id().expect("the demo runs")), Signal::INT).expect("send SIGINT");

    assert_eq!(demo.wait().await.expect("the demo exits").code(), Some(1));
    assert!(node_states().is_empty(), "{:?}", node_states());
    assert_eq!(std::fs::read_dir(directory.path()).expect("a directory").count(), 0);
}

#[test]
fn demo_with_portable_platform_code_survives_a_leader_kill() {
    let args = ["demo", "--stock", "20", "--buyers", "200", "--json"];
    let run = run_flashsale(&args, &[("FLASHSALE_PLATFORM", "portable")]);
    run.assert_success();
    let report = run.json();
    assert_eq!(json!([report["sold"], report["leader_kills"], report["audit"]["ok"]]), json!([20, 1, true]));
    // An election that happens by itself adds events between these.
    let mut events = event_kinds(&report).into_iter();
    for kind in ["opening", "fault", "new_leader", "selling_again", "sold_out"] {
        assert!(events.any(|event| event == kind), "{kind}: {report}");
    }
    assert!(run.stderr.contains("the portable platform implementation"), "{}", run.stderr);
    let misspelled = run_flashsale(&args, &[("FLASHSALE_PLATFORM", "portabel")]);
    misspelled.assert_one_line_error(2, &["FLASHSALE_PLATFORM", "portabel", "`portable`"]);
}

/// A demo with `--watch`, which has printed its link to the console.
struct WatchedDemo {
    process: Child,
    stderr_lines: Lines<BufReader<ChildStderr>>,
    /// The test owns it, because a failed assertion kills the demo before the demo can delete its data.
    directory: tempfile::TempDir,
    url: String,
    token: String,
}

impl WatchedDemo {
    async fn start(options: &str) -> WatchedDemo {
        let directory = tempfile::tempdir().expect("create temp dir");
        let mut command = Command::new(cluster::flashsale_binary());
        command.args(["demo", "--json"]).args(options.split(' ')).env_clear();
        command.env("TMPDIR", directory.path()).env("FLASHSALE__STORAGE__SEGMENT_BYTES", "1048576");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().expect("run flashsale");

        let mut stderr_lines = BufReader::new(process.stderr.take().expect("stderr is piped")).lines();
        let link = loop {
            let line = stderr_lines.next_line().await.expect("valid UTF-8").expect("a link to the console");
            if let Some(link) = line.strip_prefix("open the console: ") {
                break link.to_owned();
            }
        };
        let (url, token) = link.split_once("/console#token=").expect("a link that signs in");
        WatchedDemo { process, stderr_lines, directory, url: url.to_owned(), token: token.to_owned() }
    }

    async fn stock(&self, http: &reqwest::Client) -> Value {
        let request = http.get(format!("{}/v1/products/demo-sneaker/stock", self.url));
        let response = request.bearer_auth(&self.token).send().await.expect("the console's node stays up");
        serde_json::from_slice(&response.bytes().await.expect("a body")).expect("valid JSON")
    }

    /// Asserts that the demo passes, and returns its report.
    async fn finish(mut self) -> Value {
        let output = self.process.wait_with_output().await.expect("the demo exits");
        assert!(output.status.success(), "{output:?}: {:?}", self.stderr_lines.next_line().await);
        serde_json::from_slice(&output.stdout).expect("one JSON object")
    }
}

/// The buyers who arrive during a stall are all served at once after it, faster than the demo can find the leader.
#[tokio::test]
async fn demo_keeps_units_for_after_the_kill_although_the_nodes_stall() {
    let demo = WatchedDemo::start("--watch=2s --stock 21 --buyers 105").await;
    let http = cluster::http_client_builder().build().expect("a client");
    cluster::wait_until("the sale has begun", Duration::from_secs(60), async || {
        demo.stock(&http).await["available"].as_u64().is_some_and(|units| units < 21)
    })
    .await;

    let nodes = Vec::from_iter(nodes_in(demo.directory.path()).filter_map(|node| Pid::from_raw(node.pid)));
    assert!(!nodes.is_empty());
    // On a busy machine, the demo may have killed one already.
    let signal_all = |signal| {
        for &node in &nodes {
            let _ = kill_process(node, signal);
        }
    };
    signal_all(Signal::STOP);
    cluster::let_time_pass(Duration::from_millis(1_500)).await;
    signal_all(Signal::CONT);

    let report = demo.finish().await;
    assert_eq!(json!([report["sold"], report["leader_kills"]]), json!([21, 1]));
    assert!(report["grants_before_kill"].as_u64() <= Some(14), "{report}");
    assert!(report["grants_after_kill"].as_u64() >= Some(7), "{report}");
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn watch_flag_sells_gradually_and_web_console_survives_a_leader_kill() {
    let demo = WatchedDemo::start("--watch=5s --stock 40 --buyers 200").await;
    let WatchedDemo { url, token, .. } = &demo;
    let http = cluster::http_client_builder().build().expect("a client");
    let pause = http.post(format!("{url}/v1/products/demo-sneaker/pause")).header("Idempotency-Key", "k");
    assert_eq!(pause.bearer_auth(token).send().await.expect("a response").status(), 403);

    let mut sold_counts = BTreeSet::new();
    // The leader is killed when 20 of the 40 units are sold. Stop polling before the last sale, because the
    // demo exits soon after it.
    while sold_counts.last() < Some(&32) {
        sold_counts.extend(demo.stock(&http).await["sold"].as_u64());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(sold_counts.len() >= 5, "{sold_counts:?}");

    let report = demo.finish().await;
    assert_eq!(json!([report["sold"], report["leader_kills"], report["audit"]["ok"]]), json!([40, 1, true]));
}
