//! A request that waits on one node must not be granted after its retry was refused on another node.

use std::net::SocketAddr;
use std::time::Duration;

use cluster::{
    Cluster, ClusterSettings, Product, ReservationRequest, SERVICE_TOKEN, THREADS_VARIABLE,
    http2_request_bytes, let_time_pass, raw_request,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Time that the buyer waits before retrying on another node. A node ignores waits of under 100 ms.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(300);

/// A cluster in which the only unit of a product is held. Its gateway delays the second buyer's request.
struct SoldOut {
    cluster: Cluster,
    hold: String,
}

const LEADER: u64 = 1;
const GATEWAY: u64 = 2;

impl SoldOut {
    async fn start() -> SoldOut {
        let settings =
            ClusterSettings { storage_node_count: 1, gateway_count: 1, ..ClusterSettings::light_load() };
        let mut cluster = Cluster::prepare(settings);
        // A request must keep its date when it crosses threads, which the simulation cannot show.
        cluster.set_env(THREADS_VARIABLE, "3");
        cluster.start_all().await;

        cluster.api.put_product(&Product::new("shoe", 1)).await;
        let request = ReservationRequest::new("shoe", "first", "first").to_api_request();
        let hold = cluster.api.call(LEADER, &request).await.str_field("id").to_owned();
        SoldOut { cluster, hold }
    }

    async fn refuse_retry_and_restock(&self) {
        let_time_pass(CLIENT_TIMEOUT).await;
        let retry =
            read_response(send(self.cluster.ports.http_address(LEADER), reservation().as_bytes()).await)
                .await;
        assert!(retry.starts_with("HTTP/1.1 409") && retry.contains("sold_out"), "{retry}");
        let cancel = cluster::cancel_reservation_request(&self.hold, "first");
        assert_eq!(self.cluster.api.call(LEADER, &cancel).await.status, 200);
    }

    async fn assert_rejected(&self, delayed: impl IntoIterator<Item = TcpStream>) {
        for stream in delayed {
            let response = read_response(stream).await;
            assert!(response.contains(r#""code":"unavailable""#), "{response}");
        }

        let stock = self.cluster.api.fetch_stock(LEADER, "shoe").await.expect("node responds");
        assert_eq!(stock["held"], 0, "no unacknowledged hold may exist: {stock}");
    }
}

#[tokio::test]
async fn paused_node_rejects_request_whose_retry_was_refused() {
    let mut sale = SoldOut::start().await;
    sale.cluster.pause(GATEWAY);
    let delayed = send_in_both_protocols(sale.cluster.ports.http_address(GATEWAY)).await;
    sale.refuse_retry_and_restock().await;
    sale.cluster.resume(GATEWAY);
    sale.assert_rejected(delayed).await;
}

#[tokio::test]
async fn starting_node_rejects_request_whose_retry_was_refused() {
    let mut sale = SoldOut::start().await;
    sale.cluster.kill(&[GATEWAY]);
    // Like a large state, prefaulting keeps the node busy between binding its port and serving it. The pause
    // extends that time for as long as the test needs.
    sale.cluster.node(GATEWAY).set_env("FLASHSALE__STORAGE__PREFAULT_BYTES", "128MiB");
    sale.cluster.start_node(GATEWAY);
    let address = sale.cluster.ports.http_address(GATEWAY);
    let port_accepts = async {
        while TcpStream::connect(address).await.is_err() {
            let_time_pass(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), port_accepts).await.expect("the node binds its port");
    sale.cluster.pause(GATEWAY);
    let delayed = send_in_both_protocols(address).await;
    sale.refuse_retry_and_restock().await;
    sale.cluster.resume(GATEWAY);
    sale.assert_rejected(delayed).await;
}

#[tokio::test]
async fn slow_body_is_rejected_if_its_retry_was_refused() {
    let sale = SoldOut::start().await;
    let batch = raw_request(
        "POST",
        "/v1/reservations/batch",
        &format!("Authorization: Bearer {SERVICE_TOKEN}\r\nConnection: close\r\n"),
        r#"{"attempts":[{"product_id":"shoe","buyer_id":"second","idempotency_key":"second","quantity":1}]}"#,
    );
    let mut unfinished = Vec::new();
    for request in [batch, reservation()].into_iter().flat_map(in_both_protocols) {
        unfinished.push(send(sale.cluster.ports.http_address(GATEWAY), &request[..request.len() - 1]).await);
    }
    sale.refuse_retry_and_restock().await;
    for mut delayed in unfinished {
        delayed.write_all(b"}").await.expect("the connection is open");
        sale.assert_rejected([delayed]).await;
    }
}

fn reservation() -> String {
    let headers = "Buyer-Id: second\r\nIdempotency-Key: second\r\nConnection: close\r\n";
    raw_request("POST", "/v1/products/shoe/reservations", headers, r#"{"quantity":1}"#)
}

fn in_both_protocols(request: String) -> [Vec<u8>; 2] {
    [http2_request_bytes(&request), request.into_bytes()]
}

async fn send_in_both_protocols(node: SocketAddr) -> [TcpStream; 2] {
    let [http2, http1] = in_both_protocols(reservation());
    [send(node, &http2).await, send(node, &http1).await]
}

/// Returns once the kernel has accepted the bytes, even if the node is paused.
async fn send(node: SocketAddr, request: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(node).await.expect("kernel accepts the connection");
    stream.write_all(request).await.expect("kernel buffers the request");
    stream
}

async fn read_response(mut stream: TcpStream) -> String {
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.expect("response is readable");
    String::from_utf8_lossy(&response).into_owned()
}
