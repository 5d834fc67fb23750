//! Runs small demos through a queue and a draw. `.ci/run` runs the default demo.

use serde_json::{Value, json};

use crate::runner::flashsale;

/// Runs a demo that must pass, and returns its report.
fn demo(mode: &str) -> Value {
    let run = flashsale(&["demo", "--access", mode, "--stock", "20", "--buyers", "200", "--json"], &[]);
    run.assert_success();
    let report = run.json();
    assert_eq!(json!([report["sold"], report["leader_kills"], report["audit"]["ok"]]), json!([20, 1, true]));
    let access = &report["access"];
    assert_eq!(json!([access["mode"], access["ok"], access["bypassed"]]), json!([mode, true, 0]));
    assert!(report["refused"]["not_admitted"].as_u64() > Some(0), "{report}");
    report
}

#[test]
fn queue_admits_buyers_until_the_stock_is_sold() {
    let access = &demo("queue")["access"];
    assert_eq!(access["joined"], 200);
    assert!(access["selected"].as_u64() >= Some(20), "{access}");
}

#[test]
fn draw_offers_the_units_of_failed_payments_to_losers() {
    let access = &demo("draw")["access"];
    assert_eq!(access["selected"], 20);
    assert!(access["offers"].as_u64() >= Some(2), "{access}");
}
