//! Measures a node while each browser of a crowd keeps an HTTP/2 connection and polls the stock on it.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use axum::body::{Body, to_bytes};
use axum::http::Request;
use cluster::{ClusterSettings, Product, SERVICE_TOKEN};
use futures_util::{StreamExt, stream};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpSocket;
use tokio_rustls::TlsConnector;

use crate::load::tls_connector;
use crate::measure::cpu_time::total_nanos;
use crate::nodes::{prepare_cluster, production_settings};

const CONCURRENT_REQUESTS: usize = 16;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Number of connections. The open file limit must be 1,024 higher.
    #[arg(long, default_value_t = 18_000, default_value_if("quick", "true", "100"))]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    connections: u32,
    /// Polls on each connection after the first.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    polls: u32,
    /// Use few connections, as a smoke test.
    #[arg(long)]
    quick: bool,
}

pub(crate) async fn run(options: &Options, binary: &Path) {
    let hard_limit = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: hard_limit, maximum: hard_limit }).unwrap();
    let settings = ClusterSettings { storage_node_count: 1, has_tls: true, ..production_settings() };
    let mut cluster = prepare_cluster(binary, settings);
    // A round can take longer than a page's interval.
    cluster.set_env("FLASHSALE__LIMITS__IDLE_TIMEOUT", "1h");
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 0)).await;

    let node = &cluster.nodes[0];
    let count = f64::from(options.connections);
    let memory_before = node.memory_bytes() as f64;
    let mut cpu_before = total_nanos(node.pid().cast_signed());
    let mut report = |name: &str, polls: u32| {
        let cpu = total_nanos(node.pid().cast_signed());
        let micros = (cpu - cpu_before) as f64 / 1e3 / count / f64::from(polls);
        cpu_before = cpu;
        let kib = (node.memory_bytes() as f64 - memory_before) / 1_024.0 / count;
        println!("{name}: {micros:.0} µs of CPU, then {kib:.1} KiB per connection");
    };

    let connector = tls_connector("h2");
    let connecting = stream::iter(0..options.connections)
        .map(|number| connect(&connector, cluster.ports.http_address(1), number));
    let mut clients: Vec<_> = connecting.buffer_unordered(CONCURRENT_REQUESTS).collect().await;
    report("handshake and first poll", 1);
    for _ in 0..options.polls {
        stream::iter(&mut clients).for_each_concurrent(CONCURRENT_REQUESTS, poll).await;
    }
    report("each later poll", options.polls);
}

async fn connect(connector: &TlsConnector, address: SocketAddr, number: u32) -> SendRequest<Body> {
    // One address has too few ports.
    let source = Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + number / 100);
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((source, 0).into()).unwrap();
    socket.set_nodelay(true).unwrap();
    let stream = socket.connect(address).await.unwrap();
    let stream = connector.connect(address.ip().into(), stream).await.unwrap();
    let (mut client, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    poll(&mut client).await;
    client
}

async fn poll(client: &mut SendRequest<Body>) {
    let request = Request::get("https://shop/v1/products/shoe/stock")
        .header("authorization", format!("Bearer {SERVICE_TOKEN}"));
    let response = client
        .send_request(request.body(Body::empty()).unwrap())
        .await
        .expect("the node kept the connection");
    assert_eq!(response.status(), 200);
    to_bytes(Body::new(response.into_body()), usize::MAX).await.unwrap();
}
