//! Tests of the declared request bodies, without a server: what they send, accept and say.

use api_model::format_rfc3339;
use api_model::parse_rfc3339;
use api_model::request::{
    Body, CartBody, GateBody, Nested, NodeReplacementBody, Parsed, PaymentDetailsBody, PriceBody,
    ProductBody, PurchaseBody, SalePatch, StockAdjustmentBody,
};
use engine::UnixMillis;
use serde_json::{Value, json};

/// Returns the checked body, or the error of the parser or of the check.
fn check<B: Body>(json: &str) -> Result<B::Valid, String> {
    let Parsed::<Nested<B>>(body) = serde_json::from_str(json).map_err(|error| error.to_string())?;
    body.check().map_err(|error| error.0)
}

fn error_of<B: Body>(json: Value) -> String {
    check::<B>(&json.to_string()).err().expect("an error")
}

#[test]
fn client_sends_only_what_it_was_given() {
    assert_eq!(json!(ProductBody::default()), json!({}));
    assert_eq!(json!(GateBody::default()), json!({}));

    let patch = ProductBody {
        price: Some(PriceBody { amount: Some(5), currency: None }),
        closes_at: Some(None),
        max_per_buyer: Some(Some(0)),
        ..ProductBody::default()
    };
    assert_eq!(json!(patch), json!({"price": {"amount": 5}, "closes_at": null, "max_per_buyer": 0}));
}

#[test]
fn purchase_has_the_fields_of_a_hold_and_of_a_payment() {
    let sent = json!({"quantity": 2, "reference": "cart-1", "payment_method": "pm_1"});
    let Parsed::<Nested<PurchaseBody>>(body) = serde_json::from_value(sent.clone()).expect("a body");

    assert_eq!(body.reservation.quantity, 2);
    assert_eq!(body.payment.payment_method.as_deref(), Some("pm_1"));
    assert_eq!(json!(body), sent);
    assert!(
        error_of::<PurchaseBody>(json!({"payment_method": "pm_1"})).starts_with("missing field `quantity`")
    );
}

#[test]
fn schema_check_and_error_agree_on_each_bound() {
    let schema = json!(GateBody::declaration().schema());
    let properties = schema["properties"].as_object().expect("an object");
    let bounded = Vec::from_iter(properties.iter().filter(|(_, field)| field["maximum"].is_number()));
    assert!(bounded.len() >= 15, "{}", bounded.len());

    for (name, field) in bounded {
        let min = field["minimum"].as_i64().expect("a minimum");
        let max = field["maximum"].as_i64().expect("a maximum");
        for (value, is_valid) in [(min - 1, false), (min, true), (max, true), (max + 1, false)] {
            let mut body = json!({"origins": ["https://shop.example"], "max_active": 1});
            body[name] = value.into();
            assert_eq!(check::<GateBody>(&body.to_string()).is_ok(), is_valid, "{body}");
        }

        let error = GateBody::invalid_field(name).0;
        assert!(error.starts_with(&format!("`{name}` must be an integer from {min} to {max}")), "{error}");
    }
}

#[test]
fn errors_name_the_value_within_lists_and_objects() {
    let lines = json!([{"product_id": "a.1", "quantity": 1}, {"product_id": "a.2", "quantity": 0}]);
    assert_eq!(
        error_of::<CartBody>(json!({"lines": lines})),
        "`lines[1].quantity` must be an integer from 1 to 1000000"
    );
    assert_eq!(
        CartBody::invalid_field("metadata.size").0,
        "`metadata.size` must be a string of up to 500 characters (quote numbers), or null"
    );
    assert_eq!(
        error_of::<SalePatch>(json!({"shipping": {"DE": 1, "AT": -1}})),
        "`shipping.AT` must be an integer from 0 to 5000000000 in the smallest currency unit, or null"
    );
}

