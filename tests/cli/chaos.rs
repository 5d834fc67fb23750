//! Tests `flashsale chaos` against the cluster of a real `flashsale up`.

use std::future::ready;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use cluster::RunningCommand;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cli::cli_runner::{CliOutput, assert_usage_error, path_str, run_flashsale};
use crate::cli::up_command::{EXIT_TIMEOUT, UpProcess, has_exited, to_pid};

struct Playground {
    up: UpProcess,
    data_dir: PathBuf,
    token: String,
    _temp_dir: TempDir,
}

impl Playground {
    fn start(options: &[&str]) -> Playground {
        let temp_dir = tempfile::tempdir().expect("create temp dir");
        // The path of a socket cannot be this long.
        let data_dir = temp_dir.path().join("data".repeat(30));
        let up = UpProcess::start(&data_dir, options);

        let token = std::fs::read_to_string(data_dir.join("admin.token")).expect("read admin token");
        Playground { up, data_dir, token, _temp_dir: temp_dir }
    }

    fn chaos(&self, args: &str) -> CliOutput {
        let args = Vec::from_iter(args.split(' '));
        run_flashsale(&[&["chaos"], &args[..], &["--data", path_str(&self.data_dir)]].concat(), &[])
    }

    fn command(&self, args: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flashsale"));
        command.args(args.split(' ')).current_dir(&self.data_dir).env_clear();
        command.env("FLASHSALE_TOKEN", &self.token).env("FLASHSALE_URL", self.up.node_urls.join(","));
        command
    }

    fn json(&self, args: &str) -> Value {
        let run = CliOutput::from(self.command(&format!("{args} --json")).output().expect("run flashsale"));
        run.assert_success();
        run.json()
    }
}

#[tokio::test]
async fn rehearsal_passes_through_every_fault_of_its_leader() {
    let mut playground = Playground::start(&[]);
    playground.json("product put shoe.41 --name Shoe --price 900 --currency usd --stock 10000");
    let args = "rehearse --product shoe.41 --rate 10 --duration 5m --pay --config cluster.toml --json";
    let rehearsal = RunningCommand::spawn(&mut playground.command(args));
    let has_sold =
        || ready(playground.json("product show shoe.41")["current_stock"]["sold"].as_u64() > Some(0));
    cluster::wait_until("the rehearsal buys", Duration::from_secs(30), has_sold).await;

    for fault in ["kill", "pause", "isolate", "wipe", "stop"] {
        let outcome = playground.chaos(&format!("{fault} --leader-of shoe --json")).json();
        let node = &outcome["nodes"][0];
        assert_eq!(outcome["fault"], fault);
        playground.up.wait_for_stderr(&format!("chaos: node {node} is"));
        playground.up.wait_for_stderr("ms after the fault");

        let status = playground.json("cluster status");
        let nodes = status["nodes"].as_array().expect("nodes");
        assert!(nodes.iter().any(|it| it["reachable"] == false), "{fault}: {status}");
        assert_eq!(playground.data_dir.join(format!("node-{node}")).exists(), fault != "wipe");

        let undo = playground.chaos("undo");
        assert!(undo.status == 0 && undo.stdout.contains("all 3 nodes are healthy"), "{fault}: {undo:?}");
    }

    // The first URL is now a node whose copy lacks the last orders.
    playground.chaos("isolate 1").assert_success();
    let sold = || {
        playground.json(&format!("product show shoe.41 --url {}", playground.up.node_urls[1]))["current_stock"]["sold"].as_u64()
    };
    let sold_before = sold().map(|count| count + 5);
    cluster::wait_until("the others go on selling", Duration::from_secs(60), || ready(sold() > sold_before))
        .await;

    rehearsal.signal(Signal::INT);
    let run = rehearsal.wait().await;
    run.assert_success();
    let report = run.json();
    let results =
        report["verdict"]["guarantees"].as_array().expect("guarantees").iter().map(|it| &it["result"]);
    assert_eq!(json!(Vec::from_iter(results)), json!(vec!["held"; 5]), "{report}");

    assert_eq!(json!([report["sold"], report["audit"]["nodes"]]), json!([report["audit"]["orders"], 2]));

    let events = report["timeline"].as_array().expect("events");
    for kind in ["fault", "new_leader", "selling_again", "fault_ended"] {
        assert!(events.iter().any(|event| event["event"] == kind), "no {kind}: {report}");
    }
}

#[test]
fn unsafe_and_mistaken_faults_are_refused_and_ctrl_c_ends_a_broken_cluster() {
    let mut playground = Playground::start(&[]);
    assert_usage_error(&playground.chaos("kill 4"), &["node 4", "highest id is 3"]);
    assert_usage_error(&playground.chaos("kill --leader-of smaple"), &["smaple", "product list"]);

    assert_usage_error(&playground.chaos("kill --leader-of sample.9"), &["sample.9", "product list"]);

    playground.chaos("wipe 1").assert_success();
    playground.chaos("wipe 2").assert_one_line_error(1, &["could lose data", "node 1 is unreachable"]);
    playground.chaos("pause 1").assert_one_line_error(1, &["not running", "chaos undo"]);
    assert!(playground.data_dir.join("node-2").exists());

    // `up` stays although no node is left.
    playground.chaos("kill 2").assert_success();
    playground.chaos("kill 3").assert_success();
    playground.chaos("kill --leader-of sample").assert_one_line_error(1, &["no node is running"]);
    assert_eq!(playground.chaos("undo --json").json()["nodes"], json!([1, 2, 3]));

    let status = playground.json("cluster status");
    let pid = |node: &Value| to_pid(node["pid"].as_u64().and_then(|pid| pid.try_into().ok()).expect("a pid"));
    playground.up.node_pids = status["nodes"].as_array().expect("nodes").iter().map(pid).collect();
    playground.chaos("pause 2").assert_success();
    playground.up.signal(Signal::INT);
    let exit = playground.up.wait_for_exit(EXIT_TIMEOUT + Duration::from_secs(8));
    assert!(exit.is_some_and(|status| status.success()), "`up` must not wait for the paused node: {exit:?}");
    assert!(playground.up.node_pids.iter().all(|&node| has_exited(node)));

    playground.chaos("undo").assert_one_line_error(1, &["no `flashsale up` is running", "--data"]);
}

#[test]
fn only_copy_of_the_data_is_not_wiped() {
    let playground = Playground::start(&["--nodes", "1"]);
    playground.chaos("wipe 1").assert_one_line_error(1, &["only one replica"]);
    playground.chaos("isolate 1").assert_one_line_error(1, &["no peers"]);

    assert_eq!(playground.json("product show sample")["id"], "sample");
}
