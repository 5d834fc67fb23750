//! Fetches the identity provider's public keys for verifying JWTs. Their URL is either configured or found
//! through OpenID Connect discovery.

use std::time::Duration;

use bytes::Bytes;
use gateway::jwt::{KeyError, KeyFile, KeySet};
use http::header::ACCEPT;
use http::{StatusCode, Uri};
use reqwest::{Client, Proxy};
use rustls::pki_types::CertificateDer;
use serde::Deserialize;

use super::jwt::{JwtKeyLocation, is_loopback_url, parse_key_url};
use super::outbound_http;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("{url}: {cause}")]
    Request { url: Uri, cause: String },
    #[error("{0} has a certificate from an unknown CA; if that CA is yours, set `auth.jwt.ca`")]
    UnknownCa(Uri),
    #[error("{url} responded with {status}; check the URL, which must not redirect")]
    Status { url: Uri, status: StatusCode },
    #[error("{0} is not an OpenID Connect discovery document; for a key set, use `auth.jwt.keys_url`")]
    NotDiscoveryDocument(Uri),
    #[error(
        "the discovery document names the issuer {0:?}; if that is correct, list it in `auth.jwt.issuers`"
    )]
    UnexpectedIssuer(String),
    #[error("the discovery document's `jwks_uri` is {0:?}, but must be an https:// URL of the provider")]
    InsecureKeysUrl(String),
    #[error("{url}: {cause}")]
    InvalidKeys { url: Uri, cause: KeyError },
}

pub struct JwtKeyFetcher {
    location: JwtKeyLocation,
    /// The issuers that a discovery document may name.
    allowed_issuers: Vec<String>,
    client: Client,
    /// The response that the current keys came from.
    last_keys_response: Option<Bytes>,
}

/// The relevant part of a discovery document (OpenID Connect Discovery 1.0, section 3).
#[derive(Deserialize)]
struct DiscoveryDocument {
    issuer: String,
    jwks_uri: String,
}

impl JwtKeyFetcher {
    pub fn new(
        location: &JwtKeyLocation,
        issuers: &[String],
        ca: &[CertificateDer<'static>],
        proxy: Option<&Proxy>,
    ) -> Result<JwtKeyFetcher, outbound_http::Error> {
        let (JwtKeyLocation::KeysUrl(url) | JwtKeyLocation::DiscoveryUrl(url)) = location;
        let client = outbound_http::discovery_client(url, ca, proxy)?;
        Ok(JwtKeyFetcher {
            location: location.clone(),
            allowed_issuers: issuers.to_vec(),
            client,
            last_keys_response: None,
        })
    }

    /// Fetches the keys. Returns `None` if they are unchanged, so that the caller does not replace them.
    /// Replacing the keys would empty the cache of verified JWTs.
    pub async fn fetch(&mut self) -> Result<Option<KeySet>, FetchError> {
        let url = match &self.location {
            JwtKeyLocation::KeysUrl(url) => url.clone(),
            JwtKeyLocation::DiscoveryUrl(url) => self.discover_keys_url(url).await?,
        };
        let body = self.get(&url).await?;
        if self.last_keys_response.as_ref() == Some(&body) {
            return Ok(None);
        }
        let keys = KeySet::parse_published(&KeyFile::decode(&body).unwrap_or_default());
        let keys = keys.map_err(|cause| FetchError::InvalidKeys { url, cause })?;
        self.last_keys_response = Some(body);
        Ok(Some(keys))
    }

    /// Fetches the discovery document at `url` and returns its `jwks_uri`.
    async fn discover_keys_url(&self, url: &Uri) -> Result<Uri, FetchError> {
        let document = serde_json::from_slice(&self.get(url).await?);
        let DiscoveryDocument { issuer, jwks_uri } =
            document.map_err(|_| FetchError::NotDiscoveryDocument(url.clone()))?;
        if !self.allowed_issuers.contains(&issuer) {
            return Err(FetchError::UnexpectedIssuer(issuer));
        }
        // Accept a loopback key URL only from a loopback identity provider. Otherwise a remote provider could
        // direct this server's requests to services on the local machine.
        let keys_url =
            parse_key_url(&jwks_uri).filter(|keys_url| is_loopback_url(url) || !is_loopback_url(keys_url));
        keys_url.ok_or(FetchError::InsecureKeysUrl(jwks_uri))
    }

    async fn get(&self, url: &Uri) -> Result<Bytes, FetchError> {
        let request = self.client.get(url.to_string()).timeout(REQUEST_TIMEOUT);
        let request = request.header(ACCEPT, "application/json");
        match outbound_http::send_with_response_limit(request, RESPONSE_BYTES_MAX).await {
            Ok((StatusCode::OK, body)) => Ok(body),
            Ok((status, _)) => Err(FetchError::Status { url: url.clone(), status }),
            Err(cause) if cause.contains("UnknownIssuer") => Err(FetchError::UnknownCa(url.clone())),
            Err(cause) => Err(FetchError::Request { url: url.clone(), cause }),
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::response::Redirect;
    use axum::routing::get;
    use serde_json::json;

    use super::*;

    const JWKS: &str = include_str!("../../gateway/src/http/identity/jwt/tests/keys/jwks.json");

    #[tokio::test]
    async fn fetch_errors_name_their_cause() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let base_url = format!("http://{}", listener.local_addr().expect("an address"));
        let discovery_route = |issuer: &str, jwks_uri: String| {
            let document = json!({ "issuer": issuer, "jwks_uri": jwks_uri }).to_string();
            get(async move || document)
        };
        let app = Router::new()
            .route("/keys", get(async || JWKS))
            .route("/large", get(async || JWKS.to_owned() + &" ".repeat(RESPONSE_BYTES_MAX)))
            .route("/moved", get(async || Redirect::temporary("/keys")))
            .route("/empty", get(async || r#"{"keys": []}"#))
            .route("/good", discovery_route("shop", format!("{base_url}/keys")))
            .route("/other-issuer", discovery_route("other", format!("{base_url}/keys")))
            .route("/not-https", discovery_route("shop", base_url.replace("http", "ftp")));
        let server = tokio::spawn(axum::serve(listener, app).into_future());
        let url = |path: &str| format!("{base_url}{path}").parse().expect("a URL");
        let fetcher =
            |location| JwtKeyFetcher::new(&location, &["shop".to_owned()], &[], None).expect("a client");
        for location in [JwtKeyLocation::KeysUrl(url("/keys")), JwtKeyLocation::DiscoveryUrl(url("/good"))] {
            let mut fetcher = fetcher(location);
            assert!(matches!(fetcher.fetch().await, Ok(Some(_))));
            assert!(matches!(fetcher.fetch().await, Ok(None)), "the keys are unchanged");
        }
        for (location, expected) in [
            (JwtKeyLocation::KeysUrl(url("/large")), "length limit exceeded"),
            (JwtKeyLocation::KeysUrl(url("/moved")), "307"),
            (JwtKeyLocation::KeysUrl(url("/empty")), "no signature key"),
            (JwtKeyLocation::KeysUrl(url("/good")), "neither a JWKS"),
            (JwtKeyLocation::DiscoveryUrl(url("/keys")), "use `auth.jwt.keys_url`"),
            (JwtKeyLocation::DiscoveryUrl(url("/other-issuer")), "the issuer \"other\""),
            (JwtKeyLocation::DiscoveryUrl(url("/not-https")), "must be an https:// URL"),
        ] {
            let error = fetcher(location).fetch().await.expect_err(expected).to_string();
            assert!(error.contains(expected), "{error}");
        }
        server.abort();
    }
}
