//! The import preview's authorization, size limit and concurrency limit. `tests/cli/catalog` tests the import
//! plans.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use gateway::{BuyerAuth, Config};
use tokio::sync::oneshot;

use crate::fixture::{ADMIN, Fixture, SERVICE, config, service_mode};

const PREVIEW: &str = "/v1/product-imports/preview";

#[tokio::test]
async fn a_preview_needs_an_admin_and_at_most_16_mib() {
    let node = service_mode().with_phone().await;
    let upload = |token, bytes| node.post(PREVIEW).token(token).body(Body::from(vec![b' '; bytes]));
    upload(SERVICE, 1).await.assert_problem(403, "forbidden");
    assert_eq!(upload(ADMIN, 16 << 20).await.assert_status(200)["layout"], "16777216 bytes, 1 products");
    upload(ADMIN, (16 << 20) + 1).await.assert_detail(413, "invalid_request", &["flashsale product import"]);
    node.post(&format!("{PREVIEW}?stock=-1")).token(ADMIN).await.assert_invalid(&["`stock`"]);
}

#[tokio::test(start_paused = true)]
async fn a_slow_upload_outlasts_the_request_timeout_and_excludes_other_previews() {
    let node = Fixture::new(Config { request_timeout: Duration::from_secs(5), ..config(BuyerAuth::Service) });
    let ((polled, was_polled), (finish, finished)) = (oneshot::channel(), oneshot::channel());
    let body = futures_util::stream::once(async move {
        polled.send(()).expect("the receiver is alive");
        Ok::<&str, Infallible>(finished.await.expect("the sender is alive"))
    });
    let slow = tokio::spawn(node.post(PREVIEW).token(ADMIN).body(Body::from_stream(body)).send());
    was_polled.await.expect("the gateway reads the body");
    // A second preview waits for the whole request timeout before it is refused.
    node.post(PREVIEW).token(ADMIN).await.assert_detail(503, "overloaded", &["another file"]);
    tokio::time::advance(Duration::from_secs(60)).await;
    finish.send("sku").expect("the upload has not timed out");
    assert_eq!(slow.await.expect("no panic").assert_status(200)["layout"], "3 bytes, 0 products");
    node.post(PREVIEW).token(ADMIN).await.assert_status(200);
}
