//! Records API calls and repeats them later. A later response may add fields, but must not change or remove
//! any.

use std::borrow::Cow;

use cluster::{Api, ApiRequest, ApiResponse, wait_until_empty};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::TIMEOUT;

/// The event types that releases up to 0.7.0 send to a consumer without a filter.
const RELEASED_DEFAULT_TYPES: [&str; 5] = ["product", "adjustment", "reservation", "order", "refund"];

pub(crate) fn has_released_default_type(event: &Value) -> bool {
    RELEASED_DEFAULT_TYPES.contains(&json_str(&event["type"]))
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct RecordedCall {
    method: String,
    pub(crate) path: String,
    buyer: Option<String>,
    #[serde(rename = "key")]
    idempotency_key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    if_match: Option<u64>,
    body: Option<Value>,
    status: u16,
    pub(crate) response: Value,
}

impl RecordedCall {
    /// Sends a request with the admin token, and records it with its response. The request must succeed.
    pub(crate) async fn record(api: &Api, node: u64, request: ApiRequest) -> RecordedCall {
        let ApiResponse { status, body: response, .. } = send_as_admin(api, node, request.clone()).await;
        let ApiRequest { method, path, buyer, idempotency_key, if_match, body, .. } = request;
        assert!(status < 300, "{method} {path}: {response}");
        RecordedCall {
            method: method.to_string(),
            path,
            buyer,
            idempotency_key,
            if_match,
            body,
            status,
            response,
        }
    }

    /// Repeats the request and returns how the response differs from the recorded one. If the request has an
    /// idempotency key, the server must mark the response as a replay.
    pub(crate) async fn replay_and_compare(&self, api: &Api, node: u64) -> Vec<String> {
        if !self.path.starts_with("/v1/events") && !self.path.ends_with("/draw/clusters") {
            return self.compare_once(api, node).await;
        }

        // A node searches for events for half a second at most, so a busy machine can cut a page short. It also
        // refuses to look for clusters in more than a few draws at once.
        wait_until_empty("the node gives the recorded response", TIMEOUT, || self.compare_once(api, node))
            .await;
        Vec::new()
    }

    async fn compare_once(&self, api: &Api, node: u64) -> Vec<String> {
        let location = format!("node {node}: {} {} ", self.method, self.path);
        let mut request = self.request();
        if self.path.starts_with("/v1/events") && !self.path.contains("types=") {
            request = ApiRequest::get(format!("{}&types={}", self.path, RELEASED_DEFAULT_TYPES.join(",")));
        }

        let actual = send_as_admin(api, node, request).await;
        if !self.has_status_of_replay(&actual) {
            return vec![format!("{location}returned {actual:?}")];
        }
        breaking_differences(&location, &self.response, &actual.body)
    }

    /// Leaves out what a restore changes: it ends the staff tokens.
    pub(crate) fn after_restore(mut self) -> RecordedCall {
        if self.path == "/v1/tokens" {
            let tokens = self.response["data"].as_array_mut().into_iter().flatten();
            for token in tokens.filter_map(Value::as_object_mut).filter(|token| token["revoked_at"].is_null())
            {
                token.remove("revoked_at");
            }
        }
        self
    }

    /// Asserts that a node replays the request. Its build may be older, and so lack fields of the recorded response.
    pub(crate) async fn assert_replayed_by(&self, api: &Api, node: u64) {
        let actual = send_as_admin(api, node, self.request()).await;
        assert!(self.has_status_of_replay(&actual), "{} {} returned {actual:?}", self.method, self.path);
    }

    fn has_status_of_replay(&self, actual: &ApiResponse) -> bool {
        actual.status == self.status && actual.is_idempotent_replay == self.has_stored_response()
    }

    /// If `other` differs from this request only in its body, checks that this key is refused with that body.
    pub(crate) async fn send_key_with_body_of(&self, other: &RecordedCall, api: &Api) -> Option<String> {
        let has_same_scope =
            self.method == other.method && self.path == other.path && self.buyer == other.buyer;
        if !self.has_stored_response() || !has_same_scope || self.body == other.body {
            return None;
        }

        let actual = send_as_admin(api, 1, ApiRequest { body: other.body.clone(), ..self.request() }).await;
        let is_refused = actual.str_field("code") == "idempotency_key_reused";
        (!is_refused).then(|| format!("{} {} with another body returned {actual:?}", self.method, self.path))
    }

    fn request(&self) -> ApiRequest {
        let RecordedCall { method, path, buyer, idempotency_key, if_match, body, .. } = self.clone();
        ApiRequest {
            buyer,
            idempotency_key,
            if_match,
            body,
            ..ApiRequest::new(method.parse().expect("a method"), path)
        }
    }

    /// Sign-ins and cancellations use a key only to avoid a second effect, and do not mark the response to a retry.
    fn has_stored_response(&self) -> bool {
        self.idempotency_key.is_some()
            && !self.path.contains("/sign-in")
            && !self.path.contains("/cancellation")
    }

    /// `template` is a path like `/v1/orders/{id}`.
    pub(crate) fn is_to(&self, method: &str, template: &str) -> bool {
        let path = self.path.split('?').next().expect("a path");
        let is_match = |(part, expected): (&str, &str)| part == expected || expected.starts_with('{');
        self.method.eq_ignore_ascii_case(method)
            && path.split('/').count() == template.split('/').count()
            && path.split('/').zip(template.split('/')).all(is_match)
    }

    /// Returns whether the request has a field, a query parameter or a header of this name.
    pub(crate) fn has_input(&self, name: &str) -> bool {
        self.body.as_ref().is_some_and(|body| body.get(name).is_some())
            || self.path.contains(&format!("{name}="))
            || (name == "If-Match" && self.if_match.is_some())
    }
}

/// Builds a request from `METHOD path [buyer]`. In it and in the body, `~` stands for `name`. A null body is left out.
pub(crate) fn request_from_line(line: &str, body: Value, name: &str) -> ApiRequest {
    let line = line.replace('~', name);
    let words = Vec::from_iter(line.split(' '));
    let body = serde_json::from_str(&body.to_string().replace('~', name)).expect("JSON");

    let request = ApiRequest::new(words[0].parse().expect("a method"), format!("/v1/{}", words[1]));
    ApiRequest { buyer: words.get(2).map(ToString::to_string), body, ..request }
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
    // Up to 0.7.0, an order that must not ship still had units to ship.
    let mut expected = Cow::Borrowed(expected);
    if !json_array(&actual["do_not_ship"]).is_empty() && expected["lines"].is_array() {
        let lines = expected.to_mut()["lines"].as_array_mut().into_iter().flatten();
        lines.filter_map(|line| line.get_mut("quantity_to_ship")).for_each(|units| *units = 0.into());
    }

    match (&*expected, actual) {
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
        _ if *expected == *actual => Vec::new(),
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
