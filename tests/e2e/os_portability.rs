//! Tests both implementations of the operating system layer: the Linux one and the portable one.
//! `FLASHSALE_PLATFORM` selects which one a node uses.

use cluster::{Cluster, ClusterSettings, Product, ReservationRequest};
use rustix::fs::OFlags;

const NODE_IDS: [u64; 3] = [1, 2, 3];

/// Returns whether a process has a file open with `O_DIRECT`.
fn uses_direct_io(pid: u32) -> bool {
    let files = std::fs::read_dir(format!("/proc/{pid}/fdinfo")).expect("process exists");
    files.flatten().filter_map(|file| std::fs::read_to_string(file.path()).ok()).any(|info| {
        let flags = info.lines().find_map(|line| line.strip_prefix("flags:")).expect("a line with flags");
        u32::from_str_radix(flags.trim(), 8).expect("octal flags") & OFlags::DIRECT.bits() != 0
    })
}

#[tokio::test]
async fn linux_and_portable_platforms_recover_each_others_log() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    let mut reservation_requests_and_ids = Vec::new();
    for (round, platform) in ["linux", "portable", "linux"].into_iter().enumerate() {
        cluster.set_env("FLASHSALE_PLATFORM", platform);
        cluster.start_and_wait(&NODE_IDS).await;
        if round == 0 {
            cluster.api.put_product(&Product::new("shoe", 10)).await;
        }
        let request = ReservationRequest::new("shoe", format!("buyer-{round}"), "key").to_api_request();
        let response = cluster.api.call(1, &request).await;
        assert_eq!(response.status, 201);
        reservation_requests_and_ids.push((request, response.str_field("id").to_owned()));
        for (request, id) in &reservation_requests_and_ids {
            assert_eq!(cluster.api.call(1, request).await.str_field("id"), id, "{platform}");
        }

        let is_linux = platform == "linux";
        assert!(is_linux || !uses_direct_io(cluster.node(1).pid()));
        assert!(cluster.api.metric_sum(1, "process_resident_memory_bytes", "").await > Some(1 << 20));
        for name in ["process_threads", "process_open_fds", "flashsale_memory_limit_bytes"] {
            assert_eq!(cluster.api.metric_sum(1, name, "").await > Some(0), is_linux, "{platform}: {name}");
        }
        // Kill all nodes at once, so that each must recover the holds from its own log.
        cluster.kill(&NODE_IDS);
    }
    assert_eq!(cluster.node(1).count_in_log("the memory limit is unknown"), 1);
}

#[tokio::test]
async fn portable_platform_prefaults_memory_only_if_a_memory_limit_is_set() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    cluster.set_env("FLASHSALE_PLATFORM", "portable");
    cluster.set_env("FLASHSALE__STORAGE__PREFAULT_BYTES", "8MiB");
    cluster.node(1).set_env("FLASHSALE__LIMITS__MEMORY_BYTES", "1GiB");
    cluster.start_all().await;
    assert_eq!(cluster.node(1).count_in_log("prefaulted memory"), 1);
    assert_eq!(cluster.node(2).count_in_log("has no effect because the memory limit is unknown"), 1);
}
