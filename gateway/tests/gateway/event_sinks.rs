//! Tests reading the status of event sinks and replaying events to them.

use engine::UnixMillis;
use gateway::backend_api::{ReplayFrom, SubmitError};
use serde_json::json;

use crate::client::TestRequest;
use crate::fake_backend::Fault;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth};

fn replay_request(gateway: &GatewayFixture, sink_name: &str, from: &str) -> TestRequest {
    gateway.post(&format!("/v1/sinks/{sink_name}/replay")).json(&json!({ "from": from }))
}

#[tokio::test]
async fn viewer_reads_sink_status() {
    let gateway = gateway_without_buyer_auth();
    gateway.get("/v1/sinks").buyer("alice").await.assert_problem(401, "unauthenticated");
    let expected = json!({"sinks": [{
        "name": "reports", "type": "postgres", "lag_events": 7, "lag_seconds": 1.5, "missed_events": 0,
        "shards": [{
            "shard": 0, "leader": 2, "cursor": 40, "lag_events": 7, "lag_seconds": 1.5, "failures": 3,
            "error": "connection refused",
        }],
    }]});
    assert_eq!(gateway.get("/v1/sinks").bearer_token(VIEWER_TOKEN).await.assert_status(200), expected);
}

#[tokio::test]
async fn replay_starts_at_oldest_event_or_now_or_given_time() {
    let gateway = gateway_without_buyer_auth();
    for (from, expected) in [
        ("oldest", ReplayFrom::Oldest),
        ("now", ReplayFrom::Now),
        ("1970-01-01T01:00:02+01:00", ReplayFrom::Time(UnixMillis(2_000))),
    ] {
        let body =
            replay_request(&gateway, "reports", from).bearer_token(ADMIN_TOKEN).await.assert_status(202);
        assert_eq!(body, json!({ "name": "reports", "events": 47 }));
        assert_eq!(gateway.backend.last_replay(), Some(expected));
    }
}

#[tokio::test]
async fn refused_replay_names_the_cause() {
    let gateway = gateway_without_buyer_auth();
    replay_request(&gateway, "reports", "now")
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_problem(403, "forbidden");
    replay_request(&gateway, "report", "now").bearer_token(ADMIN_TOKEN).await.assert_problem_detail(
        404,
        "not_found",
        &["no webhook or sink"],
    );
    for from in ["", "2h", "2020-01-01T00:00:00", "2999-01-01T00:00:00Z"] {
        replay_request(&gateway, "reports", from)
            .bearer_token(ADMIN_TOKEN)
            .await
            .assert_invalid_request(&["`from`", "in the past"]);
    }
    gateway
        .post("/v1/sinks/reports/replay")
        .bearer_token(ADMIN_TOKEN)
        .json(&json!({}))
        .await
        .assert_invalid_request(&["`from`"]);
    gateway.backend.inject_fault(Fault::Error(SubmitError::Unavailable));
    replay_request(&gateway, "reports", "now").bearer_token(ADMIN_TOKEN).await.assert_problem_detail(
        503,
        "unavailable",
        &["repeat"],
    );
    assert_eq!(gateway.backend.last_replay(), None);
}
