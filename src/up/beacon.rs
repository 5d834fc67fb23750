//! A local randomness beacon, so that the draws (lotteries) of a local cluster work offline.

use draw::{LocalBeacon, LocalRelay};

use super::directory::{BEACON_CHAIN_FILE, BEACON_KEY_FILE};
use super::{ClusterDir, Error};

/// Unix time of the beacon's first round. It is constant, so the stored key alone determines the beacon's
/// chain and draws continue after a restart.
const GENESIS_SECONDS: u64 = 1_700_000_000;
const PERIOD_SECONDS: u32 = 1;

/// Starts a relay on a free port, and writes the description of its chain to `directory`.
pub(super) fn start(directory: &ClusterDir) -> Result<LocalRelay, Error> {
    let key = directory.ensure_token(BEACON_KEY_FILE, None)?;
    // A generated token is 64 hex digits.
    let key = draw::parse_hex(key.expose())
        .map_err(|_| Error::BeaconKey { path: directory.file_path(BEACON_KEY_FILE) })?;
    let beacon = LocalBeacon::new(key, GENESIS_SECONDS, PERIOD_SECONDS);
    directory.write(BEACON_CHAIN_FILE, &beacon.to_info_json())?;
    beacon.serve(0).map_err(|source| Error::Beacon { source })
}

/// Returns the `[draw]` section of the nodes' configuration.
pub(super) fn config_section(relay: &LocalRelay) -> String {
    format!("\n[draw]\nchain_file = \"{BEACON_CHAIN_FILE}\"\nbeacon_urls = [\"{}\"]\n", relay.url())
}
