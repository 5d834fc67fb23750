//! Tests that the smallest requests still create objects with the documented settings.
//!
//! The other tests accept any added field, and an option that a release turns on for new objects looks like one. Here
//! every setting that is on must be listed, so that no default changes by accident. To change one on purpose, change it
//! here too, and give its upgrade step in the changelog.

use cluster::{ApiRequest, Cluster, ClusterSettings, PaymentProviderSimulator};
use reqwest::Method;
use serde_json::{Map, Value, json};

use super::recorded_call::RecordedCall;

/// These name an object, or follow from the time or the stock.
const NOT_SETTINGS: [&str; 12] = [
    "id",
    "group",
    "revision",
    "created_at",
    "status",
    "state",
    "current_stock",
    "usage",
    "stream_url",
    "chain",
    "round",
    "round_due_at",
];

struct Creation {
    /// In it and in the body, `~` stands for the group's name.
    path: &'static str,
    body: Value,
    /// The settings that are on, beside those in the body.
    defaults: Value,
}

fn creations() -> Vec<Creation> {
    let creation = |path, body, defaults| Creation { path, body, defaults };
    let product = |path| {
        let body = json!({"name": "Cap", "price": {"amount": 900, "currency": "eur"}, "stock": 9});
        creation(
            path,
            body,
            json!({"max_per_buyer": 1, "hold_seconds": 600, "payment": "provider", "lanes": 1}),
        )
    };

    let queue = json!({"mode": "queue", "max_active": 1});
    let draw = json!({"mode": "draw", "closes_at": "2090-01-01T00:00:00.000Z"});
    let quota = json!({"capacity": 5, "products": ["~.cap"]});
    let gate = json!({"origins": ["https://shop.example"], "max_active": 1});
    let gate_defaults = json!({
        "name": "~", "max_waiting": 2_000_000, "protect": ["/"], "idle_seconds": 300, "max_age_seconds": 3600,
        "requests_per_minute": 600, "visitors_per_unit": 2, "guest_requests_per_minute": 600,
        "bypass_well_known": true, "link_origins": true, "keep_place_seconds": 3600, "challenge_percent": 10,
        "silence_grace_seconds": 60, "max_missed_turns": 2, "count_absent": true,
        "well_known_requests_per_minute": 600, "fail_open_per_minute": 600,
    });
    vec![
        product("products/~.cap"),
        product("products/~-queue.cap"),
        creation("groups/~-queue/access", queue, json!({"admission_seconds": 300, "max_waiting": 2_000_000})),
        product("products/~-draw.cap"),
        creation("groups/~-draw/access", draw, json!({"draw_delay_seconds": 300})),
        creation("groups/~", json!({"title": "Caps"}), json!({})),
        creation("groups/~/quotas/room", quota, json!({"name": "room"})),
        creation(
            "groups/~/code-sets/fans",
            json!({"skips_queue": true}),
            json!({"name": "fans", "max_uses": 1}),
        ),
        creation("gates/~", gate, gate_defaults),
    ]
}

fn merge(one: &Value, other: &Value) -> Value {
    let members = [one, other].into_iter().flat_map(|value| value.as_object().expect("an object").clone());
    Value::Object(members.collect())
}

/// Returns the settings of a response that are on. Those of a queue or draw count as the group's own.
fn settings_of(object: &Value) -> Map<String, Value> {
    let off = [json!(null), json!(false), json!(0), json!([]), json!({})];
    let mut settings = Map::new();
    for (name, value) in object.as_object().expect("an object") {
        if off.contains(value) || NOT_SETTINGS.contains(&name.as_str()) {
            continue;
        }

        if ["queue", "draw", "counts"].contains(&name.as_str()) {
            settings.extend(settings_of(value));
        } else {
            settings.insert(name.clone(), value.clone());
        }
    }
    settings
}

#[tokio::test]
async fn smallest_requests_get_the_documented_settings() {
    let mut cluster = Cluster::prepare(ClusterSettings::with_payment_provider());
    let _provider = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;
    let in_group = |text: &str| text.replace('~', "caps");
    let parse = |value: &Value| in_group(&value.to_string()).parse::<Value>().expect("JSON");

    for Creation { path, body, defaults } in creations() {
        // A group's settings exist from its first product on.
        let method = if path == "groups/~" { Method::PATCH } else { Method::PUT };
        let request = ApiRequest::new(method, format!("/v1/{}", in_group(path))).body(parse(&body));
        let created = RecordedCall::record(&cluster.api, 1, request).await;

        let expected = parse(&merge(&body, &defaults));
        assert_eq!(Value::Object(settings_of(&created.response)), expected, "{}", created.path);
    }
}
