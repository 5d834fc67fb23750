//! Tests `flashsale certs`, and how `config check` reports on the certificates.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use tempfile::TempDir;

use crate::cli::cli_runner::{CliOutput, assert_usage_error, path_str, run_flashsale};

/// A cluster configuration with non-loopback addresses. The admin token comes from the environment.
const CLUSTER_CONFIG_TOML: &str = r#"[cluster]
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
const ADMIN_ENV: &[(&str, &str)] = &[("ADMIN", "0123456789abcdef")];

struct CertsFixture {
    dir: TempDir,
    config_path: PathBuf,
}

impl CertsFixture {
    fn new() -> CertsFixture {
        let dir = tempfile::tempdir().expect("create temp dir");
        let config_path = dir.path().join("cluster.toml");
        std::fs::write(&config_path, CLUSTER_CONFIG_TOML).expect("write file");
        CertsFixture { dir, config_path }
    }

    fn tls_file_path(&self, name: &str) -> PathBuf {
        self.dir.path().join("tls").join(name)
    }

    fn read_tls_file(&self, name: &str) -> String {
        std::fs::read_to_string(self.tls_file_path(name)).expect("read certificate file")
    }

    fn run_certs(&self, args: &[&str]) -> CliOutput {
        run_flashsale(&[&["certs", "--config", path_str(&self.config_path)], args].concat(), &[])
    }

    #[track_caller]
    fn issue_certs(&self, args: &[&str]) -> String {
        let run = self.run_certs(args);
        assert_eq!((run.status, run.stderr.as_str()), (0, ""));
        run.stdout
    }

    fn run_config_check(&self, args: &[&str]) -> CliOutput {
        run_flashsale(
            &[&["config", "check", "--config", path_str(&self.config_path)], args].concat(),
            ADMIN_ENV,
        )
    }
}

fn certificate_count(pem: &str) -> usize {
    pem.matches("BEGIN CERTIFICATE").count()
}

fn is_private(path: &Path) -> bool {
    std::fs::metadata(path).expect("file exists").permissions().mode() & 0o077 == 0
}

#[test]
fn certificates_of_another_cluster_name_need_renewal() {
    let fixture = CertsFixture::new();
    fixture.issue_certs(&[]);
    let restored = CLUSTER_CONFIG_TOML.replace("name = \"shop\"", "name = \"shop-2\"");
    std::fs::write(&fixture.config_path, restored).expect("write file");
    assert_usage_error(&fixture.run_certs(&[]), &["flashsale://shop-2/node/1", "--renew"]);
    fixture.issue_certs(&["--renew"]);
    assert_eq!(fixture.run_config_check(&["--node", "1"]).status, 0);
}

#[test]
fn issues_ca_and_node_certificates() {
    let fixture = CertsFixture::new();
    let stdout = fixture.issue_certs(&["--name", "shop.example.net"]);
    for expected in [
        "flashsale://shop/node/1, node-1.example.net, 192.0.2.1, shop.example.net, localhost",
        &format!("copy to node 2: {} ", path_str(&fixture.tls_file_path("ca.crt"))),
        "ca.key, keep it safe and do not copy it to any node",
    ] {
        assert!(stdout.contains(expected), "`{expected}` is not in: {stdout}");
    }
    for key in ["ca.key", "node-1.key", "node-2.key", "node-3.key"] {
        assert!(is_private(&fixture.tls_file_path(key)), "{key}");
    }
    let run = fixture.run_config_check(&["--node", "2"]);
    assert_eq!(run.status, 0, "{}", run.stderr);
    assert!(run.stdout.contains("node 2 presents to nodes and clients"), "{}", run.stdout);
    assert!(!run.stdout.contains("warning"), "{}", run.stdout);
}

#[test]
fn rsa_certificate_for_clients_gets_one_warning() {
    let fixture = CertsFixture::new();
    fixture.issue_certs(&[]);
    let certificate = include_str!("../../gateway/src/http/identity/jwt/tests/keys/rsa.crt");
    let key =
        BASE64_STANDARD.encode(include_bytes!("../../gateway/src/http/identity/jwt/tests/keys/rsa.pk8"));
    let key = format!("-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n");
    let config = CLUSTER_CONFIG_TOML
        .replace("[tls]", "[tls]\nhttp_certificate = \"shop.crt\"\nhttp_key = \"shop.key\"");
    std::fs::write(fixture.tls_file_path("shop.crt"), certificate).expect("write file");
    std::fs::write(fixture.tls_file_path("shop.key"), key).expect("write file");
    std::fs::set_permissions(fixture.tls_file_path("shop.key"), PermissionsExt::from_mode(0o600))
        .expect("set mode");
    std::fs::write(&fixture.config_path, config).expect("write file");

    let run = fixture.run_config_check(&[]);
    assert_eq!(run.status, 0, "{}", run.stderr);
    for expected in ["shop.crt has an RSA key", "--key-type ecdsa"] {
        assert_eq!(run.stdout.matches(expected).count(), 1, "{}", run.stdout);
    }
}

