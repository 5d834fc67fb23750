//! The options of `flashsale rehearse --browsers`, and the checks before its browsers start.

use std::path::PathBuf;
use std::time::Instant;

use cli::admin_client::{self, ApiClient, ApiRequest};
use serde_json::{Map, Value};
use tokio_util::sync::CancellationToken;

use super::Error;
use crate::loadgen::{self, BrowserPlan, JwtSigner};

#[derive(Debug, clap::Args)]
pub(super) struct BrowserArgs {
    /// Simulate N browsers on the sale page of a copy of the product, up to 1000000. They arrive during --duration,
    /// and the sale opens at its end. Implies --copy.
    #[arg(
        long,
        value_name = "N",
        conflicts_with_all = ["buyers", "rate", "batch"],
        value_parser = clap::value_parser!(u64).range(1..=1_000_000)
    )]
    pub(super) browsers: Option<u64>,
    /// Sign a token for each browser with this private ES256 key, whose public key the nodes must trust. Without it,
    /// the browsers send FLASHSALE_TOKEN and Buyer-Id, which costs the nodes less.
    #[arg(long, value_name = "FILE", requires = "browsers")]
    jwt_key: Option<PathBuf>,
    /// Further claims of those tokens, as a JSON object such as '{"iss": "https://id.example.com/", "aud": "shop"}'.
    #[arg(long, value_name = "JSON", requires = "jwt_key", value_parser = parse_claims)]
    jwt_claims: Option<Map<String, Value>>,
}

fn parse_claims(text: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(text)
        .map_err(|error| format!(r#"expected a JSON object such as {{"aud": "shop"}}: {error}"#))
}

impl BrowserArgs {
    pub(super) fn signer(&self) -> Result<Option<JwtSigner>, Error> {
        let read = |path: &PathBuf| {
            JwtSigner::from_file(path, self.jwt_claims.clone().unwrap_or_default())
                .map_err(|reason| Error::JwtKey { path: path.clone(), reason })
        };
        self.jwt_key.as_ref().map(read).transpose()
    }
}

/// Loads the page once, so that a mistake fails now instead of in every browser.
pub(super) async fn plan(
    (count, signer): (u64, Option<JwtSigner>),
    group: &str,
    (opens_at, has_queue): (Instant, bool),
    buyer_api: &ApiClient,
) -> Result<BrowserPlan, Error> {
    match buyer_api.call(ApiRequest::get(format!("/v1/shop/{group}"))).await {
        Err(admin_client::Error::Refused { status: 404, .. }) => return Err(Error::NoSalePage),
        result => result?,
    };
    let assets = loadgen::check_page(&buyer_api.endpoints().await?, group, has_queue, signer.as_ref()).await;
    let assets = assets.map_err(|reason| Error::PageNotLoaded { reason })?;
    Ok(BrowserPlan { count, opens_at, assets, signer, stop: CancellationToken::new() })
}
