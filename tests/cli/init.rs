//! Tests `flashsale init` and `config check --live`. `web/tests/shop-guide.spec.ts` runs the shop that they set up.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use cluster::{CliOutput, SmallDisk};

use crate::cli::cli_runner::{assert_usage_error, path_str, run_flashsale};

fn init(dir: &Path, domain: &str, smtp_url: &str) -> CliOutput {
    let data = dir.join("data");
    let backups = dir.join("backups");
    let shop =
        ["--domain", domain, "--name", "Lee \"&\" Co.", "--from", "shop@example.org", "--smtp-url", smtp_url];
    let places = ["--dir", path_str(dir), "--data", path_str(&data), "--backup", path_str(&backups)];
    run_flashsale(&[&["init"], &places[..], &shop[..]].concat(), &[])
}

#[test]
fn default_backups_are_outside_the_data_and_open_to_the_systemd_unit() {
    if SmallDisk::should_skip_test() {
        return;
    }
    let var = SmallDisk::mount(Path::new("/var"), "1m");
    let wrapper = var.wrapper_command();
    let mut command = Command::new(&wrapper[0]);
    command.args(&wrapper[1..]).arg(cluster::flashsale_binary()).env_clear();
    let args = "init --dir /var/shop --domain shop.example --name Shop --from shop@example.org --smtp-url smtp://localhost";
    let output = CliOutput::from(command.args(args.split(' ')).output().expect("init runs"));
    output.assert_success();

    let config = fs::read_to_string(var.path("shop/cluster.toml")).expect("a file");
    assert!(config.contains("\nurl = \"/var/backups/flashsale\"\n"), "{config}");
    let mode = |path| fs::metadata(var.path(path)).expect("a directory").permissions().mode() & 0o777;
    assert_eq!([mode("backups/flashsale"), mode("backups")], [0o700, mode("shop")]);
    assert!(output.stderr.contains("on the same disk") && !output.stderr.contains("systemd"), "{output:?}");
    let unit = include_str!("../../deploy/systemd/flashsale@.service");
    assert!(unit.contains("\nReadWritePaths=-/var/backups/flashsale\n"));
}

fn init_cluster(dir: &Path, flags: &str) -> CliOutput {
    let args = ["init", "--dir", path_str(dir)].into_iter().chain(flags.split_whitespace());
    run_flashsale(&Vec::from_iter(args), &[])
}

fn read(dir: &Path, name: &str) -> String {
    fs::read_to_string(dir.join(name)).expect(name)
}

#[test]
fn each_node_of_the_guides_cluster_gets_a_private_directory_that_is_enough_to_start_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let guide = include_str!("../../docs/operate/install.md").replace("\\\n", "");
    let flags = guide.lines().find_map(|line| line.trim().strip_prefix("flashsale init")).expect("a command");
    init_cluster(dir, flags).assert_success();

    let ca_key = read(dir, "tls/ca.key");
    for id in ["1", "2", "3"] {
        let machine = tempfile::tempdir().expect("a directory");
        let node = machine.path().join("node");
        fs::rename(dir.join(format!("node-{id}")), &node).expect("the node has a directory");
        assert_eq!(fs::metadata(&node).expect("it exists").permissions().mode() & 0o777, 0o700);
        let tls_files = Vec::from_iter(fs::read_dir(node.join("tls")).expect("a directory").flatten());
        assert_eq!(tls_files.len(), 3);
        assert!(tls_files.iter().all(|file| fs::read_to_string(file.path()).expect("a file") != ca_key));
        assert!(read(&node, "install").contains(&format!("\nmark='/var/lib/flashsale/node-{id}.mark'\n")));

        let secrets = read(&node, "tokens.env");
        let env =
            Vec::from_iter(secrets.lines().filter_map(|line| line.strip_suffix('\'')?.split_once("='")));
        let config = node.join("cluster.toml");
        run_flashsale(&["config", "check", "--config", path_str(&config), "--node", id], &env)
            .assert_success();
    }
    assert_eq!(read(dir, "proxy/flashsale.conf"), include_str!("../../deploy/nginx/flashsale.conf"));
    assert!(
        read(dir, "prometheus/prometheus.yml")
            .contains(r#"["10.0.0.1:7080","10.0.0.2:7080","10.0.0.3:7080"]"#)
    );
}

