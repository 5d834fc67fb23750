//! What rules 7 store only after a fault: lost writes, and refunds whose outcome is unknown. A single node records
//! them, because it has no peer to repair its log from.

use cluster::{ApiRequest, Cluster, ProviderApi, TestCard, wait_until, wait_until_some};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::super::TIMEOUT;
use super::super::recorded_call::{json_str, record_get, send_as_admin};
use super::super::release::Release;
use super::{SaleRecorder, poll_events};
use crate::chaos::faults::damaged_last_frame::{Damage, damage_log};

const FILE: &str = "incidents.jsonl";
/// A form that makes the provider answer its next refund with a server error.
const FAILING_REFUND: &str = "script=[[fault]]%0Akind='error_before'%0Astep='refund'%0Atimes=1";

#[derive(Deserialize, Serialize)]
struct Incident {
    /// The cursor of a reader that has seen the lost event.
    misled_cursor: String,
    unknown_refund: String,
    abandoned_refund: String,
}

/// Stores one incident in a snapshot, and one in the log after it.
pub(crate) async fn record(release: Release, cluster: &mut Cluster) {
    let in_snapshot = cause_incident(cluster, "snapshot").await;
    let snapshot = ApiRequest::get("/v1/cluster/shards/0/snapshot").with_admin_token();
    cluster.api.client.send_for_text(1, &snapshot).await.expect("a snapshot");
    let in_log = cause_incident(cluster, "tail").await;
    release.write_jsonl(FILE, &[in_snapshot, in_log]);
}

pub(crate) async fn verify(release: Release, cluster: &Cluster) {
    let get_refund = async |id| record_get(&cluster.api, 1, &format!("/v1/refunds/{id}")).await.response;
    for incident in release.read_jsonl::<Incident>(FILE) {
        assert!(is_told_of_loss(cluster, &incident.misled_cursor).await);
        assert_eq!(get_refund(incident.unknown_refund).await["outcome_unknown"], true);
        assert_eq!(get_refund(incident.abandoned_refund).await["failure_reason"], "abandoned");
    }
}

async fn cause_incident(cluster: &mut Cluster, name: &str) -> Incident {
    let misled_cursor = lose_a_hold(cluster, name).await;
    let (_, unknown_refund) = make_unknown_refund(cluster, &format!("{name}-unknown")).await;

    let (order, abandoned_refund) = make_unknown_refund(cluster, &format!("{name}-abandoned")).await;
    let abandon = ApiRequest::post(format!("/v1/orders/{order}/refunds/{abandoned_refund}/abandon"));
    assert_eq!(send_as_admin(&cluster.api, 1, abandon).await.status, 200);
    Incident { misled_cursor, unknown_refund, abandoned_refund }
}

/// Returns the cursor of a reader that has seen the hold.
async fn lose_a_hold(cluster: &mut Cluster, sale_name: &str) -> String {
    let api = &cluster.api.clone();
    let mut sale = SaleRecorder { api, node: 1, sale_name, calls: Vec::new() };
    let (_, product) = sale.put_group("loss", json!({})).await;
    let buyer = format!("{sale_name}-lost-buyer");
    sale.reserve(&product, &buyer).await;

    let cursor = wait_until_some("the feed has the hold", TIMEOUT, async || {
        let mut cursor = None;
        let events = poll_events(api, 1, &mut cursor).await;
        cursor.filter(|_| events.iter().any(|event| event["data"]["buyer_id"] == buyer))
    })
    .await;

    cluster.kill(&[1]);
    damage_log(cluster, 1, Some(&buyer), Damage::FlippedBit);
    cluster.start_and_wait(&[1]).await;
    wait_until("the reader is told", TIMEOUT, || is_told_of_loss(cluster, &cursor)).await;
    cursor
}

async fn is_told_of_loss(cluster: &Cluster, cursor: &str) -> bool {
    let request = ApiRequest::get(format!("/v1/events?after={cursor}"));
    send_as_admin(&cluster.api, 1, request).await.str_field("code") == "events_missed"
}

/// Returns the ids of a new order, and of its refund.
pub(crate) async fn make_unknown_refund(cluster: &Cluster, sale_name: &str) -> (String, String) {
    let mut sale = SaleRecorder { api: &cluster.api, node: 1, sale_name, calls: Vec::new() };
    let (_, product) = sale.put_group("refund", json!({"payment": "provider"})).await;
    let order = sale.buy_by_card(&product, "waits", TestCard::GOOD.payment_method).await;

    let provider = ProviderApi::new(cluster);
    provider.post("sk_test_flashsale_0001", "/_simulator/faults", FAILING_REFUND).await.assert_ok();
    let refund = sale.post(format!("{order}/refunds"), None, Some(json!({"amount": 300}))).await;
    let id = json_str(&refund["id"]);
    sale.wait_for_field(&format!("/v1/refunds/{id}"), "/outcome_unknown", true).await;
    (json_str(&refund["order_id"]).to_owned(), id.to_owned())
}
