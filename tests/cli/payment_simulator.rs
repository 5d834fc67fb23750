//! Tests the `flashsale simulator` process (a simulated Stripe), including the simulator's clock.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use cluster::http_client_builder;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::cli::cli_runner::{path_str, windows_encodings};

/// 2026-11-27T18:00:00Z, in milliseconds.
const START_MS: i64 = 1_795_802_400_000;
/// 2026-01-01T00:00:00Z, which is earlier than any run of these tests.
const PAST_MS: i64 = 1_767_225_600_000;
const WEEK_MS: i64 = 7 * 24 * 60 * 60 * 1_000;

/// A running simulator. `ready_line` is the line of JSON that it prints once it is ready for requests.
struct SimulatorProcess {
    child: Child,
    ready_line: Value,
}

impl SimulatorProcess {
    fn start(data_dir: &Path, options: &[&str]) -> SimulatorProcess {
        let mut command = Command::new(env!("CARGO_BIN_EXE_flashsale"));
        command.args(["simulator", "--port", "0", "--json", "--data"]).arg(data_dir).args(options);
        let mut child = command.env_clear().stdout(Stdio::piped()).spawn().expect("run flashsale");
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("stdout is piped"))
            .read_line(&mut line)
            .expect("valid UTF-8");
        let ready_line = serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line:?}"));
        SimulatorProcess { child, ready_line }
    }

    /// Stops the simulator gracefully.
    fn stop(mut self) {
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw).expect("valid process id");
        kill_process(pid, Signal::TERM).expect("send SIGTERM");
        assert!(self.child.wait().expect("wait for child process").success());
    }

    /// Sends a GET to `path`, or a POST if `form` is given. Returns the status and the JSON body.
    async fn send(&self, path: &str, form: Option<&'static str>) -> (u16, Value) {
        let url = format!("{}{path}", self.ready_line["url"].as_str().expect("ready line has a URL"));
        let http = http_client_builder().build().expect("build HTTP client");
        let request = match form {
            Some(form) => {
                http.post(url).header("content-type", "application/x-www-form-urlencoded").body(form)
            }
            None => http.get(url),
        };
        let key = self.ready_line["accounts"][0]["secret_key"].as_str().expect("ready line has a secret key");
        let response = request.bearer_auth(key).send().await.expect("request succeeds");
        let status = response.status().as_u16();
        (status, serde_json::from_str(&response.text().await.expect("valid UTF-8")).expect("valid JSON"))
    }

    async fn clock(&self) -> Value {
        self.send("/_simulator/clock", None).await.1
    }
}

impl Drop for SimulatorProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn frozen_clock_json(now_ms: i64) -> Value {
    json!({ "now_ms": now_ms, "virtual": true })
}

#[tokio::test]
async fn virtual_clock_moves_only_when_advanced() {
    let data_dir = tempfile::tempdir().expect("create temp dir");
    let simulator = SimulatorProcess::start(data_dir.path(), &["--virtual-clock=2026-11-27T18:00:00Z"]);
    assert_eq!(simulator.ready_line["clock"], frozen_clock_json(START_MS));
    let authorization_form = "amount=2000&currency=usd&capture_method=manual&payment_method_types[]=card\
                &payment_method=pm_card_visa&confirm=true";
    let (status, intent) = simulator.send("/v1/payment_intents", Some(authorization_form)).await;
    assert_eq!((status, &intent["status"]), (200, &Value::from("requires_capture")), "{intent}");
    assert_eq!(intent["created"], START_MS / 1_000);
    assert_eq!(simulator.clock().await, frozen_clock_json(START_MS), "the clock should be frozen");

    let (status, advanced) = simulator.send("/_simulator/clock/advance", Some("seconds=604800")).await;
    assert_eq!((status, advanced), (200, frozen_clock_json(START_MS + WEEK_MS)));
    let path = format!("/v1/payment_intents/{}", intent["id"].as_str().expect("valid id"));
    let (_, expired) = simulator.send(&path, None).await;
    assert_eq!(expired["cancellation_reason"], "expired", "{expired}");
    simulator.stop();

    // The authorization's expiry was recorded a week after the start, and a restarted clock never goes back
    // before the last recorded time.
    let restarted = SimulatorProcess::start(data_dir.path(), &["--virtual-clock=2026-11-27T18:00:00Z"]);
    assert_eq!(restarted.ready_line["clock"], frozen_clock_json(START_MS + WEEK_MS));
    restarted.stop();
}

#[tokio::test]
async fn system_clock_cannot_be_advanced() {
    let data_dir = tempfile::tempdir().expect("create temp dir");
    let simulator = SimulatorProcess::start(data_dir.path(), &[]);
    assert_eq!(simulator.ready_line["clock"]["virtual"], false);
    let (status, error) = simulator.send("/_simulator/clock/advance", Some("seconds=1")).await;
    assert_eq!(status, 400);
    assert!(
        error["error"]["message"].as_str().is_some_and(|message| message.contains("--virtual-clock")),
        "{error}"
    );
    simulator.stop();

    // Without a start time, the virtual clock is frozen at the current system time.
    let frozen = SimulatorProcess::start(data_dir.path(), &["--virtual-clock"]);
    assert_eq!(frozen.clock().await, frozen.ready_line["clock"]);
    assert!(frozen.ready_line["clock"]["now_ms"].as_i64() > Some(PAST_MS), "{}", frozen.ready_line);
    frozen.stop();
}

#[test]
fn accepts_windows_encoded_files_and_start_time_with_utc_offset() {
    let ca_pem =
        rcgen::generate_simple_self_signed(["ca".to_owned()]).expect("generate certificate").cert.pem();
    for (script, pem) in windows_encodings("seed = 1\n").into_iter().zip(windows_encodings(&ca_pem)) {
        let dir = tempfile::tempdir().expect("create temp dir");
        let [faults_path, ca_path, data_dir] =
            ["faults.toml", "ca.crt", "data"].map(|name| dir.path().join(name));
        std::fs::write(&faults_path, script).expect("write file");
        std::fs::write(&ca_path, pem).expect("write file");
        let options = [
            "--faults",
            path_str(&faults_path),
            "--ca",
            path_str(&ca_path),
            "--virtual-clock=2026-11-27T19:00:00+01:00",
        ];
        let simulator = SimulatorProcess::start(&data_dir, &options);
        assert_eq!(simulator.ready_line["clock"]["now_ms"], START_MS);
        simulator.stop();
    }
}

#[tokio::test]
async fn simulator_needs_a_content_type() {
    for options in [&[][..], &["--strict"]] {
        let directory = tempfile::tempdir().expect("create temp dir");
        let simulator = SimulatorProcess::start(directory.path(), options);
        let url = format!("{}/v1/customers", simulator.ready_line["url"].as_str().expect("a URL"));
        let request = http_client_builder().build().expect("build HTTP client").post(url);

        let response = request.bearer_auth("sk_test_flashsale_0001").send().await.expect("request succeeds");

        assert_eq!(response.status(), 400, "{options:?}");
    }
}
