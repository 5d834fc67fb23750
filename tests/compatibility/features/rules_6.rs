//! The cases of the features of rules 6.

use serde_json::{Value, json};

use super::case::{Case, EMPTY};

pub(super) async fn shared_payments(case: &Case<'_>) {
    let confirm = async |hold: &str| {
        let payment = json!({
            "payment_reference": "cash", "amount": 1190, "currency": "eur", "reserve_if_expired": true,
        });
        Value::from(case.call(&format!("POST {hold}/confirm"), payment).await.status)
    };

    // Ben's holds are live together.
    let bens_long = case.hold("ben", json!({})).await;
    case.put_product("a", json!({"hold_seconds": 1})).await;
    let bens_brief = case.hold("ben", json!({})).await;
    let anns_first = case.hold("ann", json!({})).await;
    case.await_field(&format!("GET {anns_first}"), "/status", json!("expired")).await;
    assert_eq!(confirm(&anns_first).await, 200);

    assert_eq!(confirm(&bens_long).await, 200);
    case.expect(&confirm(&bens_brief).await, json!([409, 200]));

    case.put_product("a", json!({"hold_seconds": 600})).await;
    let anns_next = case.hold("ann", json!({})).await;
    case.expect(&confirm(&anns_next).await, json!([409, 200]));
}
