//! Tests `flashsale init` and `config check --live`. `web/tests/shop-guide.spec.ts` runs the shop that they set up.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cluster::CliOutput;

use crate::cli::cli_runner::{assert_usage_error, path_str, run_flashsale};

fn init(dir: &Path, domain: &str, smtp_url: &str) -> CliOutput {
    let data = dir.join("data");
    let shop =
        ["--domain", domain, "--name", "Lee \"&\" Co.", "--from", "shop@example.org", "--smtp-url", smtp_url];
    run_flashsale(&[&["init", "--dir", path_str(dir), "--data", path_str(&data)], &shop[..]].concat(), &[])
}

#[test]
fn invalid_answers_write_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    assert_usage_error(&init(dir.path(), "example.org/shop", "smtp://localhost"), &["--domain"]);
    let output = init(dir.path(), "shop.example", "https://ann:hunter2@mail.example");
    assert_usage_error(&output, &["--smtp-url"]);
    assert!(!output.stderr.contains("hunter2"));
    assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 0);
}

#[test]
fn secrets_are_private_and_a_live_check_names_the_failing_service() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let smtp_url = format!("smtp://ann:hunter2@{}", server.local_addr().expect("an address"));
    init(dir.path(), "shop.example", &smtp_url).assert_success();
    let (config, secrets) = (dir.path().join("cluster.toml"), dir.path().join("tokens.env"));
    assert!(!fs::read_to_string(&config).expect("a file").contains("hunter2"));
    assert_eq!(fs::metadata(&secrets).expect("a file").permissions().mode() & 0o777, 0o600);
    let secrets = fs::read_to_string(secrets).expect("a file");
    assert_usage_error(&init(dir.path(), "shop.example", &smtp_url), &["already exists"]);

    std::thread::spawn(move || drop(server.accept()));
    let env: Vec<_> = secrets.lines().filter_map(|line| line.strip_suffix('\'')?.split_once("='")).collect();
    let output = run_flashsale(&["config", "check", "--config", path_str(&config), "--live"], &env);
    assert_eq!(output.status, 1, "{output:?}");
    for expected in ["FAILED  mail: ", "`mail.url`", "ok      backup: "] {
        assert!(output.stdout.contains(expected) && !output.stdout.contains("hunter2"), "{output:?}");
    }
}
