//! HTTPS: protocol negotiation, HTTP/2, certificate reloads and failed handshakes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{Request, Version};
use gateway::{Buyers, Config, Serving, Tls};
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::fixture::{Fixture, VIEWER, config};
use crate::socket::{Server, Wire, attempt};

/// Generates a self-signed certificate.
fn certificate() -> (Arc<CertifiedKey>, CertificateDer<'static>) {
    let key = rcgen::KeyPair::generate().expect("valid key");
    let params = rcgen::CertificateParams::new(vec!["shop".to_owned()]).expect("valid DNS name");
    let certificate = params.self_signed(&key).expect("signing succeeds").der().clone();
    let key = PrivateKeyDer::try_from(key.serialize_der()).expect("valid key");
    let certified = CertifiedKey::from_der(vec![certificate.clone()], key, &ring::default_provider());
    (Arc::new(certified.expect("key matches the certificate")), certificate)
}

/// An HTTPS gateway, with its current certificate and the root that clients trust.
struct Shop {
    fixture: Fixture,
    server: Server,
    shown: watch::Sender<Arc<CertifiedKey>>,
    believed: CertificateDer<'static>,
}

impl Shop {
    async fn open(serving: Serving) -> Shop {
        let (certified, believed) = certificate();
        let shown = watch::Sender::new(certified);
        let serving = Serving { tls: Some(Tls::new(shown.subscribe())), ..serving };
        let fixture = Fixture::with(Config { serving, ..config(Buyers::Open) });
        fixture.put_product("phone", json!({})).await.done(201);
        let server = Server::start(fixture.app.clone()).await;
        Shop { fixture, server, shown, believed }
    }

    /// Connects and offers `protocols` through ALPN.
    async fn connect(&self, protocols: &[&str]) -> std::io::Result<TlsStream<TcpStream>> {
        connect(self.server.address, &self.believed, protocols).await
    }

    /// Returns whether exactly one handshake has failed for `reason`.
    async fn failed(&self, reason: &str) -> bool {
        let metrics = self.fixture.get("/metrics").token(VIEWER).send().await;
        metrics
            .text()
            .contains(&format!("flashsale_http_tls_handshakes_failed_total{{reason=\"{reason}\"}} 1"))
    }
}

async fn connect(
    address: SocketAddr,
    believed: &CertificateDer<'static>,
    protocols: &[&str],
) -> std::io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(believed.clone()).expect("valid certificate");
    let mut config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default protocol versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
    let stream = TcpStream::connect(address).await?;
    let name = ServerName::try_from("shop").expect("valid DNS name");
    TlsConnector::from(Arc::new(config)).connect(name, stream).await
}

#[tokio::test]
async fn whoever_knows_no_better_speaks_http_1() {
    let shop = Shop::open(Serving::default()).await;
    for protocols in [&["http/1.1"][..], &[]] {
        let mut stream = shop.connect(protocols).await.expect("connection succeeds");
        let last = attempt("b-1").replacen("\r\n", "\r\nConnection: close\r\n", 1);
        stream.write_all(last.as_bytes()).await.expect("write succeeds");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.expect("connection closes cleanly");
        assert!(answer.starts_with("HTTP/1.1 201 "), "{answer}");
    }
    shop.server.stop().finished().await;
}

