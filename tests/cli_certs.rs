//! Tests `flashsale certs`, and how `config check` reports on the certificates.

mod cli_runner;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use cli_runner::{Run, assert_misuse, flashsale, text};
use tempfile::TempDir;

/// A cluster with non-loopback addresses whose admin token comes from the environment.
const CONFIG: &str = r#"[cluster]
name = "shop"
[auth.tokens]
admin = ["env:ADMIN"]
[storage]
data = "data"
[tls]
directory = "tls"
[[node]]
id = 1
http = { listen = "0.0.0.0:8080", advertise = "node-1.example.net:8080" }
peer = { listen = "192.0.2.1:9080" }
[[node]]
id = 2
http = { listen = "192.0.2.2:8080" }
peer = { listen = "192.0.2.2:9080" }
[[node]]
id = 3
http = { listen = "192.0.2.3:8080" }
peer = { listen = "192.0.2.3:9080" }
"#;
const ADMIN: &[(&str, &str)] = &[("ADMIN", "0123456789abcdef")];

struct Place {
    dir: TempDir,
    config: PathBuf,
}

impl Place {
    fn new() -> Place {
        let dir = tempfile::tempdir().expect("create temp dir");
        let config = dir.path().join("cluster.toml");
        std::fs::write(&config, CONFIG).expect("write file");
        Place { dir, config }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join("tls").join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.file(name)).expect("read certificate file")
    }

    fn certs(&self, args: &[&str]) -> Run {
        flashsale(&[&["certs", "--config", text(&self.config)], args].concat(), &[])
    }

    #[track_caller]
    fn made(&self, args: &[&str]) -> String {
        let run = self.certs(args);
        assert_eq!((run.status, run.stderr.as_str()), (0, ""));
        run.stdout
    }

    fn check(&self, args: &[&str]) -> Run {
        flashsale(&[&["config", "check", "--config", text(&self.config)], args].concat(), ADMIN)
    }
}

fn authorities(pem: &str) -> usize {
    pem.matches("BEGIN CERTIFICATE").count()
}

fn is_private(path: &Path) -> bool {
    std::fs::metadata(path).expect("file exists").permissions().mode() & 0o077 == 0
}

#[test]
fn a_cluster_gets_a_ca_and_each_node_a_certificate_that_names_it() {
    let place = Place::new();
    let said = place.made(&["--name", "shop.example.net"]);
    for words in [
        "flashsale://shop/node/1, node-1.example.net, 192.0.2.1, shop.example.net, localhost",
        &format!("copy to node 2: {} ", text(&place.file("ca.crt"))),
        "ca.key, keep it safe and do not copy it to any node",
    ] {
        assert!(said.contains(words), "`{words}` is not in: {said}");
    }
    for key in ["ca.key", "node-1.key", "node-2.key", "node-3.key"] {
        assert!(is_private(&place.file(key)), "{key}");
    }
    let run = place.check(&["--node", "2"]);
    assert_eq!(run.status, 0, "{}", run.stderr);
    assert!(run.stdout.contains("node 2 presents to nodes and clients"), "{}", run.stdout);
    assert!(!run.stdout.contains("warning"), "{}", run.stdout);
}

#[test]
fn what_is_there_stays_until_it_is_told_to_go() {
    let place = Place::new();
    place.made(&["--node", "1", "--node", "2"]);
    let (ca, first) = (place.read("ca.crt"), place.read("node-1.crt"));
    assert!(!place.file("node-3.crt").exists());
    place.made(&[]);
    assert_eq!((place.read("ca.crt"), place.read("node-1.crt")), (ca.clone(), first.clone()));
    assert!(place.file("node-3.crt").exists(), "the missing certificate should be created");

    place.made(&["--renew", "--node", "1"]);
    let renewed = place.read("node-1.crt");
    assert!(place.read("ca.crt") == ca && renewed != first);

    place.made(&["--new-ca"]);
    let both = place.read("ca.crt");
    assert!(authorities(&both) == 2 && both.contains(&ca) && place.read("node-1.crt") == renewed);
    assert_eq!(place.check(&["--node", "1"]).status, 0);
    assert_misuse(&place.certs(&["--drop-old-ca"]), &["node-1.crt", "run --renew first"]);
    assert_eq!(place.read("ca.crt"), both);
    assert_misuse(&place.certs(&["--name", "sale.example"]), &["node-1.crt", "sale.example", "--renew"]);
    place.made(&["--renew"]);
    place.made(&["--drop-old-ca"]);
    let new = place.read("ca.crt");
    assert!(authorities(&new) == 1 && !new.contains(&ca));
    assert!(is_private(&place.file("ca.key")));
    place.made(&["--json"]);
}

#[test]
fn without_the_ca_s_key_nothing_is_made() {
    let place = Place::new();
    place.made(&[]);
    std::fs::remove_file(place.file("ca.key")).expect("remove CA key");
    assert_misuse(&place.certs(&["--renew"]), &["ca.crt exists", "ca.key does not"]);
}

#[test]
fn a_check_for_a_node_finds_what_is_wrong_with_its_certificates() {
    let place = Place::new();
    let run = place.check(&[]);
    assert!(run.status == 0 && run.stdout.contains("create them with `flashsale certs`"), "{}", run.stdout);
    assert_misuse(&place.check(&["--node", "1"]), &["node-1.crt", "create it with `flashsale certs`"]);

    place.made(&["--days", "20"]);
    let run = place.check(&["--node", "1"]);
    assert!(run.status == 0 && run.stdout.contains("expires in 19 days"), "{}", run.stdout);

    std::fs::copy(place.file("node-2.key"), place.file("node-1.key")).expect("copy file");
    assert_misuse(&place.check(&["--node", "1"]), &["node-1.crt", "invalid certificate or key"]);
    std::fs::copy(place.file("node-2.crt"), place.file("node-1.crt")).expect("copy file");
    assert_misuse(&place.check(&["--node", "1"]), &["node-1.crt", "must include flashsale://shop/node/1"]);
    std::fs::write(place.file("ca.crt"), "nothing").expect("write file");
    assert_misuse(&place.check(&["--node", "2"]), &["ca.crt", "no PEM certificate found"]);
}

#[test]
fn the_configuration_for_kubernetes_can_be_used() {
    let dir = tempfile::tempdir().expect("create temp dir");
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/kubernetes/cluster.toml");
    let config = std::fs::read_to_string(path).expect("read config file");
    let config = config.replace("/etc/flashsale/tokens", text(dir.path()));
    let file = dir.path().join("cluster.toml");
    std::fs::write(&file, config).expect("write file");
    for (role, token) in [("admin", "0123456789abcdef"), ("service", "fedcba9876543210")] {
        std::fs::write(dir.path().join(role), token).expect("write file");
    }
    let run = flashsale(&["config", "check", "--config", text(&file)], &[]);
    assert_eq!(run.status, 0, "{}", run.stderr);
}
