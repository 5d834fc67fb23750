//! Compares a queue poll with an ES256 token in a large crowd and in a small one. All buyers poll one node, with rate
//! limits on.

use std::path::Path;

use cluster::{ApiRequest, Cluster, ClusterSettings, Product, SERVICE_TOKEN, raw_request};
use reqwest::Method;
use serde_json::json;

use crate::load::{Connection, TokenIssuer, distribute_requests};
use crate::measure::min_median_max;
use crate::nodes::{prepare_cluster, production_settings};
use crate::server_setup::{GENEROUS_LIMITS, jwt_settings};

const SMALL_CROWD: u64 = 3_000;
const CONNECTION_COUNT: usize = 64;
/// A large prime, so that successive polls are by distant buyers.
const POLL_STRIDE: u64 = 7_368_787;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Number of buyers in the large crowd.
    #[arg(long, default_value_t = 1_000_000, default_value_if("quick", "true", "5000"))]
    #[arg(value_parser = clap::value_parser!(u64).range(1_000..=2_000_000))]
    buyers: u64,
    /// Number of rounds.
    #[arg(long, default_value_t = 21, default_value_if("quick", "true", "1"))]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=100))]
    rounds: u64,
    /// Use few buyers, as a smoke test.
    #[arg(long)]
    quick: bool,
}

struct Crowd {
    cluster: Cluster,
    connections: Vec<Connection>,
    polls: Vec<String>,
}

pub(crate) async fn run(options: &Options, binary: &Path) {
    let issuer = TokenIssuer::generate();
    let mut crowds =
        [Crowd::join(binary, &issuer, options.buyers).await, Crowd::join(binary, &issuer, SMALL_CROWD).await];
    let memory_before = crowds[0].cluster.nodes[0].memory_bytes() as f64;
    let first_micros = crowds[0].poll(0, options.buyers).await;
    crowds[1].poll(0, SMALL_CROWD).await;

    let (count, mut rounds) = (if options.quick { 5_000 } else { 25_000 }, Vec::new());
    for round in 0..options.rounds {
        let mut micros = [0.0; 2];
        for index in [[0, 1], [1, 0]][usize::from(round % 2 == 1)] {
            micros[index] = crowds[index].poll(round * count, count).await;
        }
        rounds.push(micros);
    }
    let [min, ratio, max] = min_median_max(&rounds, |[large, small]| large / small);
    let [large, small] = [0, 1].map(|index| min_median_max(&rounds, |round| round[index])[1]);
    println!(
        "µs of CPU per poll, large ÷ small: {large:.1} ÷ {small:.1}, ratio {ratio:.2} ({min:.2} to {max:.2})"
    );
    println!("µs of CPU per first poll: {first_micros:.1}");
    let growth = crowds[0].cluster.nodes[0].memory_bytes() as f64 - memory_before;
    println!("resident bytes per buyer, besides the place: {:.0}", growth / options.buyers as f64);
}

impl Crowd {
    /// Fills the queue with the service token, so that the node has seen no buyer's token yet.
    async fn join(binary: &Path, issuer: &TokenIssuer, buyer_count: u64) -> Crowd {
        let mut cluster =
            prepare_cluster(binary, ClusterSettings { has_client_limits: true, ..production_settings() });
        let settings = GENEROUS_LIMITS.into_iter().chain(jwt_settings(issuer.key_set_path()));
        settings
            .chain([("FLASHSALE__LIMITS__THREADS", "1")])
            .for_each(|(name, value)| cluster.set_env(name, value));
        cluster.start_all().await;
        cluster.api.put_product(&Product::new("shoe", 1_000)).await;
        let queue = json!({ "mode": "queue", "max_active": 100, "admission_seconds": 3_600 });
        let request = ApiRequest::new(Method::PUT, "/v1/groups/shoe/access").with_admin_token().body(queue);
        assert!(cluster.api.call(1, &request).await.is_success());

        // As long as the ids of most identity providers.
        let buyer = |number: u64| format!("5f0c6a1e-93b7-4d52-8c1a-{number:012}");
        let mut connections =
            Connection::open_all(&[cluster.ports.http_address(2)], 4 * CONNECTION_COUNT).await;
        distribute_requests(&mut connections, buyer_count, async |connection, number| {
            let headers = format!("authorization: Bearer {SERVICE_TOKEN}\r\nbuyer-id: {}\r\n", buyer(number));
            let status = connection.send(&raw_request("POST", "/v1/groups/shoe/queue", &headers, "{}")).await;
            assert_eq!(status, 200);
        })
        .await;
        let poll = |number| {
            let headers = format!("authorization: Bearer {}\r\n", issuer.sign_token_of(&buyer(number)));
            raw_request("GET", "/v1/groups/shoe/queue", &headers, "")
        };
        Crowd { polls: (0..buyer_count).map(poll).collect(), cluster, connections: Vec::new() }
    }

    /// Sends `count` polls, and returns the nodes' CPU time for each in microseconds.
    async fn poll(&mut self, first: u64, count: u64) -> f64 {
        let Crowd { cluster, connections, polls } = self;
        *connections = Connection::open_all(&[cluster.ports.http_address(1)], CONNECTION_COUNT).await;
        let cpu_nanos = || {
            let pids = cluster.nodes.iter().map(|node| node.pid().cast_signed());
            pids.map(crate::measure::cpu_time::total_nanos).sum::<u64>()
        };
        let before = cpu_nanos();
        distribute_requests(connections, count, async |connection, index| {
            let buyer = (first + index) * POLL_STRIDE % polls.len() as u64;
            assert_eq!(connection.send(&polls[usize::try_from(buyer).unwrap()]).await, 200);
        })
        .await;
        (cpu_nanos() - before) as f64 / 1e3 / count as f64
    }
}
