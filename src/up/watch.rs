//! The lifecycle of `flashsale up`: starts the cluster, monitors it and stops it.

use serde_json::json;

use super::signals::Signals;
use super::{Args, Directory, Error, Local, Ports, Terms, Wishes, sample};
use crate::config::NO_FAILOVER;
use crate::output;

/// Runs a local cluster until SIGINT or SIGTERM.
pub(super) async fn run(args: &Args) -> Result<(), Error> {
    let mut signals = Signals::catch()?;
    let directory = Directory::open(&args.data, args.fresh)?;
    let ports = Ports::from(args.http_port, directory.nodes(args.nodes)?)?;
    if ports.nodes == 1 {
        output::note(format_args!("warning: {NO_FAILOVER}"));
    }
    let wishes = Wishes { limits: args.limits, tls: args.tls, webhook: args.webhook.clone() };
    let mut cluster = Local::start(directory, ports, Terms::default(), &wishes).await?;
    let begun = tokio::select! {
        begun = begin(&mut cluster) => Some(begun),
        () = signals.caught() => None,
    };
    let ended = match begun {
        Some(Ok(())) => {
            tell(&cluster, args.json);
            watch(&mut cluster, &mut signals).await
        }
        Some(Err(error)) => Err(error),
        None => Ok(()),
    };
    stop(cluster, &mut signals).await;
    ended
}

async fn begin(cluster: &mut Local) -> Result<(), Error> {
    cluster.ready().await?;
    sample::make(cluster).await
}

/// Prints the nodes, token and sample product, followed by the `ready` line.
fn tell(cluster: &Local, json: bool) {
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
async fn watch(cluster: &mut Local, signals: &mut Signals) -> Result<(), Error> {
    loop {
        let (node, status) = tokio::select! {
            () = signals.caught() => return Ok(()),
            ended = cluster.next_end() => ended,
        };
        let program = std::env::current_exe().unwrap_or_else(|_| env!("CARGO_PKG_NAME").into());
        let config = cluster.directory.config();
        let said = cluster.node(node).map(|node| node.last_words()).unwrap_or_default();
        cluster.nodes.retain(|other| other.id != node);
        output::note(format_args!(
            "node {node} exited ({status}), {}: {said}\nto restart it (you must then stop it yourself):\n  \
             {} serve --config {} --node {node}",
            what_goes_on(cluster.nodes.len() as u64, cluster.ports.nodes),
            program.display(),
            config.display()
        ));
        if cluster.nodes.is_empty() {
            return Err(Error::NobodyLeft);
        }
    }
}

/// Describes the cluster's availability with `running` of `size` nodes.
fn what_goes_on(left: u64, size: u64) -> &'static str {
    match left {
        0 => "and none is left running",
        _ if left * 2 > size => "the others keep serving",
        _ => "and there is no quorum, so requests are refused until more nodes run",
    }
}

/// Stops the cluster gracefully. A second signal kills the nodes by dropping them, which is safe because
/// acknowledged writes are on disk.
async fn stop(cluster: Local, signals: &mut Signals) {
    output::note("stopping; press Ctrl-C again to kill the remaining nodes");
    tokio::select! {
        killed = cluster.stop() => for node in killed {
            output::note(format_args!("node {node} did not stop in time and was killed"));
        },
        () = signals.caught() => output::note("killed the remaining nodes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_goes_on() {
        assert!(what_goes_on(2, 3).contains("keep serving"));
        assert!(what_goes_on(2, 5).contains("no quorum"));
        assert!(what_goes_on(0, 1).contains("none"));
    }
}
