//! HTTP client for a cluster, with retries and failover between nodes.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use config::Secret;
use config::outbound_http;
use http::header::{AUTHORIZATION, HeaderValue};
use http::uri::InvalidUri;
use http::{Method, Uri};
use reqwest::{Request, Response};
use rustls::ClientConfig;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::Error;
use super::api_response::ApiResponse;
use super::endpoint::NodeEndpoint;
use super::node_choice::NodeChooser;
use super::tls_setup::{self, describe_root_cause};
use crate::backup;

/// How long a failed request is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
/// For this long, a request that a node could not execute is retried only on the nodes that answer a probe.
const ELECTION_WAIT: Duration = Duration::from_secs(5);
/// Timeout for one request to one node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a download's whole body.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Timeout for a download's response headers. It is long because, for a backup, a node may take up to two
/// minutes to write a snapshot before it responds.
const DOWNLOAD_START_TIMEOUT: Duration = Duration::from_secs(130);
/// How long a download may stall before the next node is tried.
const DOWNLOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before retrying after every node has failed. It is roughly the duration of a Raft election.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The delays before each retry of a rate-limited request.
const RATE_LIMIT_BACKOFF_MS: [u64; 8] = [250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000];

#[derive(Debug)]
pub struct ApiClient {
    node_urls: Vec<Uri>,
    chooser: NodeChooser,
    auth_header: Option<HeaderValue>,
    tls: Arc<ClientConfig>,
    http: reqwest::Client,
}

/// An API request that is safe to retry.
#[derive(Clone, Debug)]
pub struct ApiRequest {
    method: Method,
    path: String,
    query: Vec<(&'static str, String)>,
    body: Option<Value>,
    file: Option<Vec<u8>>,
    headers: Vec<(&'static str, String)>,
    timeout: Duration,
}

impl ApiRequest {
    pub fn get(path: impl Into<String>) -> ApiRequest {
        ApiRequest {
            method: Method::GET,
            path: path.into(),
            query: Vec::new(),
            body: None,
            file: None,
            headers: Vec::new(),
            timeout: REQUEST_TIMEOUT,
        }
    }

    /// Sets how long [`ApiClient::call`] waits for each node.
    pub(super) fn timeout(self, timeout: Duration) -> ApiRequest {
        ApiRequest { timeout, ..self }
    }

    pub fn put(path: impl Into<String>, body: impl Serialize) -> ApiRequest {
        ApiRequest { method: Method::PUT, body: Some(json!(body)), ..ApiRequest::get(path) }
    }

    pub(super) fn json_body(&self) -> Option<&Value> {
        self.body.as_ref()
    }

    pub fn patch(path: impl Into<String>, body: impl Serialize) -> ApiRequest {
        ApiRequest { method: Method::PATCH, ..ApiRequest::put(path, body) }
    }

    pub fn delete(path: impl Into<String>) -> ApiRequest {
        ApiRequest { method: Method::DELETE, ..ApiRequest::get(path) }
    }

    /// Creates a POST request with a fresh idempotency key, so that retries take effect at most once.
    pub fn post(path: impl Into<String>, body: impl Serialize) -> ApiRequest {
        ApiRequest { body: Some(json!(body)), ..ApiRequest::post_empty(path) }
    }

    /// Like [`ApiRequest::post`], without a body.
    pub fn post_empty(path: impl Into<String>) -> ApiRequest {
        let request = ApiRequest { method: Method::POST, ..ApiRequest::get(path) };
        request.header("Idempotency-Key", uuid::Uuid::now_v7().to_string())
    }

    pub(super) fn post_file(path: &str, file: Vec<u8>) -> ApiRequest {
        ApiRequest { method: Method::POST, file: Some(file), ..ApiRequest::get(path) }
    }

    /// Describes the requested resource for error messages, such as `product sneaker.42`.
    fn describe_resource(&self) -> String {
        let product = self.query.iter().find(|(name, _)| *name == "product_id");
        let mut segments = self.path.trim_start_matches("/v1/").split('/');
        match (product, segments.next(), segments.next()) {
            (Some((_, product)), ..) => format!("product {product}"),
            (None, Some("products"), Some(id)) => format!("product {id}"),
            (None, Some("groups"), Some(id)) => format!("group {id}"),
            (None, Some("orders"), Some(id)) => format!("order {id}"),
            (None, Some("sinks"), Some(name)) => format!("sink {name}"),
            _ => self.path.clone(),
        }
    }

    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> ApiRequest {
        self.headers.push((name, value.into()));
        self
    }

    /// Adds a query parameter if `value` is `Some`.
    pub fn query(mut self, name: &'static str, value: Option<impl Into<String>>) -> ApiRequest {
        self.query.extend(value.map(|value| (name, value.into())));
        self
    }
}

/// The failure of a request to one node: there was no response, or the status was 503 or 504.
struct NodeFailure {
    reason: String,
    kind: FailureKind,
}

/// How a request to one node failed. Variants are ordered by how far the request got.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FailureKind {
    NotConnected,
    /// No response came from a node, although a proxy may have answered.
    NotAnswered,
    /// A node answered with 503 or 504.
    Unavailable,
}

impl ApiClient {
    /// Creates a client for the nodes at `urls`. HTTPS certificates are verified against the file `ca_file`,
    /// or else the system's roots.
    pub fn new(urls: &[String], token: Option<Secret>, ca_file: Option<&Path>) -> Result<ApiClient, Error> {
        let node_urls = urls.iter().map(|url| parse_url(url)).collect::<Result<Vec<_>, _>>()?;
        if node_urls.is_empty() {
            return Err(Error::InvalidUrl { url: String::new(), reason: "no URL given".to_owned() });
        }

        let bearer = token.and_then(|token| HeaderValue::try_from(format!("Bearer {}", token.expose())).ok());
        let auth_header = bearer.map(|mut bearer| {
            bearer.set_sensitive(true);
            bearer
        });

        let tls = tls_setup::tls_config(&node_urls, ca_file)?;
        let http = outbound_http::base_client_builder(tls.clone())
            .build()
            .expect("the TLS configuration is a rustls one");
        let chooser = NodeChooser::new(http.clone(), node_urls.iter().map(base_url));
        Ok(ApiClient { node_urls, chooser, auth_header, tls: Arc::new(tls), http })
    }

