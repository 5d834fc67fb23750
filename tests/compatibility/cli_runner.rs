//! Runs the `flashsale` CLI against a test cluster.

use cluster::{Cluster, NODE_IDS, flashsale_binary};
use tokio::process::Command;

/// Builds a `flashsale` command that runs in the cluster's directory. `args` is split at spaces.
pub(crate) fn cli_command(cluster: &Cluster, args: &str) -> Command {
    let mut command = Command::from(cluster.command(flashsale_binary(), &NODE_IDS));
    command.args(args.split_whitespace()).kill_on_drop(true);
    command
}

/// Runs a `flashsale` command, asserts that it succeeds and returns its stdout.
pub(crate) async fn run_cli(cluster: &Cluster, args: &str) -> String {
    let output = cli_command(cluster, args).output().await.expect("the binary runs");
    assert!(output.status.success(), "flashsale {args}: {output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}
