//! A request's date includes every wait on the server's machine, but not the idle time of its connection.

use std::time::Duration;

use gateway::ConnectionConfig;
use platform::micros_since_boot;
use tokio::time::sleep;

use crate::fake_backend::{Fault, RequestGate};
use crate::fixture::GatewayFixture;
use crate::raw_http::{
    HEALTHZ_REQUEST, RawConnection, raw_reservation_request, start_default_server, start_server,
};

/// A wait that is well above the precision of dates.
pub(crate) const DELAY: Duration = Duration::from_millis(500);

/// Asserts that the last command is dated `sent_at_us` or earlier, within the precision of dates.
#[track_caller]
pub(crate) fn assert_dated_by(fixture: &GatewayFixture, sent_at_us: u64) {
    let late_us = fixture.backend.last_date_us().saturating_sub(sent_at_us);
    assert!(late_us <= 100_000, "the date is {late_us} microseconds late");
}

/// Returns a time by which `text` had arrived.
async fn send(connection: &mut RawConnection, text: &str) -> u64 {
    connection.send(text).await;
    micros_since_boot()
}

#[tokio::test]
async fn idle_time_does_not_count() {
    let (fixture, server) = start_default_server().await;
    let mut connection = server.connect().await;
    for is_new_connection in [false, false, true] {
        // The server reads the end of this body only after it has responded.
        let body = " ".repeat(12_000);
        let refused = format!("POST /missing HTTP/1.1\r\nHost: shop\r\nContent-Length: 12000\r\n\r\n{body}");
        assert_eq!(connection.request(&refused).await, 404);
        let idle_since_us = micros_since_boot();
        // Many short waits, so that the server gets to run even if the machine stalls.
        for _ in 0..10 {
            sleep(DELAY / 10).await;
        }
        if is_new_connection {
            connection = server.connect().await;
        }
        assert_eq!(connection.request(&raw_reservation_request("ann")).await, 201);
        assert!(fixture.backend.last_date_us() > idle_since_us + 200_000);
    }
    server.stop().await;
}

#[tokio::test]
async fn slow_head_and_slow_body_count() {
    let (fixture, server) = start_default_server().await;
    let (mut connection, request) = (server.connect().await, raw_reservation_request("ann"));
    for (start, rest) in [request.split_at(10), request.split_at(request.len() - 1)] {
        let sent_at_us = send(&mut connection, start).await;
        sleep(DELAY).await;
        assert_eq!(connection.request(rest).await, 201);
        assert_dated_by(&fixture, sent_at_us);
    }
    server.stop().await;
}

#[tokio::test]
async fn wait_for_a_stalled_thread_counts() {
    let (fixture, server) = start_default_server().await;
    let mut connection = server.connect().await;
    // The first request is on a new connection, and the second on an established one.
    for _ in 0..2 {
        let sent_at_us = send(&mut connection, &raw_reservation_request("ann")).await;
        std::thread::sleep(DELAY);
        assert_eq!(connection.expect_response().await.0, 201);
        assert_dated_by(&fixture, sent_at_us);
    }
    server.stop().await;
}

#[tokio::test]
async fn wait_behind_a_pipelined_request_counts() {
    let (fixture, server) = start_default_server().await;
    let (mut connection, request) = (server.connect().await, raw_reservation_request("ann"));
    // The second request waits either in the server's buffer or in the kernel's.
    for (first_write, second_write) in [(request.repeat(2), ""), (request.clone(), request.as_str())] {
        let gate = RequestGate::new();
        fixture.backend.inject_fault(Fault::Blocked(gate.clone()));
        connection.send(&first_write).await;
        gate.wait_for_arrival().await;
        let sent_at_us = send(&mut connection, second_write).await;
        sleep(DELAY).await;
        gate.release_one();
        assert_eq!([connection.expect_response().await.0, connection.expect_response().await.0], [201; 2]);
        assert_dated_by(&fixture, sent_at_us);
    }
    server.stop().await;
}

#[tokio::test]
async fn wait_at_the_connection_limit_counts() {
    let (fixture, server) =
        start_server(ConnectionConfig { connections_max: 1, ..ConnectionConfig::default() }).await;
    let mut idle = server.connect().await;
    assert_eq!(idle.request(HEALTHZ_REQUEST).await, 200);
    // One client waits in the server's queue until `idle` is evicted, and the other in the backlog.
    let (mut queued, mut in_backlog) = (server.connect().await, server.connect().await);
    queued.send(&raw_reservation_request("ann")).await;
    let sent_at_us = send(&mut in_backlog, &raw_reservation_request("bob")).await;
    for mut connection in [queued, in_backlog] {
        assert_eq!(connection.expect_response().await.0, 201);
        assert_dated_by(&fixture, sent_at_us);
    }
    server.stop().await;
}
