//! Tests single-node configurations.

use super::*;

const EXAMPLE_CONFIG: &str = include_str!("../../../deploy/single-node.toml");
const EXAMPLE_ENV_VARS: [(&str, &str); 3] = [
    ("FLASHSALE_ADMIN_TOKEN", "0123456789abcdef"),
    ("FLASHSALE_SERVICE_TOKEN", "fedcba9876543210"),
    ("FLASHSALE__STORAGE__DATA", "data"),
];

#[test]
fn example_is_valid_and_warns_only_about_failover() {
    let run = run_config_check(EXAMPLE_CONFIG, &EXAMPLE_ENV_VARS);
    assert_eq!(run.status, 0, "{}", run.stderr);
    assert_eq!(run.stdout.matches("warning: ").count(), 1, "{}", run.stdout);
    assert!(run.stdout.contains("no failover"), "{}", run.stdout);
}

#[test]
fn multi_node_cluster_needs_peer_addresses() {
    let run = run_config_check(&config_replacing("peer = { listen = \"127.0.0.1:9080\" }", ""), &[]);
    assert_usage_error(&run, &["`node.1.peer.listen` is missing"]);
}

#[test]
fn https_needs_no_cluster_ca() {
    let file = write_config_file(&format!(
        "{EXAMPLE_CONFIG}[tls]\ndirectory = \".\"\ncertificate = \"a.pem\"\nkey = \"a.pem\"\n"
    ));
    let site_certificate =
        rcgen::generate_simple_self_signed(["shop.example".to_owned()]).expect("generate certificate");
    let pem = site_certificate.cert.pem() + &site_certificate.signing_key.serialize_pem();
    std::fs::write(file.path.with_file_name("a.pem"), pem).expect("write file");
    let run = file.run_config_check(&["--node", "1"], &EXAMPLE_ENV_VARS);
    assert!(run.stdout.contains("node 1 presents to clients"), "{}{}", run.stdout, run.stderr);
}
