//! A request that waits unread on a paused node must not be granted after its retry was refused on another
//! node.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use cluster::{Cluster, Errand, Placing, Product, Settings, pass};

/// Time that the buyer waits before retrying on another node. Must be long enough for the node to detect the
/// pause.
const PATIENCE: Duration = Duration::from_millis(300);

#[tokio::test]
async fn what_a_stopped_node_reads_late_was_settled_by_what_another_answered() {
    let mut cluster = Cluster::start(Settings::default()).await;
    cluster.api.put(&Product::new("shoe", 1)).await;
    let leader = cluster.leader_of("shoe").await;
    let [stopped, other] = cluster.others(leader);
    let placing = Placing { product: "shoe".to_owned(), buyer: "first".to_owned(), key: "first".to_owned() };
    let held = cluster.api.settle(leader, &placing.errand()).await.answer.expect("definite response");

    cluster.pause(stopped);
    let unread = ask(cluster.ports.http(stopped)).await;
    pass(PATIENCE).await;
    let refused = answer(ask(cluster.ports.http(other)).await).await;
    assert!(refused.starts_with("HTTP/1.1 409") && refused.contains("sold_out"), "{refused}");
    let cancel = Errand::new(reqwest::Method::DELETE, format!("/v1/reservations/{}", held.text("id")));
    let cancelled = cluster.api.settle(leader, &cancel.by("first")).await.answer.expect("definite response");
    assert_eq!(cancelled.status, 200, "{cancelled:?}");
    cluster.resume(stopped);

    let late = answer(unread).await;
    assert!(late.starts_with("HTTP/1.1 503") && late.contains("unavailable"), "{late}");
    let stock = cluster.api.stock(leader, "shoe").await.expect("node responds");
    assert_eq!(stock["held"], 0, "no unacknowledged hold may exist: {stock}");
}

/// Sends a reservation request with a fixed idempotency key. Returns once the kernel has accepted the bytes,
/// even if the node is paused.
async fn ask(node: SocketAddr) -> TcpStream {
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

async fn answer(mut stream: TcpStream) -> String {
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("response is readable");
    answer
}
