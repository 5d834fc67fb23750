//! A local stand-in for drand, the public randomness beacon, so that the lottery draws of a local cluster
//! work offline.

use draw::{LocalBeacon, LocalRelay};

use super::cluster_dir::{BEACON_CHAIN_FILE, BEACON_KEY_FILE};
use super::{ClusterDir, Error};

/// Unix time at which the beacon publishes its first random value. It is constant, so the stored key alone
/// determines all of the beacon's values, and draws can continue after a restart.
const GENESIS_UNIX_SECONDS: u64 = 1_700_000_000;
const ROUND_PERIOD_SECONDS: u32 = 1;

/// Serves the beacon over HTTP on a free port. Writes the beacon's public key and schedule (drand's "chain
/// info") to `directory`.
pub(super) fn start_local_relay(directory: &ClusterDir) -> Result<LocalRelay, Error> {
    let key = directory.ensure_token(BEACON_KEY_FILE, None)?;
    // `ensure_token` generates 64 hex digits if the file is missing, so its token can serve as a 32-byte key.
    let key = draw::parse_hex(key.expose())
        .map_err(|_| Error::BeaconKey { path: directory.file_path(BEACON_KEY_FILE) })?;
    let beacon = LocalBeacon::new(key, GENESIS_UNIX_SECONDS, ROUND_PERIOD_SECONDS);
    directory.write(BEACON_CHAIN_FILE, &beacon.to_info_json())?;
    beacon.serve(0).map_err(|source| Error::Beacon { source })
}

/// Returns the `[draw]` section of the nodes' configuration.
pub(super) fn config_section(relay: &LocalRelay) -> String {
    format!("\n[draw]\nchain_file = \"{BEACON_CHAIN_FILE}\"\nbeacon_urls = [\"{}\"]\n", relay.url())
}
