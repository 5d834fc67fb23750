//! Fetches random values for draws from the HTTP relays of drand, a public randomness beacon. The beacon
//! publishes one signature per numbered round.

use std::sync::Arc;

use draw::{BeaconChain, Signature};
use futures_util::future::BoxFuture;
use http::header::ACCEPT;
use http::{StatusCode, Uri};
use node::base::randomness_beacon::{BeaconRelay, RandomnessBeacon};
use reqwest::{Client, Proxy};
use tokio::sync::OnceCell;

use config::{Config, outbound_http};

/// Maximum size of a relay's response. A valid response is about 250 bytes.
const RESPONSE_BYTES_MAX: usize = 4 << 10;

pub(super) fn build_beacon(config: &Config) -> RandomnessBeacon {
    let chain = &config.draw.chain;
    let proxy = &config.outbound_http.proxy;
    let build_relay = |url: &Uri| -> Arc<dyn BeaconRelay> {
        Arc::new(HttpRelay {
            url: url.clone(),
            chain: chain.clone(),
            proxy: proxy.clone(),
            client: OnceCell::new(),
        })
    };
    RandomnessBeacon {
        chain: chain.clone(),
        relays: config.draw.beacon_urls.iter().map(build_relay).collect(),
    }
}

struct HttpRelay {
    url: Uri,
    chain: BeaconChain,
    proxy: Option<Proxy>,
    /// Built on first use, so that a node without draws starts even if the host has no root certificates.
    client: OnceCell<Client>,
}

impl HttpRelay {
    async fn fetch_signature(&self, round: u64) -> Result<Signature, String> {
        let client = self.client.get_or_try_init(|| self.build_client()).await?;
        let url = format!("{}{}", self.url.to_string().trim_end_matches('/'), self.chain.round_path(round));
        let request = client.get(url).header(ACCEPT, "application/json");
        match outbound_http::send_with_response_limit(request, RESPONSE_BYTES_MAX).await? {
            (StatusCode::OK, body) => draw::SignedRound::from_json(&body)
                .map(|signed_round| signed_round.signature)
                .map_err(|error| error.to_string()),
            (status, _) => Err(format!("responded with {status}")),
        }
    }

    /// Builds the client on a blocking thread, because loading the root certificates reads many files.
    async fn build_client(&self) -> Result<Client, String> {
        let url = self.url.clone();
        let proxy = self.proxy.clone();
        let client =
            tokio::task::spawn_blocking(move || outbound_http::external_client([&url], proxy.as_ref())).await;
        client.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
    }
}

impl BeaconRelay for HttpRelay {
    fn fetch(&self, round: u64) -> BoxFuture<'_, Result<Signature, String>> {
        Box::pin(self.fetch_signature(round))
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;

    use super::*;

    #[tokio::test]
    async fn fetch_uses_the_proxy_and_rejects_bad_responses() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let proxy = Proxy::all(format!("http://{}", listener.local_addr().expect("an address")));
        let (chain, signed_round) =
            (BeaconChain::quicknet(), draw::SignedRound { round: 1, signature: [9; 48] });
        let path = |round| format!("/drand{}", chain.round_path(round));
        let app = Router::new()
            .route(&path(1), get(async move || signed_round.to_json()))
            .route(&path(2), get(async move || signed_round.to_json() + &" ".repeat(RESPONSE_BYTES_MAX)))
            .route(&path(3), get(async || "<html>"));
        let server = tokio::spawn(axum::serve(listener, app).into_future());
        let url = Uri::from_static("http://relay.invalid/drand/");
        let relay = HttpRelay { url, chain, proxy: Some(proxy.expect("a proxy")), client: OnceCell::new() };
        assert_eq!(relay.fetch(1).await, Ok(signed_round.signature));
        for (round, expected) in [(2, "length limit exceeded"), (3, "not a drand round"), (4, "404")] {
            let error = relay.fetch(round).await.expect_err(expected);
            assert!(error.contains(expected), "{error}");
        }
        server.abort();
    }
}