#[tokio::test]
async fn one_connection_carries_many_requests_at_once() {
    let shop = Shop::open(Serving::default()).await;
    let stream = shop.connect(&["h2", "http/1.1"]).await.expect("connection succeeds");
    let (client, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .expect("HTTP/2 handshake succeeds");
    let connection = tokio::spawn(connection);
    let asked = (0..50).map(|_| {
        let mut client = client.clone();
        async move {
            let request = Request::get("https://shop/v1/products/phone/stock").body(Empty::<&[u8]>::new());
            let answer =
                client.send_request(request.expect("valid request")).await.expect("the server responds");
            assert_eq!((answer.status().as_u16(), answer.version()), (200, Version::HTTP_2));
            answer.into_body().collect().await.expect("body is readable").to_bytes()
        }
    });
    for body in futures_util::future::join_all(asked).await {
        assert!(body.starts_with(b"{"), "{body:?}");
    }
    // Shutdown closes the connection even though the client keeps it open.
    assert_eq!(shop.server.stop().finished().await.cut, 0);
    connection.await.expect("task does not panic").expect("connection closes cleanly");
}

#[tokio::test]
async fn a_connection_on_which_nothing_comes_is_closed() {
    let quick = Serving { header_read_timeout: Duration::from_millis(300), ..Serving::default() };
    let shop = Shop::open(quick).await;
    let stream = shop.connect(&["h2"]).await.expect("connection succeeds");
    let (client, connection) =
        http2::handshake::<_, _, Empty<&[u8]>>(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .expect("HTTP/2 handshake succeeds");
    connection.await.expect("the server closes the connection cleanly");
    drop(client);
    let metrics = shop.fixture.get("/metrics").token(VIEWER).send().await;
    assert!(
        metrics.text().contains("connections_slow_total{with=\"first_request\"} 1\n"),
        "{}",
        metrics.text()
    );
    shop.server.stop().finished().await;
}

#[tokio::test]
async fn a_client_that_takes_no_answer_in_is_let_go() {
    let impatient = Serving { answer_read_timeout: Duration::from_millis(50), ..Serving::default() };
    let shop = Shop::open(impatient).await;
    let stream = shop.connect(&["h2"]).await.expect("connection succeeds");
    // A flow-control window of zero prevents the server from sending any of the body.
    let mut builder = http2::Builder::new(TokioExecutor::new());
    let handshake = builder.initial_stream_window_size(0).handshake(TokioIo::new(stream)).await;
    let (mut client, connection) = handshake.expect("HTTP/2 handshake succeeds");
    let connection = tokio::spawn(connection);
    let request = Request::get("https://shop/v1/products/phone/stock").body(Empty::<&[u8]>::new());
    let answer = client.send_request(request.expect("valid request")).await.expect("response headers arrive");
    assert_eq!(answer.status(), 200);
    let ended = tokio::time::timeout(Duration::from_secs(20), connection).await;
    // The server aborts the connection, so any result is acceptable.
    let _cut = ended.expect("the server closes the connection").expect("task does not panic");
    assert_eq!(shop.server.stop().finished().await.cut, 0);
}

#[tokio::test]
async fn who_is_answered_makes_room_when_it_gets_crowded() {
    let shop = Shop::open(Serving { connections_max: 4, ..Serving::default() }).await;
    let mut others = Vec::new();
    for _ in 0..3 {
        others.push(shop.connect(&["h2"]).await.expect("connection succeeds"));
    }
    let stream = shop.connect(&["h2"]).await.expect("connection succeeds");
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .expect("HTTP/2 handshake succeeds");
    let connection = tokio::spawn(connection);
    let request = Request::get("https://shop/healthz").body(Empty::<&[u8]>::new());
    let answer = client.send_request(request.expect("valid request")).await.expect("the server responds");
    assert_eq!(answer.status(), 200);
    connection.await.expect("task does not panic").expect("the server closes the connection cleanly");
    drop(others);
    shop.server.stop().finished().await;
}

#[tokio::test]
async fn a_new_certificate_is_shown_from_the_next_connection_on() {
    let shop = Shop::open(Serving::default()).await;
    let mut before = shop.connect(&["http/1.1"]).await.expect("connection succeeds");
    let (certified, believed) = certificate();
    shop.shown.send_replace(certified);
    let refused = shop.connect(&[]).await.expect_err("the old certificate is no longer served");
    assert!(refused.to_string().contains("certificate"), "{refused}");
    connect(shop.server.address, &believed, &[]).await.expect("the new certificate is served");
    before
        .write_all(b"GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n")
        .await
        .expect("the existing connection stays open");
    let mut status = [0; 15];
    before.read_exact(&mut status).await.expect("the server responds");
    assert_eq!(&status, b"HTTP/1.1 200 OK");
    drop(before);
    shop.server.stop().finished().await;
}

#[tokio::test]
async fn who_does_not_get_through_the_handshake_is_counted() {
    let quick = Serving { header_read_timeout: Duration::from_millis(300), ..Serving::default() };
    let shop = Shop::open(quick).await;

    let mut plain = Wire::open(shop.server.address).await;
    plain.say("GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n").await;
    let (status, told) = plain.answer().await;
    assert!(status == 400 && told.contains("https://"), "{told}");
    plain.finish().await;

    let mut silent = Wire::open(shop.server.address).await;
    assert!(silent.is_closed().await);

    let (_, other) = certificate();
    connect(shop.server.address, &other, &[]).await.expect_err("the certificate is untrusted");

    for reason in ["plain", "slow", "failed"] {
        while !shop.failed(reason).await {
            tokio::task::yield_now().await;
        }
    }
    shop.server.stop().finished().await;
}

#[tokio::test]
async fn a_handshake_that_does_not_end_does_not_hold_the_server_up() {
    let patient = Serving { drain_deadline: Duration::from_secs(3600), ..Serving::default() };
    let shop = Shop::open(patient).await;
    let mut half = Wire::open(shop.server.address).await;
    half.say("\u{16}\u{3}\u{1}").await;
    let other = shop.connect(&[]).await.expect("other clients can connect");
    drop(other);
    assert_eq!(shop.server.stop().finished().await.cut, 0);
    assert!(half.is_closed().await);
}
