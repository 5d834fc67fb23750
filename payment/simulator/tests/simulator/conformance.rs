//! Runs Stripe's official Python and Node clients against the Stripe simulator. The script
//! `payment/simulator/conformance/install` installs the clients.
//!
//! If a client is not installed, its test prints a notice and passes. With `FLASHSALE_CONFORMANCE=required`
//! it fails instead.

use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use simulator::{Account, ApiRateLimits, FaultScript, Options, Simulator};
use tokio::process::Command;

/// Time limit for one suite. It is generous because the clients back off between retries.
const SUITE_TIMEOUT: Duration = Duration::from_secs(180);

fn suite_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("conformance")
}

/// Returns the directory in which the clients are installed.
fn install_dir() -> PathBuf {
    let configured = std::env::var_os("FLASHSALE_CONFORMANCE_DIR").map(PathBuf::from);
    configured.unwrap_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/conformance"))
}

/// Writes a line directly to stderr. The test harness captures the print macros and shows their output only
/// for failed tests, which would hide a skip notice. A single write keeps other tests' output from
/// interleaving.
fn print_uncaptured(line: &str) {
    std::io::stderr().write_all(format!("{line}\n").as_bytes()).expect("write to stderr");
}

/// Runs a suite against a new simulator, or reports why it was skipped.
async fn run_suite(name: &str, mut suite: Command, client_package_dir: &Path) {
    let is_required = std::env::var("FLASHSALE_CONFORMANCE").is_ok_and(|value| value == "required");
    let program = suite.as_std().get_program().to_owned();
    let is_runnable =
        Command::new(&program).arg("--version").output().await.is_ok_and(|output| output.status.success());
    if !is_runnable || !client_package_dir.exists() {
        let reason = if is_runnable {
            format!("{} does not exist", client_package_dir.display())
        } else {
            format!("cannot run {program:?}")
        };
        assert!(
            !is_required,
            "the {name} suite is required: {reason}; run payment/simulator/conformance/install"
        );
        print_uncaptured(&format!(
            "skipped the {name} suite: {reason}; run payment/simulator/conformance/install to install its client"
        ));
        return;
    }
    let directory = tempfile::tempdir().expect("create temp dir");
    let simulator = Simulator::start(Options {
        listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        rate_limits: ApiRateLimits { per_account: None, per_endpoint: None },
        accounts: (1..=10).map(Account::numbered).collect(),
        faults: FaultScript::read(&suite_dir().join("faults.toml")).expect("read fault script"),
        ..Options::new(directory.path())
    })
    .await
    .expect("start simulator");
    suite.env("SIMULATOR_URL", simulator.url()).kill_on_drop(true);
    let result = tokio::time::timeout(SUITE_TIMEOUT, suite.output()).await.expect("suite timed out");
    let output = result.expect("run suite");
    let log =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
    eprintln!("{log}");
    assert!(output.status.success(), "the {name} suite failed:\n{log}");
    for account in simulator.audit().accounts {
        assert_eq!(account.totals.violations, Vec::<String>::new(), "{}", account.account);
    }
    simulator.shutdown().await;
}

#[tokio::test]
async fn python_client_conformance() {
    let packages = install_dir().join("python");
    let mut suite = Command::new("python3");
    suite
        .arg("-W")
        .arg("error::ResourceWarning")
        .arg(suite_dir().join("python/suite.py"))
        .env("PYTHONPATH", &packages);
    run_suite("Python", suite, &packages.join("stripe")).await;
}

#[tokio::test]
async fn node_client_conformance() {
    let package = install_dir().join("node/node_modules/stripe");
    let mut suite = Command::new("node");
    // Force the exit. The client leaves request timers running, which would keep the process alive for 80
    // seconds after the tests.
    suite.arg("--test-force-exit");
    suite
        .arg("--test")
        .arg("--test-reporter=spec")
        .arg(suite_dir().join("node/suite.mjs"))
        .env("STRIPE_PACKAGE", &package);
    run_suite("Node", suite, &package).await;
}

#[tokio::test]
async fn skip_notice_bypasses_output_capture() {
    let empty_dir = tempfile::tempdir().expect("create temp dir");
    for (test, suite) in [("python_client_conformance", "Python"), ("node_client_conformance", "Node")] {
        let test_binary = std::env::current_exe().expect("locate test binary");
        let mut test_command = Command::new(test_binary);
        test_command
            .args(["--exact", &format!("conformance::{test}")])
            .env("FLASHSALE_CONFORMANCE_DIR", empty_dir.path());
        let output =
            test_command.env_remove("FLASHSALE_CONFORMANCE").output().await.expect("run test binary");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{stderr}");
        assert_eq!(stderr.lines().count(), 1, "{stderr}");
        assert!(stderr.starts_with(&format!("skipped the {suite} suite: ")), "{stderr}");
        assert!(stderr.contains("payment/simulator/conformance/install"), "{stderr}");
    }
}