#[test]
fn existing_files_are_replaced_only_on_request() {
    let fixture = CertsFixture::new();
    fixture.issue_certs(&["--node", "1", "--node", "2"]);
    let (ca, original_node_cert) = (fixture.read_tls_file("ca.crt"), fixture.read_tls_file("node-1.crt"));
    assert!(!fixture.tls_file_path("node-3.crt").exists());
    fixture.issue_certs(&[]);
    assert_eq!(
        (fixture.read_tls_file("ca.crt"), fixture.read_tls_file("node-1.crt")),
        (ca.clone(), original_node_cert.clone())
    );
    assert!(fixture.tls_file_path("node-3.crt").exists(), "the missing certificate should be created");

    fixture.issue_certs(&["--renew", "--node", "1"]);
    let renewed_node_cert = fixture.read_tls_file("node-1.crt");
    assert!(fixture.read_tls_file("ca.crt") == ca && renewed_node_cert != original_node_cert);

    fixture.issue_certs(&["--new-ca"]);
    let ca_bundle = fixture.read_tls_file("ca.crt");
    assert!(
        certificate_count(&ca_bundle) == 2
            && ca_bundle.contains(&ca)
            && fixture.read_tls_file("node-1.crt") == renewed_node_cert
    );
    assert_eq!(fixture.run_config_check(&["--node", "1"]).status, 0);
    assert_usage_error(&fixture.run_certs(&["--drop-old-ca"]), &["node-1.crt", "run --renew first"]);
    assert_eq!(fixture.read_tls_file("ca.crt"), ca_bundle);
    assert_usage_error(
        &fixture.run_certs(&["--name", "sale.example"]),
        &["node-1.crt", "sale.example", "--renew"],
    );
    fixture.issue_certs(&["--renew"]);
    fixture.issue_certs(&["--drop-old-ca"]);
    let new_ca = fixture.read_tls_file("ca.crt");
    assert!(certificate_count(&new_ca) == 1 && !new_ca.contains(&ca));
    assert!(is_private(&fixture.tls_file_path("ca.key")));
    fixture.issue_certs(&["--json"]);
}

#[test]
fn renewal_requires_ca_key() {
    let fixture = CertsFixture::new();
    fixture.issue_certs(&[]);
    std::fs::remove_file(fixture.tls_file_path("ca.key")).expect("remove CA key");
    assert_usage_error(&fixture.run_certs(&["--renew"]), &["ca.crt exists", "ca.key does not"]);
}

#[test]
fn config_check_reports_certificate_problems() {
    let fixture = CertsFixture::new();
    let run = fixture.run_config_check(&[]);
    assert!(run.status == 0 && run.stdout.contains("create them with `flashsale certs`"), "{}", run.stdout);
    assert_usage_error(
        &fixture.run_config_check(&["--node", "1"]),
        &["node-1.crt", "create it with `flashsale certs`"],
    );

    fixture.issue_certs(&["--days", "20"]);
    let run = fixture.run_config_check(&["--node", "1"]);
    assert!(run.status == 0 && run.stdout.contains("expires in 19 days"), "{}", run.stdout);

    std::fs::copy(fixture.tls_file_path("node-2.key"), fixture.tls_file_path("node-1.key"))
        .expect("copy file");
    assert_usage_error(
        &fixture.run_config_check(&["--node", "1"]),
        &["node-1.crt", "invalid certificate or key"],
    );
    std::fs::copy(fixture.tls_file_path("node-2.crt"), fixture.tls_file_path("node-1.crt"))
        .expect("copy file");
    assert_usage_error(
        &fixture.run_config_check(&["--node", "1"]),
        &["node-1.crt", "must include flashsale://shop/node/1"],
    );
    std::fs::write(fixture.tls_file_path("ca.crt"), "nothing").expect("write file");
    assert_usage_error(&fixture.run_config_check(&["--node", "2"]), &["ca.crt", "no PEM certificate found"]);
}

#[test]
fn compose_secrets_and_config_are_valid() {
    let dir = tempfile::tempdir().expect("create temp dir");
    let compose_dir = std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/compose"));
    let config = std::fs::read_to_string(compose_dir.join("cluster.toml")).expect("read config file");
    let config_path = dir.path().join("cluster.toml");
    std::fs::write(&config_path, config.replace("/run/secrets", "secrets")).expect("write file");
    // The script creates the secrets in its own directory, so run it through a symlink in the temporary one.
    let script = dir.path().join("create-secrets");
    std::os::unix::fs::symlink(compose_dir.join("create-secrets"), &script).expect("link script");
    let binary_dir = std::path::Path::new(env!("CARGO_BIN_EXE_flashsale")).with_file_name("");
    let search_path = format!("{}:{}", binary_dir.display(), std::env::var("PATH").expect("PATH is set"));
    let script_output =
        std::process::Command::new(script).env("PATH", search_path).output().expect("run script");
    assert!(script_output.status.success(), "{script_output:?}");
    for node in ["1", "2", "3"] {
        let run =
            run_flashsale(&["config", "check", "--config", path_str(&config_path), "--node", node], &[]);
        assert!(run.status == 0 && !run.stdout.contains("warning: "), "{}{}", run.stdout, run.stderr);
    }
}

#[test]
fn kubernetes_config_is_valid() {
    let dir = tempfile::tempdir().expect("create temp dir");
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/kubernetes/cluster.toml");
    let config = std::fs::read_to_string(path).expect("read config file");
    let config = config.replace("/etc/flashsale/tokens", path_str(dir.path()));
    let config_path = dir.path().join("cluster.toml");
    std::fs::write(&config_path, config).expect("write file");
    for (role, token) in [("admin", "0123456789abcdef"), ("service", "fedcba9876543210")] {
        std::fs::write(dir.path().join(role), token).expect("write file");
    }
    let run = run_flashsale(&["config", "check", "--config", path_str(&config_path)], &[]);
    assert_eq!(run.status, 0, "{}", run.stderr);
}
