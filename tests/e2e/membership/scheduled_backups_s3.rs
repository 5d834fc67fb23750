//! Scheduled backups to S3.

use std::net::TcpListener;
use std::process::{Child, Command};

use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use cluster::wait_until;
use config::backup::Location;
use serde_json::json;
use tempfile::TempDir;

use super::scheduled_backups::{
    configure, list, place_large_holds, start_single_node, wait_for_backup, wait_for_metric,
};
use crate::e2e::archive::backdated_sale::{TIMEOUT, id_of};

const SECRET: &str = "secret/of+a-test";
const URL: &str = "s3://shop/größe+1";

pub(super) fn settings(port: u16, secret: &str) -> String {
    format!(
        "url = '{URL}'\nkeep = '1s'\nendpoint = 'http://127.0.0.1:{port}'\naccess_key_id = 'test'\n\
         secret_access_key = '{secret}'"
    )
}

/// A SeaweedFS server on loopback with the bucket `shop`. It is killed on drop.
struct S3Server {
    port: u16,
    process: Child,
    dir: TempDir,
    sockets: Vec<String>,
}

impl S3Server {
    async fn start() -> S3Server {
        let dir = tempfile::tempdir().expect("a directory");
        let credentials = json!([{ "accessKey": "test", "secretKey": SECRET }]);
        let identity =
            json!({ "name": "test", "credentials": credentials, "actions": ["Read", "Write", "List"] });
        std::fs::write(dir.path().join("s3.json"), json!({ "identities": [identity] }).to_string())
            .expect("written");
        let listeners = [(); 8].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
        let ports = listeners.map(|listener| listener.local_addr().expect("an address").port());
        let mut command = Command::new("weed");
        command.current_dir(&dir).env("TMPDIR", dir.path()).args(
            "server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none \
             -master.volumeSizeLimitMB=256 -volume.max=32 -volume.minFreeSpace=0 -filer.localSocket=filer.sock -s3 \
             -s3.config=s3.json -s3.port.iceberg=0 -s3.localSocket=s3.sock"
                .split(' '),
        );
        let mut sockets = Vec::new();
        for (name, ports) in ["s3", "filer", "master", "volume"].into_iter().zip(ports.chunks(2)) {
            sockets.push(format!("/tmp/seaweedfs-{name}-grpc-{}.sock", ports[1]));
            command.args([format!("-{name}.port={}", ports[0]), format!("-{name}.port.grpc={}", ports[1])]);
        }
        command.stderr(std::fs::File::create(dir.path().join("log")).expect("a file"));
        let server = S3Server {
            port: ports[0],
            process: command.spawn().expect("run .ci/s3 to install weed"),
            dir,
            sockets,
        };
        let client = cluster::http_client_builder().build().expect("a client");
        // A bucket is a directory of the filer.
        let [s3, bucket] = [(ports[0], "status"), (ports[2], "buckets/shop/")]
            .map(|(port, path)| format!("http://127.0.0.1:{port}/{path}"));
        wait_until("SeaweedFS has the bucket", TIMEOUT, async || {
            client.get(&s3).send().await.is_ok()
                && client.post(&bucket).send().await.is_ok_and(|response| response.status().is_success())
        })
        .await;
        server
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
        // SeaweedFS has no setting for the place of these.
        self.sockets.iter().for_each(|path| drop(std::fs::remove_file(path)));
        if std::thread::panicking() {
            eprintln!("{}", std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default());
        }
    }
}

#[tokio::test]
#[ignore = "run by .ci/s3"]
async fn backups_restore_from_seaweedfs() {
    let server = S3Server::start().await;
    let mut sale = start_single_node(&settings(server.port, SECRET)).await;
    let first = wait_for_backup(&sale.cluster).await;
    sale.put_product("hat", json!({})).await;
    wait_until("the first backup expires", TIMEOUT, async || !list(&sale.cluster).await.contains(&first))
        .await;

    sale.cluster.kill(&[1]);
    configure(&sale.cluster, "cluster.toml", &settings(server.port, "wrong-secret"));
    sale.cluster.start_all().await;
    let order = sale.buy("shoe", "ann", "ann").await;
    // The snapshot needs two parts.
    place_large_holds(&sale, 600).await;
    wait_for_metric(&sale.cluster, "flashsale_backup_failures_total", 3).await;
    let counts = ["backup failed", "check the access key", "wrong-secret", "X-Amz"]
        .map(|text| sale.cluster.node(1).count_in_log(text));
    assert_eq!(counts, [1, 1, 0, 0]);

    sale.cluster.kill(&[1]);
    configure(&sale.cluster, "cluster.toml", &settings(server.port, SECRET));
    sale.cluster.start_all().await;
    wait_for_backup(&sale.cluster).await;
    sale.cluster.wipe(&[1]);
    sale.cluster.start_expecting_exit(1).await.assert_last_stderr_line(2, &[URL, "has backups of cluster"]);

    let config = sale.cluster.write_other_cluster_config("restored", &[1], false);
    let mut restore = sale.cluster.command(cluster::flashsale_binary(), &[]);
    restore.args(["restore", "--from", URL, "--config", "restored.toml"]);
    restore.env("AWS_ENDPOINT_URL", format!("http://127.0.0.1:{}", server.port));
    cluster::RunningCommand::spawn(&mut restore)
        .wait()
        .await
        .assert_one_line_error(2, &["AWS_ACCESS_KEY_ID"]);
    restore.env("AWS_ACCESS_KEY_ID", "test").env("AWS_SECRET_ACCESS_KEY", SECRET);
    cluster::RunningCommand::spawn(&mut restore).wait().await.assert_success();
    sale.cluster.start_node_with_config(1, &config);
    sale.cluster.wait_until_ready().await;
    assert_eq!(id_of(&sale.all_orders(1).await[0]), order);

    let location = Location::from_args(None, Some(&sale.cluster.config_path())).expect("a location");
    let truncate = tokio::task::spawn_blocking(move || {
        let store = backups::store::open(&location)?;
        let dir = format!("{}/files/", first["series"].as_str().expect("a name"));
        // These push the real parts to the second page of the listing.
        (0..1_000).try_for_each(|number| store.put(&format!("{dir}0-{number}"), Vec::new()))?;
        let mut parts = store.list(&dir)?.into_keys().filter(|name| name.ends_with(".snapshot.1"));
        parts.try_for_each(|name| store.put(&format!("{dir}{name}"), vec![0; 9]))
    });
    truncate.await.expect("no panic").expect("the store works");
    let verify = async |args: &str| {
        sale.cluster.run_cli(&[], &format!("backup verify --config cluster.toml {args}")).await
    };
    verify("").await.assert_one_line_error(1, &["is damaged", ".snapshot.1 has 9 bytes"]);
    verify("--from s3://absent").await.assert_one_line_error(1, &["create the bucket"]);
    drop(server);
    verify("").await.assert_one_line_error(1, &[URL, "check the endpoint and the network"]);
}