    /// Resolves the nodes' addresses, for callers that open their own connections.
    pub async fn endpoints(&self) -> Result<Vec<NodeEndpoint>, Error> {
        let mut endpoints = Vec::new();
        for node in &self.node_urls {
            let invalid_url_error =
                |error: std::io::Error| Error::InvalidUrl { url: base_url(node), reason: error.to_string() };
            endpoints.push(NodeEndpoint::resolve(node, &self.tls).await.map_err(invalid_url_error)?);
        }
        Ok(endpoints)
    }

    /// Tries each node until one responds with a status other than 503 and 504. If none does but some node is
    /// reachable, retries for up to `RETRY_TIMEOUT`, because a Raft election may be in progress.
    pub async fn call(&self, call: ApiRequest) -> Result<ApiResponse, Error> {
        let start = Instant::now();
        loop {
            let mut reasons = Vec::new();
            let mut furthest_failure = FailureKind::NotConnected;
            let mut untried = self.chooser.all_nodes();
            while !untried.is_empty() {
                // During an election, asking a live node again beats waiting for one that hangs. Later every node is
                // tried, because one may be only slow, and the error names them all.
                let is_live = self.chooser.put_live_node_first(&mut untried).await;
                if !is_live && furthest_failure == FailureKind::Unavailable && start.elapsed() < ELECTION_WAIT
                {
                    break;
                }

                let index = untried.remove(0);
                let node = &self.node_urls[index];
                match self.call_node(node, &call).await? {
                    Ok(reply) => {
                        self.chooser.record_response(index);
                        return reply.error_for_status(&call.describe_resource());
                    }
                    Err(failure) => {
                        furthest_failure = furthest_failure.max(failure.kind);
                        reasons.push(format!("{}: {}", base_url(node), failure.reason));
                    }
                }
            }

            if furthest_failure == FailureKind::NotConnected || start.elapsed() > RETRY_TIMEOUT {
                let reasons = reasons.join("; ");
                return Err(match furthest_failure {
                    FailureKind::Unavailable => Error::Unavailable { reasons },
                    FailureKind::NotConnected | FailureKind::NotAnswered => Error::NoResponse { reasons },
                });
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Like [`ApiClient::call`], but also retries with backoff after status 429. Meant for CLI commands that
    /// send many requests.
    pub(super) async fn call_with_backoff(&self, api_request: ApiRequest) -> Result<ApiResponse, Error> {
        for delay in RATE_LIMIT_BACKOFF_MS {
            match self.call(api_request.clone()).await {
                Err(Error::Refused { status: 429, .. }) => {
                    tokio::time::sleep(Duration::from_millis(delay)).await
                }
                result => return result,
            }
        }
        self.call(api_request).await
    }

    /// Downloads the response body to `path`, trying each node until one sends all of it.
    pub async fn download(&self, api_request: &ApiRequest, path: &Path) -> Result<(), Error> {
        let start = Instant::now();
        loop {
            let mut reasons = Vec::new();
            let mut untried = self.chooser.all_nodes();
            while !untried.is_empty() {
                self.chooser.put_live_node_first(&mut untried).await;
                let index = untried.remove(0);
                let node = &self.node_urls[index];
                match self.download_from(node, api_request, path).await? {
                    Ok(()) => {
                        self.chooser.record_response(index);
                        return Ok(());
                    }
                    Err(reason) => reasons.push(format!("{}: {reason}", base_url(node))),
                }
            }
            if start.elapsed() > RETRY_TIMEOUT {
                return Err(Error::NoResponse { reasons: reasons.join("; ") });
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn download_from(
        &self,
        node: &Uri,
        api_request: &ApiRequest,
        path: &Path,
    ) -> Result<Result<(), String>, Error> {
        let request = self.http.execute(self.build_request(node, api_request)?);
        let response = match timeout(DOWNLOAD_START_TIMEOUT, request).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => return Ok(Err(describe_root_cause(&error))),
            Err(_) => return Ok(Err(timeout_message(DOWNLOAD_START_TIMEOUT))),
        };

        if !response.status().is_success() {
            let reply = match timeout(REQUEST_TIMEOUT, ApiResponse::receive(node, response)).await {
                Ok(Ok(reply)) => reply,
                Ok(Err(reason)) => return Ok(Err(reason)),
                Err(_) => return Ok(Err(timeout_message(REQUEST_TIMEOUT))),
            };
            if matches!(reply.status, 503 | 504) {
                return Ok(Err(reply.summary()));
            }
            return reply.error_for_status(&api_request.describe_resource()).map(|_| Ok(()));
        }

        match timeout(DOWNLOAD_TIMEOUT, save_body(response, path)).await {
            Ok(saved) => saved,
            Err(_) => Ok(Err(format!("took longer than {} s", DOWNLOAD_TIMEOUT.as_secs()))),
        }
    }

    async fn call_node(
        &self,
        node: &Uri,
        api_request: &ApiRequest,
    ) -> Result<Result<ApiResponse, NodeFailure>, Error> {
        let request = self.build_request(node, api_request)?;
        let reply = match timeout(api_request.timeout, self.send(node, request)).await {
            Ok(Ok(reply)) => reply,
            Ok(Err(failure)) => return Ok(Err(failure)),
            Err(_) => {
                let reason = timeout_message(api_request.timeout);
                return Ok(Err(NodeFailure { reason, kind: FailureKind::NotAnswered }));
            }
        };
        // 503 means that the request was not executed. 504 means that its outcome is unknown, but every
        // `ApiRequest` is safe to retry.
        if matches!(reply.status, 503 | 504) {
            let is_from_node = reply.body.get("code").is_some();
            let kind = if is_from_node { FailureKind::Unavailable } else { FailureKind::NotAnswered };
            return Ok(Err(NodeFailure { reason: reply.summary(), kind }));
        }
        Ok(Ok(reply))
    }

    async fn send(&self, node: &Uri, request: Request) -> Result<ApiResponse, NodeFailure> {
        let response = self.http.execute(request).await;
        let response = response.map_err(|error| NodeFailure {
            reason: describe_root_cause(&error),
            kind: if error.is_connect() { FailureKind::NotConnected } else { FailureKind::NotAnswered },
        })?;
        ApiResponse::receive(node, response)
            .await
            .map_err(|reason| NodeFailure { reason, kind: FailureKind::NotAnswered })
    }

    fn build_request(&self, node: &Uri, api_request: &ApiRequest) -> Result<Request, Error> {
        let mut url = format!("{}{}", base_url(node), api_request.path);
        if !api_request.query.is_empty() {
            url.push('?');
            let query_start = url.len();
            url = form_urlencoded::Serializer::for_suffix(url, query_start)
                .extend_pairs(&api_request.query)
                .finish();
        }

        let mut request = self.http.request(api_request.method.clone(), &url);
        if let Some(auth_header) = &self.auth_header {
            request = request.header(AUTHORIZATION, auth_header.clone());
        }
        for (name, value) in &api_request.headers {
            // `http` refuses text that is not ASCII, but the server can say what is wrong with the value.
            request = request.header(*name, value.as_bytes());
        }
        if let Some(file) = &api_request.file {
            request = request.header("Content-Type", "application/octet-stream").body(file.clone());
        }
        if let Some(body) = &api_request.body {
            request = request.json(body);
        }

        // Refuse `.` and `..` segments. URL parsing removes them, which would address another resource.
        if api_request.path.split('/').any(|segment| matches!(segment, "." | "..")) {
            return Err(Error::Usage(
                "`.` and `..` cannot be used as ids in a URL; use another id".to_owned(),
            ));
        }
        request.build().map_err(|error| Error::InvalidUrl { url, reason: describe_root_cause(&error) })
    }
}

/// Streams a response body to a file. The outer error is a local I/O failure; the inner error is a failed
/// transfer.
async fn save_body(mut response: Response, path: &Path) -> Result<Result<(), String>, Error> {
    let mut file = backup::private_files::create_file(path).map_err(backup::Error::io("create", path))?;
    loop {
        match timeout(DOWNLOAD_IDLE_TIMEOUT, response.chunk()).await {
            Ok(Ok(Some(chunk))) => file.write_all(&chunk).map_err(backup::Error::io("write", path))?,
            Ok(Ok(None)) => return Ok(Ok(())),
            Ok(Err(error)) => return Ok(Err(describe_root_cause(&error))),
            Err(_) => return Ok(Err(timeout_message(DOWNLOAD_IDLE_TIMEOUT))),
        }
    }
}

/// Returns a node's URL without the trailing slash.
fn base_url(node: &Uri) -> String {
    node.to_string().trim_end_matches('/').to_owned()
}

fn parse_url(text: &str) -> Result<Uri, Error> {
    let invalid_url_error =
        |reason: &str| Error::InvalidUrl { url: text.to_owned(), reason: reason.to_owned() };
    let url: Uri = text.parse().map_err(|error: InvalidUri| invalid_url_error(&error.to_string()))?;
    if !matches!(url.scheme_str(), Some("http" | "https")) {
        return Err(invalid_url_error("the scheme must be http:// or https://"));
    }
    if url.authority().is_some_and(|authority| authority.as_str().contains('@')) {
        return Err(invalid_url_error("credentials in the URL are not supported"));
    }
    // Refuse a path, because each request appends its own. A path here is most likely `/v1`, which would then
    // appear twice.
    if url.path() != "/" || url.query().is_some() || text.contains('#') {
        return Err(invalid_url_error("a path, query or fragment after the port is not supported"));
    }
    Ok(url)
}

fn timeout_message(limit: Duration) -> String {
    format!("no response for {} s", limit.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_is_derived_from_path_or_query() {
        let resource = |path: &str| ApiRequest::get(path).describe_resource();
        assert_eq!(resource("/v1/products/sneaker.42/orders"), "product sneaker.42");
        assert_eq!(resource("/v1/orders/0193"), "order 0193");
        assert_eq!(resource("/v1/cluster"), "/v1/cluster");
        assert_eq!(
            ApiRequest::get("/v1/audit").query("product_id", Some("x")).describe_resource(),
            "product x"
        );
    }

    #[test]
    fn dot_segments_are_refused() {
        let api = ApiClient::new(&["http://127.0.0.1:1".to_owned()], None, None).expect("a valid URL");
        let request = |path: &str| api.build_request(&api.node_urls[0], &ApiRequest::get(path));
        assert!(matches!(request("/v1/products/../orders"), Err(Error::Usage(_))));
        assert!(request("/v1/products/a..b/orders").is_ok());
    }
}
