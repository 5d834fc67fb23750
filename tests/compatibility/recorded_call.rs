//! Records API calls and repeats them later. A later response may add fields, but must not change or remove
//! any.

use cluster::{Api, ApiRequest, ApiResponse, wait_until_empty};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::TIMEOUT;

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct RecordedCall {
    method: String,
    pub(crate) path: String,
    buyer: Option<String>,
    #[serde(rename = "key")]
    idempotency_key: Option<String>,
    body: Option<Value>,
    status: u16,
    pub(crate) response: Value,
}

impl RecordedCall {
    /// Sends a request with the admin token, and records it with its response. The request must succeed.
    pub(crate) async fn record(api: &Api, node: u64, request: ApiRequest) -> RecordedCall {
        let ApiResponse { status, body: response, .. } = send_as_admin(api, node, request.clone()).await;
        let ApiRequest { method, path, buyer, idempotency_key, body, .. } = request;
        assert!(status < 300, "{method} {path}: {response}");
        RecordedCall { method: method.to_string(), path, buyer, idempotency_key, body, status, response }
    }

    /// Repeats the request and returns how the response differs from the recorded one. If the request has an
    /// idempotency key, the server must mark the response as a replay.
    pub(crate) async fn replay_and_compare(&self, api: &Api, node: u64) -> Vec<String> {
        if !self.path.starts_with("/v1/events") {
            return self.compare_once(api, node).await;
        }

        // A node searches for events for half a second at most, so a busy machine can cut a page short.
        wait_until_empty("the page has the recorded events", TIMEOUT, || self.compare_once(api, node)).await;
        Vec::new()
    }

    async fn compare_once(&self, api: &Api, node: u64) -> Vec<String> {
        let RecordedCall { method, path, buyer, idempotency_key, body, status, response } = self.clone();
        let location = format!("node {node}: {method} {path} ");
        let request = ApiRequest {
            buyer,
            idempotency_key,
            body,
            ..ApiRequest::new(method.parse().expect("a method"), path)
        };
        let actual = send_as_admin(api, node, request).await;
        if (actual.status, actual.is_idempotent_replay) != (status, self.idempotency_key.is_some()) {
            return vec![format!("{location}returned {actual:?}")];
        }
        breaking_differences(&location, &response, &actual.body)
    }
}

/// Sends a request with the admin token until the response is neither 503 nor 504.
pub(crate) async fn send_as_admin(api: &Api, node: u64, request: ApiRequest) -> ApiResponse {
    api.call(node, &request.with_admin_token()).await
}

pub(crate) async fn record_get(api: &Api, node: u64, path: &str) -> RecordedCall {
    RecordedCall::record(api, node, ApiRequest::get(path)).await
}

pub(crate) fn json_str(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("not a string: {value}"))
}

pub(crate) fn json_array(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Lists the values of `expected` that are missing or different in `actual`. Added object fields are allowed.
pub(crate) fn breaking_differences(location: &str, expected: &Value, actual: &Value) -> Vec<String> {
    match (expected, actual) {
        (Value::Object(expected), Value::Object(actual)) => expected
            .iter()
            .flat_map(|(name, expected)| match actual.get(name) {
                Some(actual) => breaking_differences(&format!("{location}.{name}"), expected, actual),
                None => vec![format!("{location}.{name} is missing")],
            })
            .collect(),
        (Value::Array(expected), Value::Array(actual)) if expected.len() == actual.len() => (0..actual.len())
            .flat_map(|index| {
                breaking_differences(&format!("{location}[{index}]"), &expected[index], &actual[index])
            })
            .collect(),
        // `stream_url` has a signed token that depends on the time of the request, so compare only the part
        // before the first `=`.
        (Value::String(expected), Value::String(actual))
            if location.ends_with(".stream_url")
                && expected.split('=').next() == actual.split('=').next() =>
        {
            Vec::new()
        }
        _ if expected == actual => Vec::new(),
        _ => vec![format!("{location} was {expected} and is {actual}")],
    }
}

#[test]
fn only_added_object_fields_are_compatible() {
    use serde_json::json;
    let count_differences = |actual| breaking_differences("", &json!([{"a": 1, "b": null}]), &actual).len();
    assert_eq!(count_differences(json!([{"a": 1, "b": null, "c": 2}])), 0);
    assert_eq!([json!([{"a": 1}]), json!([{"a": 2, "b": null}]), json!([])].map(count_differences), [1; 3]);
}
