//! Runs operator CLI commands against the nodes of a test cluster.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use cluster::{ADMIN, Cluster, Errand, binary, until, until_some};

/// Time limit for a command, long enough for a node replacement on a loaded machine.
const REPLACED_WITHIN: Duration = Duration::from_secs(60);
/// Time limit for a node to start listening.
const UP_WITHIN: Duration = Duration::from_secs(30);

/// The exit status and output of a command.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) status: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// A running command, which is killed on drop.
#[derive(Debug)]
pub(crate) struct Running(Option<Child>);

impl Running {
    /// Waits until the command exits.
    pub(crate) async fn ended(mut self) -> Run {
        let child = self.0.as_mut().expect("child is present until waited for");
        let status = until_some("the command exits", REPLACED_WITHIN, || {
            std::future::ready(child.try_wait().expect("wait for child process"))
        });
        let status = status.await.code();
        let output =
            self.0.take().expect("child is present").wait_with_output().expect("read command output");
        let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
        Run { status, stdout: text(output.stdout), stderr: text(output.stderr) }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            child.kill().expect("kill child process");
            child.wait().expect("wait for child process");
        }
    }
}

/// Starts a `flashsale` command that connects to `nodes`.
pub(crate) fn begin(cluster: &Cluster, nodes: &[u64], args: &[&str]) -> Running {
    cluster.story.tell(format!("flashsale {} at {nodes:?}", args.join(" ")));
    let mut command = Command::new(binary());
    command.args(args);
    begin_by(cluster, nodes, command)
}

/// Like [`spawn`], but takes a prepared command, such as a shell that execs `flashsale`.
pub(crate) fn begin_by(cluster: &Cluster, nodes: &[u64], mut command: Command) -> Running {
    let urls: Vec<String> =
        nodes.iter().map(|&node| format!("http://{}", cluster.ports.http(node))).collect();
    command.env_clear().env("FLASHSALE_TOKEN", ADMIN).env("FLASHSALE_URL", urls.join(","));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    Running(Some(command.spawn().expect("run flashsale")))
}

/// Starts replacing `old` with `new`.
pub(crate) fn begin_to_replace(cluster: &Cluster, nodes: &[u64], old: u64, new: u64) -> Running {
    let (old, new, peer) = (old.to_string(), new.to_string(), cluster.ports.peer(new).to_string());
    begin(cluster, nodes, &["cluster", "replace", "--old", &old, "--new", &new, "--peer", &peer])
}

/// Runs `cluster replace` and returns its output, whether or not it succeeds.
pub(crate) async fn try_to_replace(cluster: &Cluster, nodes: &[u64], old: u64, new: u64) -> Run {
    let run = begin_to_replace(cluster, nodes, old, new).ended().await;
    cluster.story.tell(format!("command returned {run:?}"));
    run
}

/// Replaces `old` with `new` and asserts success.
pub(crate) async fn replace(cluster: &Cluster, nodes: &[u64], old: u64, new: u64) -> Run {
    let run = try_to_replace(cluster, nodes, old, new).await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    assert!(run.stdout.contains(&format!("node {new} has replaced node {old}")), "{}", run.stdout);
    cluster.api.door.replaced(old, new);
    run
}

/// Waits until a node returns any HTTP response.
pub(crate) async fn is_up(cluster: &Cluster, node: u64) {
    let alive = Errand::new(reqwest::Method::GET, "/healthz");
    let door = &cluster.api.door;
    let is_up = async || door.send(node, &alive).await.is_ok();
    until("the node responds", UP_WITHIN, is_up).await;
}

/// Returns the role of `node` in each shard as reported by `via`, with `None` where it is not a member.
pub(crate) async fn roles(cluster: &Cluster, asked: u64, node: u64) -> Vec<Option<String>> {
    let errand = Errand::new(reqwest::Method::GET, "/v1/cluster").token(ADMIN);
    let Ok(answer) = cluster.api.door.send(asked, &errand).await else { return Vec::new() };
    let shards = answer.body["shards"].as_array().cloned().unwrap_or_default();
    let role = |shard: &serde_json::Value| {
        let members = shard["members"].as_array().into_iter().flatten();
        let own = members.filter(|member| member["node"] == node).find_map(|member| member["role"].as_str());
        own.map(str::to_owned)
    };
    shards.iter().map(role).collect()
}
