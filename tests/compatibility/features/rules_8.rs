//! The cases of the features of rules 8.

use serde_json::json;

use super::case::{Case, EMPTY};

pub(super) async fn matched_returns(case: &Case<'_>) {
    let hold = case.hold("ann", EMPTY).await;
    case.ok(&format!("PATCH {hold}"), json!({"quantity": 2})).await;
    let order = case.confirm(&hold, 2380).await;
    let refund = json!({"lines": [{"product_id": "~.a", "quantity": 1}], "restock": true});
    case.ok(&format!("POST {order}/refunds"), refund).await;

    let returns = format!("POST {order}/returns");
    case.expect(&case.ok(&returns, json!({"quantity": 1})).await["returned_quantity"], json!([2, 1]));
    let other = case.needs_upgrade(&returns, json!({"quantity": 1, "restock_all": true})).await;
    case.expect(&other["returned_quantity"], json!([null, 2]));
}
