//! Runs the command line against a test cluster.

use cluster::{ADMIN_TOKEN, Cluster, NODES, binary};
use tokio::process::Command;

/// A `flashsale` command that runs in the cluster's directory. `args` is split at spaces.
pub(crate) fn command(cluster: &Cluster, args: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(args.split_whitespace()).current_dir(cluster.file("")).env_clear().kill_on_drop(true);
    let ca = Some(cluster.file("tls/ca.crt")).filter(|ca| ca.exists());
    let scheme = if ca.is_some() { "https" } else { "http" };
    let urls = NODES.map(|node| format!("{scheme}://{}", cluster.ports.http(node)));
    command.env("FLASHSALE_URL", urls.join(",")).env("FLASHSALE_TOKEN", ADMIN_TOKEN);
    command.envs(ca.map(|ca| ("FLASHSALE_CA", ca)));
    command
}

/// Returns the stdout of a command that must succeed.
pub(crate) async fn run(cluster: &Cluster, args: &str) -> String {
    let output = command(cluster, args).output().await.expect("the binary runs");
    assert!(output.status.success(), "flashsale {args}: {output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}
