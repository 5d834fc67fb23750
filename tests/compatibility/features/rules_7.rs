//! The cases of the features of rules 7.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cluster::NODE_IDS;

use super::case::{Case, EMPTY};

/// No request causes a loss, so `chaos/faults/lost_events.rs` covers the notice. Without one, cursors must keep the
/// format that older releases read.
pub(super) async fn loss_notices(case: &Case<'_>) {
    let page = case.call("GET events?after=now", EMPTY).await;
    let cursor = page.str_field("next_cursor");

    let bytes = URL_SAFE_NO_PAD.decode(cursor).expect("base64");
    let (_history, sequences): ([u8; 8], Vec<u64>) =
        engine::codec::decode(&bytes).expect("the released format");
    assert_eq!(sequences.len(), usize::from(case.cluster.shard_count()));
    for node in NODE_IDS {
        let request = case.request(&format!("GET events?after={cursor}"), EMPTY);
        assert_eq!(case.cluster.api.call(node, &request).await.status, 200);
    }
}
