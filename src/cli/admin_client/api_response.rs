//! The HTTP responses that the CLI receives from a node, read fully into memory.

use http::Uri;
use reqwest::Response;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Error;
use super::tls_setup::describe_root_cause;

/// A complete response from a node.
#[derive(Clone, Debug)]
pub struct ApiResponse {
    /// The URL of the node that responded.
    pub(super) url: String,
    pub status: u16,
    /// The parsed body, or null if it is empty or not JSON.
    pub(super) body: Value,
    pub(super) raw_body: String,
}

impl ApiResponse {
    /// Reads the whole response body.
    pub(super) async fn receive(node_url: &Uri, response: Response) -> Result<ApiResponse, String> {
        let status = response.status().as_u16();
        let bytes = response.bytes().await.map_err(|error| describe_root_cause(&error))?;
        let raw_body = String::from_utf8_lossy(&bytes).into_owned();
        let body = serde_json::from_str(&raw_body).unwrap_or(Value::Null);
        Ok(ApiResponse { url: node_url.to_string(), status, body, raw_body })
    }

    /// Converts a non-2xx response into an error. `resource` names the requested item in a 404 message.
    pub(super) fn error_for_status(self, resource: &str) -> Result<ApiResponse, Error> {
        if (200..300).contains(&self.status) {
            return Ok(self);
        }
        let field = |name: &str| self.body.get(name).and_then(Value::as_str).map(str::to_owned);
        let detail = field("detail").or_else(|| field("title")).unwrap_or_else(|| self.raw_body.clone());
        let detail = match self.status {
            401 => format!("{detail}; the token is read from FLASHSALE_TOKEN"),
            404 => format!("{resource}: {detail}"),
            _ => detail,
        };
        Err(Error::Refused {
            status: self.status,
            code: field("code").unwrap_or_else(|| "refused".to_owned()),
            detail,
        })
    }

    pub fn text(&self) -> &str {
        &self.raw_body
    }

    pub fn json<T: DeserializeOwned>(self) -> Result<T, Error> {
        let url = self.url;
        serde_json::from_value(self.body)
            .map_err(|error| Error::InvalidResponse { url, reason: error.to_string() })
    }

    /// Returns the status, error code and detail, such as `503 unavailable: this node is shutting down`.
    pub(super) fn summary(&self) -> String {
        let code = self.body.get("code").and_then(Value::as_str).unwrap_or("no code");
        match self.body.get("detail").and_then(Value::as_str) {
            Some(detail) => format!("{} {code}: {detail}", self.status),
            None => format!("{} {code}", self.status),
        }
    }
}
