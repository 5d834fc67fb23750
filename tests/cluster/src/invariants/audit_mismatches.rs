//! Checks the server's own audit, which recounts every reservation and order on every replica. The audit must
//! report no violations. Each product's available, held and sold units must add up to its total stock.

use serde_json::Value;

/// Checks an audit returned by `node`.
pub fn violations(node: u64, audit: &Value) -> Vec<String> {
    let mut violations: Vec<String> = audit["violations"]
        .as_array()
        .map(|reported| {
            reported.iter().map(|violation| format!("the audit of node {node}: {violation}")).collect()
        })
        .unwrap_or_default();
    if audit["ok"] != true && violations.is_empty() {
        violations.push(format!("the audit of node {node} failed without listing violations: {audit}"));
    }
    for product in audit["products"].as_array().into_iter().flatten() {
        let unit_count = |field: &str| product[field].as_u64().unwrap_or(u64::MAX >> 8);
        let (held, sold) = (unit_count("counted_held"), unit_count("counted_sold"));
        if unit_count("available") + held + sold != unit_count("total") {
            violations
                .push(format!("conservation (I2): recounted units do not add up to the total: {product}"));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn detects_failed_and_falsely_clean_audits() {
        let product =
            |held: u64| json!({"total": 5, "available": 1, "counted_held": held, "counted_sold": 2});
        let clean = json!({"ok": true, "violations": [], "products": [product(2)]});
        assert!(violations(1, &clean).is_empty());
        assert!(!violations(1, &json!({"ok": false, "violations": ["x"], "products": []})).is_empty());
        assert!(!violations(1, &json!({"ok": false, "violations": [], "products": []})).is_empty());
        assert!(!violations(1, &json!({"ok": true, "violations": [], "products": [product(3)]})).is_empty());
        assert!(!violations(1, &Value::Null).is_empty());
    }
}
