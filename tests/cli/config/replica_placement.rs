//! Tests the settings that determine which nodes get each shard's replicas.

use super::*;

const NODE_3_AS_GATEWAY: (&str, &str) = ("FLASHSALE__NODE__3__ROLE", "Gateway");

#[test]
fn fewer_storage_nodes_than_replicas_cause_a_warning() {
    let report =
        config_report(VALID_CONFIG, &[NODE_3_AS_GATEWAY, ("FLASHSALE__NODE__1__ZONE", "dc 1/rack 2")]);
    assert_eq!(find_setting(&report, "cluster.replicas")["value"], 3);
    assert!(report["warnings"].to_string().contains("cannot bootstrap one"), "{report}");
}

#[test]
fn default_replica_count_ignores_gateway_nodes() {
    let report = config_report(VALID_CONFIG, &[NODE_3_AS_GATEWAY, ("FLASHSALE__NODE__2__ROLE", "gateway")]);
    assert_eq!(find_setting(&report, "cluster.replicas")["value"], 1);
    assert!(report["warnings"].to_string().contains("no failover"), "{report}");
}

#[test]
fn invalid_placement_is_rejected() {
    let cases = [
        (config_replacing("\"test\"", "\"test\"\nreplicas = 2"), "1, 3, 5 or 7"),
        (config_replacing("id = 1", "id = 1\nrole = \"proxy\""), "\"storage\" or \"gateway\""),
        (config_replacing("id = 1", "id = 1\nzone = \"a\\nb\""), "`node.1.zone`"),
        (VALID_CONFIG.replace("[[node]]", "[[node]]\nrole = \"gateway\""), "storage nodes"),
    ];
    for (content, expected) in cases {
        assert_usage_error(&run_config_check(&content, &[]), &[expected]);
    }
}

#[test]
fn single_node_never_opens_an_unsecured_peer_port() {
    let single_node_config = VALID_CONFIG.split("[[node]]\nid = 2").next().unwrap_or_default();
    assert_eq!(
        find_setting(&config_report(single_node_config, &[]), "node.1.peer.advertise")["value"],
        "127.0.0.1:9080"
    );
    let exposed_port_report =
        config_report(&single_node_config.replace("127.0.0.1:9080", "192.0.2.1:9080"), &[]);
    assert_eq!(find_setting(&exposed_port_report, "node.1.peer.advertise")["value"], Value::Null);
    assert!(
        exposed_port_report["warnings"].to_string().contains("does not open its peer port"),
        "{exposed_port_report}"
    );
}