#[test]
fn a_later_run_adds_a_node_and_a_proxy_and_overwrites_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let nodes = "--nodes fd00::1,fd00::2,fd00::3";
    init_cluster(dir, nodes).assert_success();
    assert!(!dir.join("proxy").exists(), "the nodes would take all of its buyers for one");
    assert_usage_error(&init_cluster(dir, nodes), &["already exists", "--machines"]);

    let kept = ["tokens.env", "tls/ca.key", "tls/node-1.key", "node-1/tokens.env", "node-1/cluster.toml"];
    fs::write(dir.join("node-1/tokens.env"), "EDITED=1").expect("it is writable");
    let before = kept.map(|name| read(dir, name));
    let config = read(dir, "cluster.toml").replace("id = 3", "id = 4").replace("fd00::3", "fd00::4");
    let config = config.replace("trusted_proxies = []", r#"trusted_proxies = ["fd00::10"]"#);
    fs::write(dir.join("cluster.toml"), &config).expect("it is writable");

    let output = init_cluster(dir, "--machines");
    output.assert_success();
    assert_eq!(kept.map(|name| read(dir, name)), before);
    assert!(output.stderr.contains("kept cluster.toml, tokens.env in "), "{output:?}");
    assert_eq!(read(dir, "node-4/cluster.toml"), config);
    assert_eq!(read(dir, "node-4/tls/node-4.key"), read(dir, "tls/node-4.key"));
    assert!(read(dir, "proxy/flashsale.conf").contains("    server [fd00::4]:8080 "));

    fs::write(dir.join("cluster.toml"), config.replace("fd00::4", "fd00::9")).expect("it is writable");
    assert_usage_error(&init_cluster(dir, "--machines"), &["not valid for fd00::9", "--renew --node 4"]);

    fs::rename(dir.join("tls"), dir.join("safe")).expect("it exists");
    assert_usage_error(&init_cluster(dir, "--machines"), &["no ca.crt"]);
    assert!(!dir.join("tls").exists());
}

#[test]
fn an_invalid_cluster_writes_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    for (flags, cause) in [
        ("--nodes 10.0.0.1,10.0.0.2", "at least three"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.2", "10.0.0.2"),
        ("--nodes a.example,b.example,c.example", "IP address"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.3 --proxy nginx", "trusted_proxies"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.3 --name Shop", "--domain"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.3 --issuer https://id.example.com/", "--audience"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.3 --issuer= --audience shop", "--issuer"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.3 --smtp-url smtp://localhost", "--domain"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.3 --data data", "absolute"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.3 --backup backups", "absolute"),
        ("--nodes 10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4", "--shards"),
        ("--machines", "cluster.toml"),
    ] {
        assert_usage_error(&init_cluster(dir.path(), flags), &[cause]);
    }
    assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 0);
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
fn caddy_runs_as_a_service_passes_addresses_on_and_closes_idle_connections_first() {
    let dir = tempfile::tempdir().expect("a directory");
    let output = init(dir.path(), "shop.example", "smtp://localhost");
    output.assert_success();
    let guide = include_str!("../../docs/sell/start.md");
    let steps = Vec::from_iter(output.stdout.lines().map(str::trim).filter(|line| line.starts_with("sudo ")));
    assert!(steps.len() == 2 && guide.contains(&steps.join("\n")), "{output:?}");

    let caddyfile = fs::read_to_string(dir.path().join("Caddyfile")).expect("a file");
    let directive = |name| caddyfile.lines().find_map(|line| line.trim().strip_prefix(name)).expect(name);
    assert_eq!(directive("trusted_proxies "), "0.0.0.0/0 ::/0");
    let secrets = fs::read_to_string(dir.path().join("tokens.env")).expect("a file");
    let env: Vec<_> = secrets.lines().filter_map(|line| line.strip_suffix('\'')?.split_once("='")).collect();
    let config = dir.path().join("cluster.toml");
    let report = run_flashsale(&["config", "check", "--config", path_str(&config)], &env).stdout;
    assert!(fs::read_to_string(&config).expect("a file").contains("\nshards = 3\n"));
    let line = report.lines().find(|line| line.contains("idle_timeout")).expect(&report);
    let idle_timeout = line.split([' ', '"']).find_map(api_model::parse_duration).expect(line);
    assert!(api_model::parse_duration(directive("keepalive ")).expect("a duration") < idle_timeout);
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
