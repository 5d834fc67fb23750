//! Measures append latency and throughput on this machine's disk. Run manually:
//! `cargo test --release -p raft --test raft append_cost -- --ignored --nocapture`.

use std::sync::Arc;
use std::time::Instant;

use raft::disk::RealDisk;
use raft::log::{Log, Options, WriteMode};

use crate::log_store::support::*;

async fn measure_append_cost(shard_count: u16, appends_per_shard: u64, entry_bytes: usize) {
    let dir = tempfile::tempdir().unwrap();
    let options = Options { write_mode: WriteMode::BackgroundThreads, ..Options::default() };
    let log = Log::open(Arc::new(RealDisk), &dir.path().join("log"), options).unwrap();
    let started_at = Instant::now();
    let tasks = (0..shard_count).map(|shard_number| {
        let mut shard = shard_log(&log, shard_number);
        tokio::spawn(async move {
            let mut shard_latencies_micros = Vec::new();
            for index in 0..appends_per_shard {
                let started_at = Instant::now();
                append_and_sync(&mut shard, entries(1, index..index + 1, entry_bytes)).await.unwrap();
                shard_latencies_micros.push(started_at.elapsed().as_micros());
            }
            shard_latencies_micros
        })
    });
    let tasks: Vec<_> = tasks.collect();
    let mut latencies_micros = Vec::new();
    for task in tasks {
        latencies_micros.extend(task.await.unwrap());
    }
    let (elapsed, stats) = (started_at.elapsed(), log.stats());
    latencies_micros.sort_unstable();
    let [p50, p99] = [50, 99].map(|percent| latencies_micros[(latencies_micros.len() - 1) * percent / 100]);
    let appends_per_second =
        u128::from(appends_per_shard) * u128::from(shard_count) * 1_000_000 / elapsed.as_micros();
    let records_per_frame = stats.records_written / stats.frames_written;
    let mean_sync_micros = stats.sync_latency.sum() / stats.frames_written;
    eprintln!(
        "{shard_count:3} shards, {entry_bytes:6} bytes: {appends_per_second:7} appends/s, p50 {p50} µs, p99 {p99} µs; \
         {} frames, {records_per_frame} records each, write and sync {mean_sync_micros} µs",
        stats.frames_written
    );
    log.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "manual benchmark"]
async fn reports_append_latency_and_throughput() {
    measure_append_cost(1, 3000, 100).await;
    measure_append_cost(1, 3000, 4000).await;
    measure_append_cost(3, 2000, 100).await;
    measure_append_cost(16, 1000, 100).await;
    measure_append_cost(64, 500, 100).await;
    measure_append_cost(64, 100, 100_000).await;
}
