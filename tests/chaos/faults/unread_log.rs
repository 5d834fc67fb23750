//! Tests nodes whose standard error is a pipe that nothing reads.

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader};
use std::process::Command;
use std::time::{Duration, Instant};

use cluster::{ApiRequest, AvailabilityProbe, Cluster, ClusterSettings, wait_until};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Sends the log of `node` to a named pipe, and returns its reading end.
fn log_to_pipe(cluster: &mut Cluster, node: u64) -> File {
    let path = cluster.file_path(&format!("stderr-of-{node}"));
    assert!(Command::new("mkfifo").arg(&path).status().expect("mkfifo runs").success());

    let script = format!("exec \"$@\" 2>'{}'", path.display());
    cluster.node(node).set_wrapper_command(["/bin/sh", "-c", &script, "sh"].map(str::to_owned).into());
    // Opening it only for reading would wait for a writer.
    OpenOptions::new().read(true).write(true).open(path).expect("the pipe opens")
}

#[tokio::test]
async fn nodes_fail_over_count_dropped_lines_and_exit_while_their_logs_are_unread() {
    let settings = ClusterSettings { extra_log_filter: Some("gateway=debug"), ..ClusterSettings::default() };
    let mut cluster = Cluster::prepare(settings);
    let [pipe, _unread_pipe] = [2, 3].map(|node| log_to_pipe(&mut cluster, node));
    cluster.start_all().await;
    let mut availability_probe = AvailabilityProbe::start(&cluster).await;

    let logged_request = ApiRequest::get(format!("/v1/products/{}", "x".repeat(7_000)));
    for node in [2, 3] {
        wait_until("the node drops lines", TIMEOUT, async || {
            for _ in 0..100 {
                cluster.api.client.send(node, &logged_request).await.expect("the node responds");
            }
            cluster.api.metric_sum(node, "flashsale_stderr_dropped_lines_total", "").await > Some(0)
        })
        .await;
    }

    cluster.kill(&[1]);
    availability_probe.assert_recovers(Instant::now()).await;

    let reader = std::thread::spawn(|| {
        BufReader::new(pipe).lines().any(|line| line.expect("text").contains("dropped log lines"))
    });
    wait_until("node 2 reports the gap to a new reader", TIMEOUT, async || reader.is_finished()).await;
    assert!(reader.join().expect("the reader does not panic"));
    assert!(cluster.stop(3).await.success());
}
