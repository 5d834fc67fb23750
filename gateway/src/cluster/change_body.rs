//! Converts the body of `PUT /v1/cluster/change`.

use std::collections::BTreeSet;

use api_model::request::{Body, ClusterChangeBody, InvalidField, NewNodeBody, Valid};
use api_model::{ClusterChange, ClusterChangeType, NewNode};

/// Refuses the fields that the type of change does not take.
pub(super) fn to_change(body: Valid<ClusterChangeBody>) -> Result<ClusterChange, InvalidField> {
    let mut nodes = to_new_nodes(body.nodes.unwrap_or_default())?;
    let (are_nodes_valid, takes_replicas) = match body.r#type {
        ClusterChangeType::AddNodes => (!nodes.is_empty(), true),
        ClusterChangeType::Rebalance => (nodes.is_empty(), true),
        ClusterChangeType::SetAddress => (nodes.len() == 1, false),
        ClusterChangeType::RemoveNode | ClusterChangeType::Rejoin | ClusterChangeType::Abort => {
            (nodes.is_empty(), false)
        }
        ClusterChangeType::Evacuate | ClusterChangeType::Readmit => {
            return Err(ClusterChangeBody::invalid_field("type"));
        }
    };
    ClusterChangeBody::check_field("nodes", are_nodes_valid)?;

    let replicas_per_shard = body.replicas;
    ClusterChangeBody::check_field(
        "replicas",
        replicas_per_shard.is_none_or(|count| takes_replicas && count % 2 == 1),
    )?;

    Ok(match (body.r#type, body.node) {
        (ClusterChangeType::AddNodes, None) => ClusterChange::AddNodes { nodes, replicas_per_shard },
        (ClusterChangeType::Rebalance, None) => ClusterChange::Rebalance { replicas_per_shard },
        (ClusterChangeType::RemoveNode, Some(node)) => ClusterChange::RemoveNode { node },
        (ClusterChangeType::Rejoin, Some(node)) => ClusterChange::Rejoin { node },
        (ClusterChangeType::Abort, None) => ClusterChange::Abort,
        (ClusterChangeType::SetAddress, None) => ClusterChange::SetAddress { node: nodes.remove(0) },
        _ => return Err(ClusterChangeBody::invalid_field("node")),
    })
}

fn to_new_nodes(bodies: Vec<Valid<NewNodeBody>>) -> Result<Vec<NewNode>, InvalidField> {
    let mut ids = BTreeSet::new();
    let mut peers = BTreeSet::new();
    let mut nodes = Vec::new();
    for (index, body) in bodies.into_iter().enumerate() {
        ClusterChangeBody::check_field(&format!("nodes[{index}].id"), ids.insert(body.id))?;
        ClusterChangeBody::check_field(&format!("nodes[{index}].peer"), peers.insert(body.peer.clone()))?;
        nodes.push(NewNode { id: body.id, peer: body.peer });
    }
    Ok(nodes)
}
