//! The `[draw]` configuration section. It names the public randomness beacon that decides draws, and the
//! relay servers from which nodes fetch the beacon's signatures.

use draw::BeaconChain;
use http::Uri;

use super::deserializers::has_credentials;
use super::error::Error;
use super::untyped_settings::RawSettings;

const CHAIN_FILE_KEY: &str = "draw.chain_file";
const BEACON_URLS_KEY: &str = "draw.beacon_urls";
/// Maximum number of relays. The leader tries them in turn, so their number bounds the time that fetching a
/// signature can take.
const RELAYS_MAX: usize = 16;

#[derive(Clone, Debug)]
pub struct DrawConfig {
    pub chain: BeaconChain,
    pub beacon_urls: Vec<Uri>,
}

pub(super) fn read_section(settings: &RawSettings) -> Result<DrawConfig, Error> {
    let chain = if settings.is_set(CHAIN_FILE_KEY) { read_chain(settings)? } else { BeaconChain::quicknet() };
    let url_texts: Vec<String> = if settings.is_set(BEACON_URLS_KEY) {
        settings.parse_value(BEACON_URLS_KEY, serde_json::from_value)?
    } else if chain == BeaconChain::quicknet() {
        draw::DEFAULT_RELAYS.map(str::to_owned).into()
    } else {
        return Err(settings.missing_key_error(BEACON_URLS_KEY, CHAIN_FILE_KEY));
    };
    let urls: Option<Vec<Uri>> = url_texts.iter().map(|text| parse_relay_url(text)).collect();
    let beacon_urls = urls
        .filter(|urls| urls.len() <= RELAYS_MAX)
        .ok_or_else(|| settings.invalid_value_error(BEACON_URLS_KEY))?;
    Ok(DrawConfig { chain, beacon_urls })
}

fn read_chain(settings: &RawSettings) -> Result<BeaconChain, Error> {
    let path = settings.resolve_path(CHAIN_FILE_KEY)?;
    let chain_file_error = |cause: String| {
        let remedy = "expected the JSON that a drand relay serves at /CHAIN_HASH/info";
        settings
            .error_at(CHAIN_FILE_KEY, format!("`{CHAIN_FILE_KEY}`: {}: {cause}; {remedy}", path.display()))
    };
    let json = catalog::text::read(&path).map_err(|error| chain_file_error(error.to_string()))?;
    BeaconChain::from_info_json(json.as_bytes()).map_err(|error| chain_file_error(error.to_string()))
}

/// Parses a relay's URL. Plain HTTP is allowed, because nodes verify every signature that a relay returns.
fn parse_relay_url(text: &str) -> Option<Uri> {
    // Parse with `reqwest` first, because `reqwest` sends the requests and rejects some URLs that `Uri`
    // accepts, such as those with an invalid port.
    let url: Uri = reqwest::Url::parse(text).ok()?.as_str().parse().ok()?;
    let is_valid = matches!(url.scheme_str()?, "http" | "https") && !text.contains(['?', '#']);
    (is_valid && !has_credentials(&url)).then_some(url)
}