#[test]
fn integers_are_accepted_in_any_notation() {
    let delta = |text: &str| {
        let body = check::<StockAdjustmentBody>(&format!(r#"{{"reason": "count", "delta": {text}}}"#));
        body.ok().and_then(|body| body.delta)
    };
    assert_eq!(delta("-2.0"), Some(-2));
    assert_eq!(delta("3e2"), Some(300));
    for invalid in ["1.5", "1e300", "\"1\"", "true", "18446744073709551615"] {
        assert_eq!(delta(invalid), None, "{invalid}");
    }

    let sold = |text: &str| {
        let body =
            check::<StockAdjustmentBody>(&format!(r#"{{"reason": "count", "expected_sold": {text}}}"#));
        body.ok().and_then(|body| body.expected_sold)
    };
    assert_eq!(sold("9007199254740993"), Some(9_007_199_254_740_993));
    for invalid in ["-1", "-1.0", "9007199254740994.0"] {
        assert_eq!(sold(invalid), None, "{invalid}");
    }
}

#[test]
fn times_round_trip() {
    let time = UnixMillis(1_763_856_000_123);
    assert_eq!(format_rfc3339(time).to_string(), "2025-11-23T00:00:00.123Z");
    assert_eq!(parse_rfc3339("2025-11-23T00:00:00.123Z"), Some(time));
    assert_eq!(parse_rfc3339("2025-11-23T00:00:00Z"), Some(UnixMillis(1_763_856_000_000)));
}

#[test]
fn offsets_are_converted_to_utc() {
    for text in ["2025-11-23T01:00:00+01:00", "2025-11-22t18:30:00.000-05:30", "2025-11-23 00:00:00z"] {
        assert_eq!(parse_rfc3339(text), Some(UnixMillis(1_763_856_000_000)), "{text}");
    }
    assert_eq!(parse_rfc3339("9999-12-31T23:59:59.999Z"), Some(UnixMillis(253_402_300_799_999)));
}

#[test]
fn other_time_formats_are_rejected() {
    for invalid in ["", "now", "2025-11-23", "2025-11-23T00:00:00", "1969-12-31T23:59:59Z", "1763856000"] {
        assert_eq!(parse_rfc3339(invalid), None, "{invalid}");
    }
}

#[test]
fn formatted_times_end_in_year_9999() {
    assert_eq!(format_rfc3339(UnixMillis::NEVER).to_string(), "9999-12-31T23:59:59.999Z");
}

fn parse_tax_rate(value: &Value) -> Option<u32> {
    let patch = check::<SalePatch>(&json!({"tax_rates": {"DE": value}}).to_string()).ok()?;
    patch.tax_rates??[0].1
}

#[test]
fn tax_rates_are_read_exactly() {
    let valid = json!([19, 19.0, "19", " 19 % ", "7,7", 8.875, "0.5%", 0, 100, "8.87500"]);
    let rates: Vec<_> = valid.as_array().into_iter().flatten().filter_map(parse_tax_rate).collect();
    assert_eq!(rates, [190_000, 190_000, 190_000, 190_000, 77_000, 88_750, 5_000, 0, 1_000_000, 88_750]);
    let invalid = json!([
        0.19,
        "0,19",
        -1,
        100.01,
        8.87501,
        "",
        "%",
        "1e1",
        "+5",
        ".5%",
        "1.2.3",
        "5.é",
        true,
        [5],
        1e300
    ]);
    for value in invalid.as_array().into_iter().flatten() {
        assert_eq!(parse_tax_rate(value), None, "{value}");
    }
}

fn is_accepted(url: &str) -> bool {
    PaymentDetailsBody { return_url: Some(url.to_owned()), ..Default::default() }.check().is_ok()
}

#[test]
fn return_url_is_http_with_host_or_has_app_scheme() {
    for url in [
        "https://shop.example",
        "HTTPS://shop.example/back?cart=7#paid",
        "http://localhost:3000/back",
        "http://127.0.0.1:9/back",
        "https://[::1]:8443/?a=b&c=%20",
        "https://xn--bcher-kva.example/",
        "myshop://",
        "my-shop://paid?user=a@b",
        "com.example.shop:/paid",
    ] {
        assert!(is_accepted(url), "{url}");
    }
    for url in [
        "",
        "http://",
        "https:///back",
        "http://:80/",
        "http://?a",
        "https://#paid",
        "http://shop.example:port/",
        "http://shop.example:65536/",
        "http://shop.example:/",
        "https://name:password@shop.example/",
        "https://shop.example@evil.example/",
        "ftp://shop.example/",
        "javascript:alert(1)",
        "JavaScript://%0aalert(1)",
        "javascript:alert(1)//:/",
        "vbscript://x",
        "data:/,x",
        "file:///etc/hosts",
        "blob:https://shop.example/1",
        "myshop://name:password@paid",
        "localhost:3000/back",
        "://paid",
        "//shop.example/",
        "/back",
        "shop.example",
        "https:shop.example",
        "https://shop example/",
    ] {
        assert!(!is_accepted(url), "{url}");
    }
    assert!(is_accepted(&format!("https://shop.example/{}", "x".repeat(2_027))));
    assert!(!is_accepted(&format!("https://shop.example/{}", "x".repeat(2_028))));
}

#[test]
fn peer_address_requires_host_and_port() {
    let is_valid = |peer: &str| NodeReplacementBody { new: 4, peer: peer.to_owned() }.check().is_ok();
    for valid in ["127.0.0.1:9080", "node-4.example.net:1", "[::1]:65535"] {
        assert!(is_valid(valid), "{valid}");
    }
    for invalid in ["", "node-4", ":9080", "node-4:", "node-4:0", "node-4:65536", "node 4:1", "node-4:+1"] {
        assert!(!is_valid(invalid), "{invalid}");
    }
}
