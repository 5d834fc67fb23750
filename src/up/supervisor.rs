//! The lifecycle of `flashsale up`: starts the cluster, monitors it and stops it.

use serde_json::json;

use super::signals::Signals;
use super::{Args, ClusterDir, Error, LocalCluster, LocalClusterOptions, Ports, SimulatorOptions, sample};
use crate::config::NO_FAILOVER;
use crate::output;

/// Runs a local cluster until SIGINT or SIGTERM.
pub(super) async fn run(args: &Args) -> Result<(), Error> {
    let mut signals = Signals::install()?;
    let directory = ClusterDir::open(&args.data, args.fresh)?;
    let ports = Ports::starting_at(args.http_port, directory.nodes(args.nodes)?)?;
    if ports.nodes == 1 {
        output::note(format_args!("warning: {NO_FAILOVER}"));
    }
    let options = LocalClusterOptions { limits: args.limits, tls: args.tls, webhook: args.webhook.clone() };
    let mut cluster = LocalCluster::start(directory, ports, SimulatorOptions::default(), &options).await?;
    let started = tokio::select! {
        started = initialize(&mut cluster) => Some(started),
        () = signals.recv() => None,
    };
    let result = match started {
        Some(Ok(())) => {
            print_ready(&cluster, args.json);
            monitor(&mut cluster, &mut signals).await
        }
        Some(Err(error)) => Err(error),
        None => Ok(()),
    };
    stop(cluster, &mut signals).await;
    result
}

async fn initialize(cluster: &mut LocalCluster) -> Result<(), Error> {
    cluster.wait_ready().await?;
    sample::create(cluster).await
}

/// Prints the nodes, token and sample product, followed by the `ready` line.
fn print_ready(cluster: &LocalCluster, json: bool) {
    let token = cluster.directory.file("admin.token");
    if json {
        let nodes = cluster
            .nodes
            .iter()
            .map(|node| json!({"id": node.id, "http": node.url(), "pid": node.pid(), "log": node.log}));
        let nodes: Vec<_> = nodes.collect();
        let curl = sample::curl(cluster);
        output::json(
            &json!({"nodes": nodes, "product": sample::ID, "curl": curl, "admin_token": token, "ca": cluster.ca, "ready": true}),
        );
        return;
    }
    for node in &cluster.nodes {
        let pid = node.pid().unwrap_or_default();
        output::line(format_args!("node {}  {}  pid {pid}  log {}", node.id, node.url(), node.log.display()));
    }
    output::line(format_args!("admin token in {0}: export FLASHSALE_TOKEN=$(cat {0})", token.display()));
    if let Some(ca) = &cluster.ca {
        output::line(format_args!("CA certificate in {}", ca.display()));
    }
    output::line(format_args!(
        "product `{}`, 100 units; reserve one:\n  {}",
        sample::ID,
        sample::curl(cluster)
    ));
    output::line("ready");
}

/// Reports nodes that exit, until a signal arrives or no node is left.
async fn monitor(cluster: &mut LocalCluster, signals: &mut Signals) -> Result<(), Error> {
    loop {
        let (node, status) = tokio::select! {
            () = signals.recv() => return Ok(()),
            exit = cluster.next_exit() => exit,
        };
        let program = std::env::current_exe().unwrap_or_else(|_| env!("CARGO_PKG_NAME").into());
        let config = cluster.directory.config();
        let last_error = cluster.node(node).map(|node| node.last_error()).unwrap_or_default();
        cluster.nodes.retain(|other| other.id != node);
        output::note(format_args!(
            "node {node} exited ({status}), {}: {last_error}\nto restart it (you must then stop it yourself):\n  \
             {} serve --config {} --node {node}",
            describe_availability(cluster.nodes.len() as u64, cluster.ports.nodes),
            program.display(),
            config.display()
        ));
        if cluster.nodes.is_empty() {
            return Err(Error::AllNodesExited);
        }
    }
}

/// Describes the cluster's availability with `running` of `size` nodes.
fn describe_availability(running: u64, size: u64) -> &'static str {
    match running {
        0 => "and none is left running",
        _ if running * 2 > size => "the others keep serving",
        _ => "and there is no quorum, so requests are refused until more nodes run",
    }
}

/// Stops the cluster gracefully. A second signal kills the nodes by dropping them, which is safe because
/// acknowledged writes are on disk.
async fn stop(cluster: LocalCluster, signals: &mut Signals) {
    output::note("stopping; press Ctrl-C again to kill the remaining nodes");
    tokio::select! {
        killed = cluster.stop() => for node in killed {
            output::note(format_args!("node {node} did not stop in time and was killed"));
        },
        () = signals.recv() => output::note("killed the remaining nodes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn availability_requires_quorum() {
        assert!(describe_availability(2, 3).contains("keep serving"));
        assert!(describe_availability(2, 5).contains("no quorum"));
        assert!(describe_availability(0, 1).contains("none"));
    }
}
