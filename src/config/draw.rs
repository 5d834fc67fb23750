//! The `[draw]` section: the public randomness beacon (a drand chain) that decides draws (lotteries), and the
//! relays that serve its signatures.

use draw::Chain;
use http::Uri;

use super::error::Error;
use super::settings::Settings;
use super::values::has_credentials;

const CHAIN_FILE: &str = "draw.chain_file";
const BEACON_URLS: &str = "draw.beacon_urls";
/// Maximum number of relays. The leader tries them in turn, so their number bounds the time that fetching a
/// signature can take.
const RELAYS_MAX: usize = 16;

#[derive(Clone, Debug)]
pub(crate) struct DrawConfig {
    pub(crate) chain: Chain,
    pub(crate) beacon_urls: Vec<Uri>,
}

pub(super) fn read(settings: &Settings) -> Result<DrawConfig, Error> {
    let chain = if settings.is_set(CHAIN_FILE) { read_chain(settings)? } else { Chain::quicknet() };
    let texts: Vec<String> = if settings.is_set(BEACON_URLS) {
        settings.value(BEACON_URLS, serde_json::from_value)?
    } else if chain == Chain::quicknet() {
        draw::DEFAULT_RELAYS.map(str::to_owned).into()
    } else {
        return Err(settings.missing(BEACON_URLS, CHAIN_FILE));
    };
    let urls: Option<Vec<Uri>> = texts.iter().map(|text| parse_relay_url(text)).collect();
    let beacon_urls =
        urls.filter(|urls| urls.len() <= RELAYS_MAX).ok_or_else(|| settings.invalid(BEACON_URLS))?;
    Ok(DrawConfig { chain, beacon_urls })
}

fn read_chain(settings: &Settings) -> Result<Chain, Error> {
    let path = settings.path(CHAIN_FILE)?;
    let reject = |cause: String| {
        let remedy = "expected the JSON that a drand relay serves at /CHAIN_HASH/info";
        settings.reject(CHAIN_FILE, format!("`{CHAIN_FILE}`: {}: {cause}; {remedy}", path.display()))
    };
    let json = catalog::text::read(&path).map_err(|error| reject(error.to_string()))?;
    Chain::from_info_json(json.as_bytes()).map_err(|error| reject(error.to_string()))
}

/// Parses a relay's URL. Plain HTTP is allowed to any host, because every signature is verified.
fn parse_relay_url(text: &str) -> Option<Uri> {
    // The HTTP client's parser is stricter, for example about ports.
    let url: Uri = reqwest::Url::parse(text).ok()?.as_str().parse().ok()?;
    let is_valid = matches!(url.scheme_str()?, "http" | "https") && !text.contains(['?', '#']);
    (is_valid && !has_credentials(&url)).then_some(url)
}
