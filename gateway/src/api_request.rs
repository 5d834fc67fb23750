//! The request type that handlers work with.

use std::convert::Infallible;
use std::net::IpAddr;
use std::time::Instant;

use axum::body::Body;
use axum::extract::{FromRequest, Request};
use axum::http::{HeaderMap, Uri};
use bytes::Bytes;
use engine::UnixMillis;
use hyper::body::Body as _;
use serde::de::DeserializeOwned;

use crate::body::{self, BodyLimits, EmptyBody, JsonBody};
use crate::context::HandlerContext;
use crate::limits::ClientAddr;
use crate::list_query::QueryParams;
use crate::problem::Problem;

/// An API request and its deadline.
pub(crate) struct ApiRequest {
    pub(crate) headers: HeaderMap,
    pub(crate) deadline: Instant,
    /// The address whose rate limit this request counts against, if any.
    pub(crate) client_ip: Option<IpAddr>,
    /// The last sign-out of all buyers before the request arrived.
    pub(crate) last_sign_out: UnixMillis,
    uri: Uri,
    pub(crate) body: Body,
    body_bytes_max: usize,
}

impl ApiRequest {
    pub(crate) fn new(
        context: &HandlerContext,
        client_ip: Option<IpAddr>,
        request: Request,
        arrived_at: Instant,
    ) -> ApiRequest {
        let (head, body) = request.into_parts();
        let deadline = arrived_at + context.request_timeout;
        ApiRequest {
            headers: head.headers,
            deadline,
            client_ip,
            last_sign_out: context.authenticator.last_sign_out(),
            uri: head.uri,
            body,
            body_bytes_max: context.body_bytes_max,
        }
    }

    /// Raises the body limit of this request to at least `bytes`.
    pub(crate) fn raise_body_limit(&mut self, bytes: usize) {
        self.body_bytes_max = self.body_bytes_max.max(bytes);
    }

    /// Returns the length of the unread body, if the client declared it.
    pub(crate) fn body_length(&self) -> Option<usize> {
        self.body.size_hint().exact().and_then(|length| length.try_into().ok())
    }

    /// Buffers enough of the body to tell whether it has more than `bytes`.
    pub(crate) async fn is_body_longer_than(&mut self, bytes: usize) -> Result<bool, Problem> {
        body::exceeds(&mut self.body, BodyLimits { bytes_max: bytes, deadline: self.deadline }).await
    }

    /// Reads the body and deserializes it from JSON.
    pub(crate) async fn parse_body<T: JsonBody + DeserializeOwned>(&mut self) -> Result<T, Problem> {
        body::check_json_content_type(&self.headers)?;
        body::parse(&body::read(&mut std::mem::take(&mut self.body), self.body_limits()).await?)
    }

    /// Like [`ApiRequest::parse_body`], but returns the default if there is no body.
    pub(crate) async fn parse_optional_body<T: JsonBody + DeserializeOwned + Default>(
        &mut self,
    ) -> Result<T, Problem> {
        let bytes = body::read(&mut std::mem::take(&mut self.body), self.body_limits()).await?;
        if bytes.is_empty() {
            return Ok(T::default());
        }
        body::check_json_content_type(&self.headers)?;
        body::parse(&bytes)
    }

    /// Reads the body without parsing it. Fails if it exceeds `bytes_max`.
    pub(crate) async fn read_raw_body(&mut self, bytes_max: usize) -> Result<Bytes, Problem> {
        body::read(&mut std::mem::take(&mut self.body), BodyLimits { bytes_max, deadline: self.deadline })
            .await
    }

    /// Checks that the body is absent or an empty JSON object.
    pub(crate) async fn expect_empty_body(&mut self) -> Result<(), Problem> {
        self.parse_optional_body().await.map(|EmptyBody {}| ())
    }

    /// Parses the query string, rejecting any parameter not in `allowed_names`.
    pub(crate) fn parse_query(
        &self,
        allowed_names: &'static [&'static str],
    ) -> Result<QueryParams<'_>, Problem> {
        QueryParams::parse(self.uri.query().unwrap_or_default(), allowed_names)
    }

    /// Returns one parameter, for a route that was released as ignoring its query string.
    pub(crate) fn query_param(&self, name: &str) -> Option<String> {
        let mut params = form_urlencoded::parse(self.uri.query()?.as_bytes());
        params.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
    }

    fn body_limits(&self) -> BodyLimits {
        BodyLimits { bytes_max: self.body_bytes_max, deadline: self.deadline }
    }
}

impl FromRequest<HandlerContext> for ApiRequest {
    type Rejection = Infallible;

    async fn from_request(request: Request, context: &HandlerContext) -> Result<ApiRequest, Infallible> {
        let client_ip = request.extensions().get().map(|&ClientAddr(client)| client);
        Ok(ApiRequest::new(context, client_ip, request, Instant::now()))
    }
}
