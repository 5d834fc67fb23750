//! The body of `PUT /v1/cluster/change`.

use std::collections::BTreeSet;

use api_model::{ClusterChange, ClusterChangeType, NewNode, schemas};
use serde::Deserialize;
use utoipa::ToSchema;

use super::replacement_body::is_host_and_port;
use crate::handler::shared_fields::{deserialize_integer, deserialize_integer_or_null};
use crate::http::body::json_body::{FieldSpec, JsonBody, JsonObject};
use crate::http::problem::Problem;

/// Parameters for changing the nodes of the cluster or the placement of its replicas.
#[derive(Deserialize, ToSchema)]
#[schema(as = ClusterChange)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClusterChangeBody {
    /// The kind of change.
    #[serde(rename = "type")]
    kind: ClusterChangeType,
    /// The nodes to add for `add_nodes`, or the one node and its new address for `set_address`.
    #[schema(value_type = Option<Vec<NewNodeInput>>, min_items = 1)]
    nodes: Option<Vec<JsonObject<NewNodeInput>>>,
    /// The ID of the node. Required for `remove_node` and `rejoin`.
    #[schema(minimum = 1, maximum = 4_294_967_295_u64)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    node: Option<u32>,
    /// The new number of replicas per shard: 1, 3, 5 or 7. Optional for `add_nodes` and `rebalance`.
    #[schema(minimum = 1, maximum = 7)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    replicas: Option<u16>,
    /// Whether to only check the change and return the replica moves that it would make.
    dry_run: Option<bool>,
}

/// A running node. For `add_nodes`, its data directory must be empty.
#[derive(Deserialize, ToSchema)]
#[schema(as = NewNodeRequest)]
#[serde(deny_unknown_fields)]
struct NewNodeInput {
    /// The ID of the node. For `add_nodes`, one that the cluster has never used.
    #[schema(minimum = 1, maximum = 4_294_967_295_u64)]
    #[serde(deserialize_with = "deserialize_integer")]
    id: u32,
    #[schema(schema_with = schemas::host_and_port)]
    peer: String,
}

impl JsonBody for ClusterChangeBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("type", "`add_nodes`, `remove_node`, `rebalance`, `abort`, `set_address` or `rejoin`"),
        (
            "nodes",
            "a non-empty list of objects with `id` and `peer` if `type` is `add_nodes`, a list of one if it is \
             `set_address`, and omitted otherwise",
        ),
        ("nodes.id", "a node ID from 1 to 4294967295, listed once"),
        ("nodes.peer", "the node's own peer address as host:port, with a port from 1 to 65535"),
        (
            "node",
            "a node ID from 1 to 4294967295 if `type` is `remove_node` or `rejoin`, and omitted otherwise",
        ),
        ("replicas", "1, 3, 5 or 7, and omitted unless `type` is `add_nodes` or `rebalance`"),
        ("dry_run", "true or false"),
    ];
}

impl ClusterChangeBody {
    /// Validates the fields, and returns the change and whether it is a dry run.
    pub(crate) fn validate(self) -> Result<(ClusterChange, bool), Problem> {
        let ClusterChangeBody { kind, nodes, node, replicas: replicas_per_shard, dry_run } = self;
        let nodes = nodes.unwrap_or_default();
        let (are_nodes_valid, takes_replicas) = match kind {
            ClusterChangeType::AddNodes => (!nodes.is_empty(), true),
            ClusterChangeType::Rebalance => (nodes.is_empty(), true),
            ClusterChangeType::SetAddress => (nodes.len() == 1, false),
            ClusterChangeType::RemoveNode | ClusterChangeType::Rejoin | ClusterChangeType::Abort => {
                (nodes.is_empty(), false)
            }
            ClusterChangeType::Evacuate | ClusterChangeType::Readmit => {
                return Err(Self::invalid_field("type"));
            }
        };
        Self::check_field("nodes", are_nodes_valid)?;
        Self::check_field(
            "replicas",
            replicas_per_shard.is_none_or(|count| takes_replicas && matches!(count, 1 | 3 | 5 | 7)),
        )?;
        let change = match (kind, node) {
            (ClusterChangeType::AddNodes, None) => {
                ClusterChange::AddNodes { nodes: Self::validate_nodes(nodes)?, replicas_per_shard }
            }
            (ClusterChangeType::Rebalance, None) => ClusterChange::Rebalance { replicas_per_shard },
            (ClusterChangeType::RemoveNode, Some(node @ 1..)) => {
                ClusterChange::RemoveNode { node: node.into() }
            }
            (ClusterChangeType::Rejoin, Some(node @ 1..)) => ClusterChange::Rejoin { node: node.into() },
            (ClusterChangeType::Abort, None) => ClusterChange::Abort,
            (ClusterChangeType::SetAddress, None) => {
                ClusterChange::SetAddress { node: Self::validate_nodes(nodes)?.remove(0) }
            }
            _ => return Err(Self::invalid_field("node")),
        };
        Ok((change, dry_run.unwrap_or(false)))
    }

    fn validate_nodes(inputs: Vec<JsonObject<NewNodeInput>>) -> Result<Vec<NewNode>, Problem> {
        let mut ids = BTreeSet::new();
        let mut peers = BTreeSet::new();
        let validate = |(index, JsonObject(NewNodeInput { id, peer }))| {
            Self::check_field(&format!("nodes[{index}].id"), id > 0 && ids.insert(id))?;
            Self::check_field(
                &format!("nodes[{index}].peer"),
                is_host_and_port(&peer) && peers.insert(peer.clone()),
            )?;
            Ok(NewNode { id: id.into(), peer })
        };
        inputs.into_iter().enumerate().map(validate).collect()
    }
}
