//! A request that is refused before its body is read still has its body drained, so the connection stays
//! usable.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::{Body, Bytes};
use gateway::{Buyers, Config, Limits};

use crate::client::Call;
use crate::fixture::{Fixture, config, open};

/// Adds a body to `request`, and returns a flag that is set when the body is read.
fn watched(call: Call) -> (Call, Arc<AtomicBool>) {
    let read = Arc::new(AtomicBool::new(false));
    let note = Arc::clone(&read);
    let body = futures_util::stream::once(async move {
        note.store(true, Ordering::Relaxed);
        Ok::<_, Infallible>(Bytes::from_static(b"{\"quantity\":1}"))
    });
    (call.header("Content-Type", "application/json").body(Body::from_stream(body)), read)
}

#[tokio::test]
async fn what_is_refused_unread_is_taken_in() {
    let path = "/v1/products/phone/reservations";
    let limits = Limits { per_ip: "1/h burst 1".parse().ok(), ..Limits::default() };
    let limited = Fixture::with(Config { limits, ..config(Buyers::Open) });
    limited.get("/v1/products").from("203.0.113.7").send().await.done(200);
    let full = Fixture::with(Config { in_flight_max: 0, ..config(Buyers::Open) });
    for (status, call) in [
        (429, limited.post(path).from("203.0.113.7")),
        (503, full.post(path)),
        (400, open().post("/v1/products/a%20b/reservations")),
        (404, open().post("/v1/nothing")),
    ] {
        let (call, read) = watched(call);
        assert_eq!(call.send().await.status, status);
        assert!(read.load(Ordering::Relaxed), "{status}");
    }
}
