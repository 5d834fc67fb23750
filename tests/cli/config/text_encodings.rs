//! Tests configuration files saved by Windows tools, and values with stray characters from copy and paste.

use cluster::{ADMIN_TOKEN, Cluster, ClusterSettings};

use super::*;
use crate::cli::cli_runner::windows_encodings;

#[test]
fn all_files_accept_windows_encodings() {
    let auth = "\"jwt\"\ntokens.admin = [\"file:token\"]\njwt.keys = \"jwks\"\njwt.audiences = []\n[tls]\ndirectory = \".\"";
    let file = write_config_file(&config_replacing("\"open\"", auth));
    let jwks = format!(r#"{{"keys": [{{"kty": "oct", "k": "{}"}}]}}"#, "c2VjcmV0".repeat(6));
    std::fs::write(file.path.with_file_name("jwks"), jwks).expect("write file");
    // A short token causes a warning that states its length, which shows whether the file was decoded
    // correctly.
    std::fs::write(file.path.with_file_name("token"), "short\n").expect("write file");
    assert_eq!(run_flashsale(&["certs", "--config", path_str(&file.path)], &[]).status, 0);
    let check = || file.run_config_check(&["--node", "1"], &[]);
    let expected = check();
    assert_eq!(expected.status, 0, "{}", expected.stderr);
    for name in ["cluster.toml", "token", "jwks", "ca.crt", "node-1.crt", "node-1.key"] {
        let path = file.path.with_file_name(name);
        for bytes in windows_encodings(&std::fs::read_to_string(&path).expect("valid UTF-8")) {
            std::fs::write(&path, bytes).expect("write file");
            let run = check();
            assert_eq!(run.stdout, expected.stdout, "{name}: {}", run.stderr);
        }
    }
}

#[test]
fn base_urls_may_end_with_a_slash() {
    let env = [
        ("FLASHSALE__PAYMENT__BASE_URL", "http://127.0.0.1:12111/"),
        ("FLASHSALE__TRACES__COLLECTOR", "http://127.0.0.1:4318/"),
    ];
    let run = run_config_check(&config_with_account(VALID_ACCOUNT), &env);
    assert_eq!(run.status, 0, "{}", run.stderr);
}

#[tokio::test]
async fn pasted_cors_origin_and_token_and_reencoded_backup_manifest_are_accepted() {
    let mut cluster =
        Cluster::prepare(ClusterSettings { storage_node_count: 1, ..ClusterSettings::default() });
    cluster
        .node(1)
        .add_env(vec![("FLASHSALE__CORS__ORIGINS".to_owned(), "https://Shop.example/".to_owned())]);
    cluster.start_all().await;
    let url = format!("http://{}/", cluster.ports.http_address(1));
    let http = cluster::http_client_builder().build().expect("build HTTP client");
    let response =
        http.get(format!("{url}v1/products")).header("Origin", "https://shop.example").send().await;
    assert_eq!(
        response.expect("request succeeds").headers()["access-control-allow-origin"],
        "https://shop.example"
    );

    let (backup, token) = (cluster.file_path("backup"), format!("{ADMIN_TOKEN}\r"));
    let run =
        run_flashsale(&["backup", "--url", &url, "--out", path_str(&backup)], &[("FLASHSALE_TOKEN", &token)]);
    assert_eq!(run.status, 0, "{}", run.stderr);
    let manifest = backup.join("manifest.json");
    for bytes in windows_encodings(&std::fs::read_to_string(&manifest).expect("valid UTF-8")) {
        std::fs::write(&manifest, bytes).expect("write file");
        let file = write_config_file(&config_replacing("\"test\"", "\"restored\""));
        let run =
            run_flashsale(&["restore", "--from", path_str(&backup), "--config", path_str(&file.path)], &[]);
        assert_eq!(run.status, 0, "{}", run.stderr);
    }
}

#[test]
fn config_error_names_pasted_lookalike_characters() {
    assert_usage_error(
        &run_config_check(&config_replacing("name = ", "name =\u{a0}"), &[]),
        &["cluster.toml:2", "non-breaking space"],
    );
    assert_usage_error(
        &run_config_check(&config_replacing("\"test\"", "“test”"), &[]),
        &["cluster.toml:2", "typographic quotes"],
    );
}
