//! Tests the settings that determine which nodes get each shard's replicas.

use super::*;

const GATEWAY_3: (&str, &str) = ("FLASHSALE__NODE__3__ROLE", "Gateway");

#[test]
fn too_few_storage_nodes_can_only_join() {
    let report = report(VALID, &[GATEWAY_3, ("FLASHSALE__NODE__1__ZONE", "dc 1/rack 2")]);
    assert_eq!(setting(&report, "cluster.replicas")["value"], 3);
    assert!(report["warnings"].to_string().contains("cannot found one"), "{report}");
}

#[test]
fn default_replicas_count_only_storage_nodes() {
    let report = report(VALID, &[GATEWAY_3, ("FLASHSALE__NODE__2__ROLE", "gateway")]);
    assert_eq!(setting(&report, "cluster.replicas")["value"], 1);
    assert!(report["warnings"].to_string().contains("no failover"), "{report}");
}

#[test]
fn invalid_placement_is_rejected() {
    let cases = [
        (replaced("\"test\"", "\"test\"\nreplicas = 2"), "1, 3, 5 or 7"),
        (replaced("id = 1", "id = 1\nrole = \"proxy\""), "\"storage\" or \"gateway\""),
        (replaced("id = 1", "id = 1\nzone = \"a\\nb\""), "`node.1.zone`"),
        (VALID.replace("[[node]]", "[[node]]\nrole = \"gateway\""), "storage nodes"),
    ];
    for (content, expected) in cases {
        assert_usage_error(&check(&content, &[]), &[expected]);
    }
}

#[test]
fn single_node_never_opens_an_unsecured_peer_port() {
    let single = VALID.split("[[node]]\nid = 2").next().unwrap_or_default();
    assert_eq!(setting(&report(single, &[]), "node.1.peer.advertise")["value"], "127.0.0.1:9080");
    let exposed = report(&single.replace("127.0.0.1:9080", "192.0.2.1:9080"), &[]);
    assert_eq!(setting(&exposed, "node.1.peer.advertise")["value"], Value::Null);
    assert!(exposed["warnings"].to_string().contains("does not open its peer port"), "{exposed}");
}
