//! Measures the nodes' CPU time for the same load with and without TLS. The test is ignored by default:
//!
//! ```text
//! cargo test --release --test system reports_cpu_time_with_and_without_tls -- --ignored --nocapture
//! ```

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use cluster::{Cluster, ClusterSettings, NODE_IDS, Product, tls_connector};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{MissedTickBehavior, interval};

/// Number of concurrent clients. Each sends one reservation request per `REQUEST_INTERVAL` on its own
/// connection, so together they send 4,000 per second.
const CLIENT_COUNT: u32 = 32;
const REQUEST_INTERVAL: Duration = Duration::from_millis(8);
const REQUESTS_PER_CLIENT: u32 = 1_250;
/// Number of single-request connections used to measure connection setup.
const ONE_SHOT_CONNECTION_COUNT: u32 = 2_000;
const ROUND_COUNT: usize = 3;

trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

/// A node's address, and the CA file if it uses TLS.
#[derive(Clone)]
struct NodeEndpoint {
    address: SocketAddr,
    ca_file: Option<PathBuf>,
}

impl NodeEndpoint {
    async fn connect(&self) -> Box<dyn Connection> {
        let stream = TcpStream::connect(self.address).await.expect("node is listening");
        stream.set_nodelay(true).expect("set TCP_NODELAY");
        let Some(ca) = &self.ca_file else { return Box::new(stream) };
        let connecting = tls_connector(ca, None, &[b"http/1.1"]).connect(self.address.ip().into(), stream);
        Box::new(connecting.await.expect("TLS handshake succeeds"))
    }
}

/// Sends a request and returns the response status. Assumes that one read returns the whole response.
async fn send(connection: &mut dyn Connection, request: &str) -> u16 {
    connection.write_all(request.as_bytes()).await.expect("write request");
    let mut response = [0; 4_096];
    let bytes_read = connection.read(&mut response).await.expect("read response");
    let status = response[..bytes_read].get(9..12).and_then(|status| std::str::from_utf8(status).ok());
    status.and_then(|status| status.parse().ok()).expect("valid HTTP status line")
}

/// Sends reservation requests at a fixed rate on one connection, each as a different buyer.
async fn send_reservations(
    target: NodeEndpoint,
    product: &'static str,
    client_number: u32,
    expected_status: u16,
) {
    let mut connection = target.connect().await;
    let mut ticks = interval(REQUEST_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    for number in 0..REQUESTS_PER_CLIENT {
        ticks.tick().await;
        let request = format!(
            "POST /v1/products/{product}/reservations HTTP/1.1\r\nHost: shop\r\nBuyer-Id: b-{client_number}-{number}\r\n\
             Idempotency-Key: k\r\nContent-Type: application/json\r\nContent-Length: 14\r\n\r\n{{\"quantity\":1}}"
        );
        assert_eq!(send(&mut *connection, &request).await, expected_status);
    }
}

async fn open_one_shot_connections(target: NodeEndpoint) {
    for _ in 0..ONE_SHOT_CONNECTION_COUNT / CLIENT_COUNT {
        let mut connection = target.connect().await;
        assert_eq!(send(&mut *connection, "GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n").await, 200);
    }
}

/// Runs `CLIENT_COUNT` clients that perform `operation_count` operations in total, and returns the nodes' CPU
/// time per operation in microseconds.
async fn cpu_micros_per_op<F: Future<Output = ()> + Send + 'static>(
    cluster: &Cluster,
    operation_count: u32,
    mut run_client: impl FnMut(u32) -> F,
) -> f64 {
    let cpu_time = || cluster.nodes.iter().map(|node| node.cpu_time()).sum::<Duration>();
    let cpu_time_before = cpu_time();
    let clients: Vec<_> = (0..CLIENT_COUNT).map(|number| tokio::spawn(run_client(number))).collect();
    for client in clients {
        client.await.expect("client task does not panic");
    }
    (cpu_time() - cpu_time_before).as_secs_f64() * 1e6 / f64::from(operation_count)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "benchmark"]
async fn reports_cpu_time_with_and_without_tls() {
    eprintln!("CPU time of all nodes, in µs\n          granted   refused   connection");
    for round in 0..2 * ROUND_COUNT {
        let has_tls = round % 2 == 1;
        let cluster =
            Cluster::start(ClusterSettings { has_tls, ..ClusterSettings::with_exclusive_machine_use() })
                .await;
        let ca_file_path = has_tls.then(|| cluster.certificate_path("ca.crt"));
        let endpoint_for_client = |client: u32| {
            let node = NODE_IDS[client as usize % NODE_IDS.len()];
            NodeEndpoint { address: cluster.ports.http_address(node), ca_file: ca_file_path.clone() }
        };
        cluster.api.put_product(&Product::new("shoe", 1_000_000)).await;
        cluster.api.put_product(&Product::new("gone", 1)).await;
        let mut first_connection = endpoint_for_client(0).connect().await;
        let last_unit_request = "POST /v1/products/gone/reservations HTTP/1.1\r\nHost: shop\r\nBuyer-Id: first\r\n\
                    Idempotency-Key: k\r\nContent-Type: application/json\r\nContent-Length: 14\r\n\r\n{\"quantity\":1}";
        assert_eq!(send(&mut *first_connection, last_unit_request).await, 201);
        let request_count = CLIENT_COUNT * REQUESTS_PER_CLIENT;
        let granted_cpu_micros = cpu_micros_per_op(&cluster, request_count, |client| {
            send_reservations(endpoint_for_client(client), "shoe", client, 201)
        })
        .await;
        let refused_cpu_micros = cpu_micros_per_op(&cluster, request_count, |client| {
            send_reservations(endpoint_for_client(client), "gone", client, 409)
        })
        .await;
        let connection_cpu_micros =
            cpu_micros_per_op(&cluster, ONE_SHOT_CONNECTION_COUNT / CLIENT_COUNT * CLIENT_COUNT, |client| {
                open_one_shot_connections(endpoint_for_client(client))
            })
            .await;
        let transport_name = if has_tls { "TLS" } else { "plain" };
        eprintln!(
            "{transport_name:<8} {granted_cpu_micros:>8.1}  {refused_cpu_micros:>8.1}  {connection_cpu_micros:>8.1}"
        );
    }
}
