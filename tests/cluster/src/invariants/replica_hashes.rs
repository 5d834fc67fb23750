//! Checks that a shard's replicas have the same state hash at the same log index.

use std::collections::BTreeSet;

use serde_json::Value;

/// Checks the state hashes in `audit`, a response of the cluster's audit endpoint. The response must cover
/// the expected numbers of shards and replicas, and the hashes of each shard must match.
pub fn violations(audit: &Value, shard_count: usize, replica_count: usize) -> Vec<String> {
    let compared_shards = audit["shards"].as_array().cloned().unwrap_or_default();
    let mut violations = Vec::new();
    if compared_shards.len() != shard_count {
        violations.push(format!(
            "replica agreement (I8): expected {shard_count} shards, but {} were compared",
            compared_shards.len()
        ));
    }
    for shard in &compared_shards {
        let hashes: Vec<&Value> = shard["hashes"].as_array().into_iter().flatten().collect();
        let distinct_hashes: BTreeSet<&str> =
            hashes.iter().filter_map(|hash| hash["hash"].as_str()).collect();
        if shard["index"].is_null() || hashes.len() < replica_count {
            violations.push(format!(
                "replica agreement (I8): fewer than {replica_count} replicas were compared: {shard}"
            ));
        } else if distinct_hashes.len() != 1 {
            violations.push(format!("replica agreement (I8): replicas differ: {shard}"));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn detects_differing_or_missing_replicas() {
        let audit = |index: Value, hashes: [&str; 3]| {
            let hashes = hashes.map(|hash| json!({"node": 1, "hash": hash}));
            json!({"shards": [{"shard": 0, "index": index, "hashes": hashes}]})
        };
        assert!(violations(&audit(json!(7), ["a", "a", "a"]), 1, 3).is_empty());
        assert!(!violations(&audit(json!(7), ["a", "b", "a"]), 1, 3).is_empty());
        assert!(!violations(&audit(Value::Null, ["a", "a", "a"]), 1, 3).is_empty());
        assert!(!violations(&audit(json!(7), ["a", "a", "a"]), 1, 4).is_empty());
        assert!(!violations(&audit(json!(7), ["a", "a", "a"]), 2, 3).is_empty());
    }
}
