//! Runs operator CLI commands against the nodes of a test cluster.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use cluster::{ADMIN_TOKEN, ApiRequest, Cluster, binary, until, until_some};

/// Time limit for a command, long enough for a node replacement on a loaded machine.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for a node to start listening.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The exit status and output of a command.
#[derive(Debug)]
pub(crate) struct CommandOutput {
    pub(crate) status: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// A running command, which is killed on drop.
#[derive(Debug)]
pub(crate) struct RunningCommand(Option<Child>);

impl RunningCommand {
    /// Waits until the command exits.
    pub(crate) async fn wait(mut self) -> CommandOutput {
        let child = self.0.as_mut().expect("child is present until waited for");
        let status = until_some("the command exits", COMMAND_TIMEOUT, || {
            std::future::ready(child.try_wait().expect("wait for child process"))
        });
        let status = status.await.code();
        let output =
            self.0.take().expect("child is present").wait_with_output().expect("read command output");
        let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
        CommandOutput { status, stdout: text(output.stdout), stderr: text(output.stderr) }
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            child.kill().expect("kill child process");
            child.wait().expect("wait for child process");
        }
    }
}

/// Starts a `flashsale` command that connects to `nodes`.
pub(crate) fn spawn(cluster: &Cluster, nodes: &[u64], args: &[&str]) -> RunningCommand {
    cluster.timeline.record(format!("flashsale {} at {nodes:?}", args.join(" ")));
    let mut command = Command::new(binary());
    command.args(args);
    spawn_command(cluster, nodes, command)
}

/// Like [`spawn`], but takes a prepared command, such as a shell that execs `flashsale`.
pub(crate) fn spawn_command(cluster: &Cluster, nodes: &[u64], mut command: Command) -> RunningCommand {
    let urls: Vec<String> =
        nodes.iter().map(|&node| format!("http://{}", cluster.ports.http(node))).collect();
    command.env_clear().env("FLASHSALE_TOKEN", ADMIN_TOKEN).env("FLASHSALE_URL", urls.join(","));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    RunningCommand(Some(command.spawn().expect("run flashsale")))
}

/// Starts replacing `old` with `new`.
pub(crate) fn spawn_replace(cluster: &Cluster, nodes: &[u64], old: u64, new: u64) -> RunningCommand {
    let (old, new, peer) = (old.to_string(), new.to_string(), cluster.ports.peer(new).to_string());
    spawn(cluster, nodes, &["cluster", "replace", "--old", &old, "--new", &new, "--peer", &peer])
}

/// Runs `cluster replace` and returns its output, whether or not it succeeds.
pub(crate) async fn try_replace(cluster: &Cluster, nodes: &[u64], old: u64, new: u64) -> CommandOutput {
    let run = spawn_replace(cluster, nodes, old, new).wait().await;
    cluster.timeline.record(format!("command returned {run:?}"));
    run
}

/// Replaces `old` with `new` and asserts success.
pub(crate) async fn replace(cluster: &Cluster, nodes: &[u64], old: u64, new: u64) -> CommandOutput {
    let run = try_replace(cluster, nodes, old, new).await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    assert!(run.stdout.contains(&format!("node {new} has replaced node {old}")), "{}", run.stdout);
    cluster.api.client.replace_member(old, new);
    run
}

/// Waits until a node returns any HTTP response.
pub(crate) async fn wait_until_up(cluster: &Cluster, node: u64) {
    let health_check = ApiRequest::new(reqwest::Method::GET, "/healthz");
    let client = &cluster.api.client;
    let is_up = async || client.send(node, &health_check).await.is_ok();
    until("the node responds", STARTUP_TIMEOUT, is_up).await;
}

/// Returns the role of `node` in each shard as reported by `via`, with `None` where it is not a member.
pub(crate) async fn roles(cluster: &Cluster, via: u64, node: u64) -> Vec<Option<String>> {
    let request = ApiRequest::new(reqwest::Method::GET, "/v1/cluster").token(ADMIN_TOKEN);
    let Ok(response) = cluster.api.client.send(via, &request).await else { return Vec::new() };
    let shards = response.body["shards"].as_array().cloned().unwrap_or_default();
    let role = |shard: &serde_json::Value| {
        let members = shard["members"].as_array().into_iter().flatten();
        let role_name =
            members.filter(|member| member["node"] == node).find_map(|member| member["role"].as_str());
        role_name.map(str::to_owned)
    };
    shards.iter().map(role).collect()
}