#[tokio::test]
async fn a_hanging_bucket_delays_neither_sales_nor_shutdown() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let port = listener.local_addr().expect("an address").port();
    let mut sale = start_single_node("url = 'backups'").await;
    sale.cluster.kill(&[1]);
    configure(&sale.cluster, "cluster.toml", &settings(port, SECRET));
    sale.cluster.start_all().await;
    let _unanswered = tokio::time::timeout(TIMEOUT, listener.accept()).await.expect("the node connects");
    sale.buy("shoe", "ann", "ann").await;
    wait_for_metric(&sale.cluster, "flashsale_backup_age_seconds", 1).await;
    assert!(sale.cluster.stop(1).await.success());

    for (from, to, problem) in [
        (URL, "s3://key:hidden@shop", "without credentials"),
        (URL, "http://127.0.0.1/shop", "belongs in `backup.endpoint`"),
        (URL, "nodes/node-1/backups", "inside a node's data directory"),
        ("access_key_id = 'test'", "", "S3 needs both"),
    ] {
        configure(&sale.cluster, "cluster.toml", &settings(port, SECRET).replace(from, to));
        let output = sale.cluster.run_cli(&[], "config check --config cluster.toml").await;
        output.assert_one_line_error(2, &[problem]);
        assert!(!output.stderr.contains("hidden"), "{output:?}");
    }
}

/// Responds as Google Cloud Storage does in the bucket `google`, and as Backblaze does to a deletion in any other.
/// There, the dates in a listing also lack their time zone.
async fn respond_as_other_storage(method: Method, uri: Uri) -> Response {
    let listing = "<?xml version='1.0' encoding='UTF-8'?>\
        <ListBucketResult xmlns='http://doc.s3.amazonaws.com/2006-03-01'><Name>google</Name><Prefix></Prefix>\
        <KeyCount>2</KeyCount><IsTruncated>false</IsTruncated><EncodingType>url</EncodingType>\
        <Contents><Key>a%20b</Key><Generation>1</Generation><MetaGeneration>1</MetaGeneration>\
        <LastModified>2030-01-01T00:00:00.000Z</LastModified><ETag>\"0\"</ETag><Size>7</Size></Contents>\
        <CommonPrefixes><Prefix>dir%2F</Prefix></CommonPrefixes></ListBucketResult>";
    match method {
        Method::DELETE if uri.path().starts_with("/google/") => {
            (StatusCode::NOT_FOUND, "<Error><Code>NoSuchKey</Code></Error>").into_response()
        }
        Method::DELETE => (StatusCode::NO_CONTENT, [("x-amz-delete-marker", "true")]).into_response(),
        Method::GET if uri.path().starts_with("/google") => listing.into_response(),
        Method::GET => listing.replace(".000Z", "").into_response(),
        _ => StatusCode::OK.into_response(),
    }
}

#[tokio::test]
async fn googles_dialect_is_understood_and_versioning_gets_a_warning() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let port = listener.local_addr().expect("an address").port();
    let app = axum::Router::new().fallback(respond_as_other_storage);
    tokio::spawn(axum::serve(listener, app).into_future());
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("cluster.toml");
    let token = cluster::ADMIN_TOKEN;
    for (url, has_versioning) in [("s3://versioned", true), ("s3://google", false)] {
        let backup = settings(port, SECRET).replace(URL, url);
        let config = format!(
            "[cluster]\nname = 'shop'\n[storage]\ndata = 'data'\n[backup]\n{backup}\n\
             [auth.tokens]\nadmin = ['{token}']\n\
             [[node]]\nid = 1\nhttp = {{ listen = '127.0.0.1:1' }}\n"
        );
        std::fs::write(&path, config).expect("written");
        let mut check = Command::new(cluster::flashsale_binary());
        check.args(["config", "check", "--live", "--config"]).arg(&path).env_clear();
        let output: cluster::CliOutput = tokio::task::spawn_blocking(move || check.output())
            .await
            .expect("no panic")
            .expect("it runs")
            .into();
        output.assert_success();
        assert_eq!(output.stdout.contains("lifecycle rule"), has_versioning, "{output:?}");

        let location = Location::from_args(None, Some(&path)).expect("a location");
        let listing = tokio::task::spawn_blocking(move || backups::store::open(&location)?.list(""));
        let listing = listing.await.expect("no panic").expect("a listing");
        assert_eq!(json!(listing), json!({"a b": 7, "dir": 0}), "{url}");
    }
}
