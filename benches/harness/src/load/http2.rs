//! Clients that multiplex single attempts on a few cleartext HTTP/2 connections, like a load balancer.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Instant;

use axum::body::{Body, to_bytes};
use axum::http::{Request, Uri};
use futures_util::future::join_all;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;

use super::workload::{ID_DIGITS, next_id_number};
use crate::measure::LoadResult;

const CONNECTION_COUNT: usize = 4;

pub(crate) struct Http2Clients {
    clients: Vec<SendRequest<Body>>,
    uri: Uri,
    runtime: Runtime,
}

impl Http2Clients {
    /// Spreads `count` clients evenly over the connections.
    pub(crate) fn connect(address: SocketAddr, count: usize, product: &str) -> Http2Clients {
        let runtime = super::current_thread_runtime();
        let connections = runtime.block_on(join_all((0..CONNECTION_COUNT).map(|_| connect(address))));
        let clients = connections.into_iter().cycle().take(count).collect();
        let uri = format!("http://shop/v1/products/{product}/reservations").parse().unwrap();
        Http2Clients { clients, uri, runtime }
    }

    /// Sends `count` attempts back to back, each for a new buyer.
    pub(crate) fn run_attempts(&mut self, count: u64, expected_status: u16) -> LoadResult {
        let unsent_count = Cell::new(count);
        LoadResult::measure(|result| {
            let run = async |client: &mut SendRequest<Body>| {
                while unsent_count.get() > 0 {
                    unsent_count.set(unsent_count.get() - 1);
                    let sent_at = Instant::now();
                    let is_expected = attempt(client, &self.uri).await == expected_status;
                    result.borrow_mut().record(sent_at, is_expected.into(), (!is_expected).into());
                }
            };
            self.runtime.block_on(join_all(self.clients.iter_mut().map(&run)));
        })
    }
}

async fn connect(address: SocketAddr) -> SendRequest<Body> {
    let stream = TcpStream::connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let (client, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    client
}

/// Returns the response's status.
async fn attempt(client: &mut SendRequest<Body>, uri: &Uri) -> u16 {
    let number = next_id_number();
    let request = Request::post(uri)
        .header("buyer-id", format!("b{number:0ID_DIGITS$}"))
        .header("idempotency-key", format!("k{number:0ID_DIGITS$}"))
        .header("content-type", "application/json")
        .body(Body::from(r#"{"quantity":1}"#));

    let response = client.send_request(request.unwrap()).await;
    let response = response.expect("no answer over cleartext HTTP/2, which needs a binary newer than 0.4.0");
    let status = response.status().as_u16();
    to_bytes(Body::new(response.into_body()), usize::MAX).await.unwrap();
    status
}
