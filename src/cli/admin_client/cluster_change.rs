//! The `flashsale cluster` subcommands `add-node`, `remove-node`, `rebalance`, `rejoin`, `abort` and
//! `set-address`. Each starts a change of the cluster's nodes or replicas, and shows its progress.

use std::time::{Duration, Instant};

use api_model::request::{ClusterChangeBody, NewNodeBody};
use api_model::{
    ClusterChangeStatus, ClusterChangeType, ClusterProblem, ClusterProblemCode, ClusterStatus, MoveStage,
    ShardMove,
};
use clap::builder::{PossibleValuesParser, TypedValueParser};

use super::replace_node::parse_duration;
use super::table::Table;
use super::{ApiClient, ApiRequest, ConnectionArgs, Error};
use crate::output;

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Timeout for fetching the cluster status after a completed change, in order to print its warnings.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
const NOTHING_TO_ABORT: &str = "nothing to abort: no change or replacement is in progress";
const SINGLE_REPLICA_WARNING: &str = "warning: each shard would have one replica, so the loss of a node would lose its \
     shards; with three or more storage nodes, use `--replicas 3` in `add-node` or `rebalance`";

/// Adds nodes and moves a share of the replicas to them; exits with status 1 if that does not complete.
///
/// Start each new node first, with an empty data directory, an id that the cluster has never used, and a
/// configuration that lists it and the existing nodes. Its zone and role come from that configuration. Add
/// several nodes in one command, so that each replica moves only once. Sales continue throughout.
///
/// The cluster finishes the change even if this command or a node is interrupted. Run the same command again
/// to see the progress. If a new node is permanently lost meanwhile, `replace` it with a spare, or `abort`.
#[derive(Debug, clap::Args)]
pub struct AddNodeArgs {
    /// The id and peer address (`peer.advertise`) of each new node, such as 4=10.0.0.4:9080.
    #[arg(value_name = "ID=HOST:PORT", required = true, value_delimiter = ',', value_parser = parse_node_id_and_address)]
    nodes: Vec<NewNodeBody>,
    /// Also change the number of replicas per shard.
    #[arg(long, value_name = "COUNT", value_parser = replica_count_parser())]
    replicas: Option<u16>,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Moves a node's replicas to the other nodes and removes it; exits with status 1 if that does not complete.
///
/// The node can be running or lost. If it is running, it exits at the end, so pass the URL of another node.
/// Its id can never be reused. At least as many storage nodes must remain as each shard has replicas. Sales
/// continue throughout.
///
/// The cluster finishes the change even if this command or a node is interrupted. Run the same command again
/// to see the progress.
#[derive(Debug, clap::Args)]
pub struct RemoveNodeArgs {
    /// The id of the node to remove.
    #[arg(value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
    node: u32,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Spreads replicas and leaders evenly over nodes and zones; exits with status 1 if that does not complete.
///
/// Sales continue throughout. The cluster finishes the change even if this command or a node is interrupted.
/// Run the same command again to see the progress.
#[derive(Debug, clap::Args)]
pub struct RebalanceArgs {
    /// Change the number of replicas per shard.
    #[arg(long, value_name = "COUNT", value_parser = replica_count_parser())]
    replicas: Option<u16>,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Lets a node come back under its id with a new data directory; exits with status 1 if that does not complete.
///
/// Use it for a node whose directory is empty, damaged or outdated. Run this command, then start the node with its usual
/// configuration. The other nodes retire its old directory, and it moves any old files to `retired` in its data
/// directory. It votes again once it has caught up. Every shard needs a quorum without it. Sales continue throughout.
///
/// The cluster finishes the rejoin even if this command or a node is interrupted. It cannot be aborted. Run the same
/// command again to see the progress.
#[derive(Debug, clap::Args)]
pub struct RejoinArgs {
    /// The id of the node.
    #[arg(value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
    node: u32,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Ends the change or replacement in progress; exits with status 1 if that does not complete.
///
/// The new nodes give their replicas back and exit, and their ids can never be reused. A node that was being
/// removed or replaced stays, and the number of replicas returns to what it was. Every shard needs a quorum.
/// To continue with a spare instead of a lost node, use `replace`.
#[derive(Debug, clap::Args)]
pub struct AbortArgs {
    #[command(flatten)]
    options: ChangeOptions,
}

/// Tells the cluster a node's new peer address; exits with status 1 unless the running nodes reach it there.
///
/// First restart the node at the new address, with its data directory and that address in its configuration.
/// The other nodes need no restart.
#[derive(Debug, clap::Args)]
pub struct SetAddressArgs {
    /// The node's id and its new peer address (`peer.advertise`), such as 3=10.0.1.3:9080.
    #[arg(value_name = "ID=HOST:PORT", value_parser = parse_node_id_and_address)]
    node: NewNodeBody,
    #[command(flatten)]
    options: ChangeOptions,
}

#[derive(Debug, clap::Args)]
struct ChangeOptions {
    /// Check the change and print its moves and warnings, without starting it.
    #[arg(long)]
    dry_run: bool,
    /// How long to wait for the change: seconds, or a duration such as 10m.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_duration)]
    within: Duration,
    #[command(flatten)]
    connection: ConnectionArgs,
}

fn parse_node_id_and_address(text: &str) -> Result<NewNodeBody, &'static str> {
    if text.contains('/') {
        return Err("expected the peer address as HOST:PORT, not a URL, such as 4=10.0.0.4:9080");
    }
    let node = text.split_once('=').and_then(|(id, peer)| {
        let id: u32 = id.trim().parse().ok()?;
        Some(NewNodeBody { id: id.into(), peer: peer.trim().to_owned() })
    });
    node.ok_or("expected a node id and its peer address, such as 4=10.0.0.4:9080")
}

fn replica_count_parser() -> impl TypedValueParser<Value = u16> {
    PossibleValuesParser::new(["1", "3", "5", "7"]).try_map(|count| count.parse::<u16>())
}

pub(super) async fn add_nodes(args: AddNodeArgs) -> Result<(), Error> {
    let body = ClusterChangeBody { nodes: Some(args.nodes), replicas: args.replicas, ..Default::default() };
    run_change(ClusterChangeType::AddNodes, body, args.options).await
}

pub(super) async fn remove_node(args: RemoveNodeArgs) -> Result<(), Error> {
    let body = ClusterChangeBody { node: Some(args.node.into()), ..Default::default() };
    run_change(ClusterChangeType::RemoveNode, body, args.options).await
}

pub(super) async fn rebalance(args: RebalanceArgs) -> Result<(), Error> {
    let body = ClusterChangeBody { replicas: args.replicas, ..Default::default() };
    run_change(ClusterChangeType::Rebalance, body, args.options).await
}

pub(super) async fn rejoin(args: RejoinArgs) -> Result<(), Error> {
    let body = ClusterChangeBody { node: Some(args.node.into()), ..Default::default() };
    run_change(ClusterChangeType::Rejoin, body, args.options).await
}

pub(super) async fn abort(args: AbortArgs) -> Result<(), Error> {
    run_change(ClusterChangeType::Abort, ClusterChangeBody::default(), args.options).await
}

pub(super) async fn set_address(args: SetAddressArgs) -> Result<(), Error> {
    let body = ClusterChangeBody { nodes: Some(vec![args.node]), ..Default::default() };
    run_change(ClusterChangeType::SetAddress, body, args.options).await
}

/// Starts the change that `body` describes, and prints its progress to stderr until it is done. Repeating the
/// same request returns the progress, so this function polls by resending it.
async fn run_change(
    kind: ClusterChangeType,
    body: ClusterChangeBody,
    options: ChangeOptions,
) -> Result<(), Error> {
    let ChangeOptions { dry_run, within, connection } = options;
    let mut body = ClusterChangeBody { r#type: Some(kind), dry_run: dry_run.then_some(true), ..body };
    let request = |body: &ClusterChangeBody| ApiRequest::put("/v1/cluster/change", body);
    if dry_run {
        return connection
            .call_and_print(request(&body), |change: ClusterChangeStatus| format_plan(&change))
            .await;
    }

    let api = connection.api_client()?;
    let started_at = Instant::now();
    let mut last_progress = None;
    loop {
        let reply = match api.call(request(&body)).await {
            Err(Error::NoResponse { reasons } | Error::Unavailable { reasons })
                if last_progress.is_some() =>
            {
                return Err(Error::ChangeProgressUnknown { reasons });
            }
            reply => reply?,
        };
        let raw_body = reply.raw_body.clone();
        let change: ClusterChangeStatus = reply.json()?;

        if change.done {
            output::print_line(if connection.json {
                raw_body
            } else if let Some(text) = describe_needless(&change).filter(|_| last_progress.is_none()) {
                text
            } else {
                format!("done: {}", describe_change(&change))
            });
            // Skip the warnings after a node removal, because the responding node may be the one that is
            // exiting.
            if change.kind == ClusterChangeType::Rejoin || change.node.is_none() {
                print_warnings(&api).await;
            }
            return Ok(());
        }

        match change.started {
            // A dry run also reports the progress, and cannot restart a change that was aborted meanwhile.
            Some(true) => body.dry_run = Some(true),
            Some(false) => return Err(Error::ChangeEnded),
            None => {}
        }

        if last_progress.is_none() {
            for warning in change_warnings(&change) {
                output::print_note(warning);
            }
        }
        let progress = format_progress(&change);
        if last_progress.as_ref() != Some(&progress) {
            output::print_note(format!("{:>6.1} s  {progress}", started_at.elapsed().as_secs_f64()));
        }

        if started_at.elapsed() > within {
            return Err(Error::ChangeIncomplete { status: progress });
        }
        last_progress = Some(progress);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// These are normal just after a change.
const PASSING_PROBLEMS: [ClusterProblemCode; 3] =
    [ClusterProblemCode::NoLeader, ClusterProblemCode::LinkDown, ClusterProblemCode::ReplicaBehind];

/// Prints the problems that `flashsale cluster status` would show. A failure to fetch them is ignored,
/// because the change has already succeeded.
pub(super) async fn print_warnings(api: &ApiClient) {
    let reply = tokio::time::timeout(STATUS_TIMEOUT, api.call(ApiRequest::get("/v1/cluster"))).await;
    if let Ok(Ok(status)) = reply.map(|reply| reply?.json::<ClusterStatus>()) {
        let is_lasting =
            |problem: &&ClusterProblem| !PASSING_PROBLEMS.iter().any(|code| problem.code == *code);
        for problem in status.problems.iter().filter(is_lasting) {
            output::print_note(output::escape_for_terminal(&problem.to_string()));
        }
    }
}

/// Describes a change, such as `add nodes 4, 5, with 3 replicas per shard`.
pub(super) fn describe_change(change: &ClusterChangeStatus) -> String {
    let added_node_ids: Vec<u64> = change.nodes.iter().map(|node| node.id).collect();
    let action = match (change.node, added_node_ids.as_slice()) {
        _ if change.kind == ClusterChangeType::Abort => "abort".to_owned(),
        (_, [node]) if change.kind == ClusterChangeType::SetAddress => {
            format!("set the address of node {node}")
        }
        (Some(node), _) => match change.kind.known() {
            Some(ClusterChangeType::Rejoin) => format!("rejoin node {node}"),
            Some(ClusterChangeType::Evacuate) => format!("evacuate node {node}"),
            Some(ClusterChangeType::Readmit) => format!("readmit node {node}"),
            _ => format!("remove node {node}"),
        },
        (None, []) => "rebalance".to_owned(),
        (None, [node]) => format!("add node {node}"),
        (None, nodes) => format!("add nodes {}", format_ids(nodes)),
    };
    match change.replicas {
        None => action,
        Some(1) => format!("{action}, with 1 replica per shard"),
        Some(count) => format!("{action}, with {count} replicas per shard"),
    }
}

/// Explains a change that was done before it started, if that may come as a surprise.
fn describe_needless(change: &ClusterChangeStatus) -> Option<String> {
    match (change.kind.known()?, change.node) {
        (ClusterChangeType::Abort, _) => Some(NOTHING_TO_ABORT.to_owned()),
        (ClusterChangeType::Rejoin, Some(node)) => Some(format!(
            "nothing to do: node {node} runs with the data directory that the cluster knows; to retire that \
             directory, stop the node first"
        )),
        _ => None,
    }
}

fn format_plan(change: &ClusterChangeStatus) -> String {
    let heading = format!("dry run: {}", describe_change(change));
    if let Some(text) = describe_needless(change).filter(|_| change.done) {
        return text;
    }

    let mut table = Table::new(["shard", "from nodes", "to nodes"]);
    for ShardMove { shard, from, to, .. } in &change.moves {
        table.push_row([shard, &format_ids(from), &format_ids(to)]);
    }
    let mut sections = if change.moves.is_empty() {
        vec![format!("{heading}\nno replica moves")]
    } else {
        vec![heading, table.render()]
    };
    sections.extend(change_warnings(change));
    sections.join("\n\n")
}

pub(super) fn change_warnings(change: &ClusterChangeStatus) -> Vec<String> {
    match &change.warnings {
        Some(warnings) => warnings.iter().map(|warning| format!("warning: {warning}")).collect(),
        None if change.moves.iter().any(|moved| moved.to.len() == 1) => {
            vec![SINGLE_REPLICA_WARNING.to_owned()]
        }
        None => Vec::new(),
    }
}

fn format_ids(ids: &[u64]) -> String {
    ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}

/// Formats progress as one line: how many shards have moved their replicas, and the stage of one unfinished
/// shard. Prefers a shard that is moving to one that is waiting for its turn.
pub(super) fn format_progress(change: &ClusterChangeStatus) -> String {
    let unfinished = || change.moves.iter().filter(|shard_move| shard_move.stage != MoveStage::Done);
    let summary = match change.moves.len() {
        0 => "no replica moves".to_owned(),
        total => format!("{} of {total} shards moved", total - unfinished().count()),
    };
    let shown_move = unfinished().min_by_key(|shard_move| shard_move.stage == MoveStage::Waiting);
    match change.waiting.clone().or_else(|| shown_move.map(describe_stage)) {
        Some(detail) => format!("{summary}; {detail}"),
        None => summary,
    }
}

fn describe_stage(shard_move: &ShardMove) -> String {
    let stage = match (shard_move.stage.known(), &shard_move.reason, shard_move.behind) {
        (Some(MoveStage::Adding), ..) => "adding learners".to_owned(),
        (Some(MoveStage::CatchingUp), _, Some(behind)) => format!("a new replica is {behind} entries behind"),
        (Some(MoveStage::CatchingUp), ..) => "a new replica is starting to catch up".to_owned(),
        (Some(MoveStage::HandingOver), ..) => "transferring leadership".to_owned(),
        (Some(MoveStage::Swapping), ..) => format!("changing the voters to {}", format_ids(&shard_move.to)),
        (Some(MoveStage::Waiting), Some(reason), _) if reason == "queued" => reason.clone(),
        (Some(MoveStage::Waiting), Some(reason), _) => format!("waiting: {reason}"),
        _ => shard_move.stage.to_string(),
    };
    format!("shard {}: {stage}", shard_move.shard)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn progress_shows_moving_shard_rather_than_waiting_one() {
        let shard_move = |shard: u16, stage: &str| json!({ "shard": shard, "from": [1], "to": [1, 2, 3], "stage": stage, "behind": 7 });
        let moves = [shard_move(0, "done"), shard_move(1, "waiting"), shard_move(2, "catching_up")];
        let change =
            json!({ "nodes": [{ "id": 2 }, { "id": 3 }], "replicas": 3, "done": false, "moves": moves });
        let mut change: ClusterChangeStatus = serde_json::from_value(change).expect("a valid response");
        assert_eq!(describe_change(&change), "add nodes 2, 3, with 3 replicas per shard");
        assert_eq!(
            format_progress(&change),
            "1 of 3 shards moved; shard 2: a new replica is 7 entries behind"
        );
        change.waiting = Some("node 3 does not respond".to_owned());
        assert_eq!(format_progress(&change), "1 of 3 shards moved; node 3 does not respond");
        assert!(!format_plan(&change).contains("warning"));
        change.moves[0].to = vec![2];
        assert!(format_plan(&change).ends_with(SINGLE_REPLICA_WARNING));
    }

    #[test]
    fn url_is_rejected_as_peer_address() {
        let node = parse_node_id_and_address("4 = [::1]:9080").expect("a node");
        assert_eq!(json!(node), json!({"id": 4, "peer": "[::1]:9080"}));
        assert!(parse_node_id_and_address("4=http://10.0.0.4:9080").is_err());
    }
}
