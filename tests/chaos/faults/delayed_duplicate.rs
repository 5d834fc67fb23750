//! A request that waits unread on a paused node must not be granted after its retry was refused on another
//! node.

use std::net::SocketAddr;
use std::time::Duration;

use cluster::{Cluster, ClusterSettings, Product, ReservationRequest, let_time_pass};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Time that the buyer waits before retrying on another node. The paused node rejects the waiting request
/// only if it detects its own pause, so this time must be long enough for that detection.
const CLIENT_TIMEOUT: Duration = Duration::from_millis(300);

#[tokio::test]
async fn paused_node_rejects_request_whose_retry_was_refused() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    cluster.api.put_product(&Product::new("shoe", 1)).await;
    let leader = cluster.leader_of("shoe").await;
    let [paused_node, other_node] = cluster.other_nodes(leader);
    let first_buyer_hold =
        cluster.api.call(leader, &ReservationRequest::new("shoe", "first", "first").to_api_request()).await;

    cluster.pause(paused_node);
    let unread_connection = send_reservation(cluster.ports.http_address(paused_node)).await;
    let_time_pass(CLIENT_TIMEOUT).await;
    let retry_response = read_response(send_reservation(cluster.ports.http_address(other_node)).await).await;
    assert!(
        retry_response.starts_with("HTTP/1.1 409") && retry_response.contains("sold_out"),
        "{retry_response}"
    );
    let cancelled = cluster
        .api
        .call(leader, &cluster::cancel_reservation_request(first_buyer_hold.str_field("id"), "first"))
        .await;
    assert_eq!(cancelled.status, 200, "{cancelled:?}");
    cluster.resume(paused_node);

    let delayed_response = read_response(unread_connection).await;
    assert!(
        delayed_response.starts_with("HTTP/1.1 503") && delayed_response.contains("unavailable"),
        "{delayed_response}"
    );
    let stock = cluster.api.fetch_stock(leader, "shoe").await.expect("node responds");
    assert_eq!(stock["held"], 0, "no unacknowledged hold may exist: {stock}");
}

/// Sends a reservation request with a fixed idempotency key. Returns once the kernel has accepted the bytes,
/// even if the node is paused.
async fn send_reservation(node: SocketAddr) -> TcpStream {
    let body = r#"{"quantity":1}"#;
    let request = format!(
        "POST /v1/products/shoe/reservations HTTP/1.1\r\nHost: shop\r\nBuyer-Id: second\r\nIdempotency-Key: second\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(node).await.expect("kernel accepts the connection");
    stream.write_all(request.as_bytes()).await.expect("kernel buffers the request");
    stream
}

async fn read_response(mut stream: TcpStream) -> String {
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("response is readable");
    response
}
