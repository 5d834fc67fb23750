//! A local stand-in for drand, the public randomness beacon, so that the draws of a local cluster work
//! offline.

use draw::{LocalRandomnessBeacon, LocalRelay};

use super::cluster_dir::{RANDOMNESS_BEACON_INFO_FILE, RANDOMNESS_BEACON_KEY_FILE};
use super::{ClusterDir, Error};

/// Unix time at which the beacon publishes its first random value. It is constant, so the stored key alone
/// determines all of the beacon's values, and draws can continue after a restart.
const GENESIS_UNIX_SECONDS: u64 = 1_700_000_000;
const ROUND_PERIOD_SECONDS: u32 = 1;

/// Serves the beacon over HTTP on a free port. Writes the beacon's public key and schedule (drand's "chain
/// info") to `cluster_dir`.
pub(super) fn start_local_relay(cluster_dir: &ClusterDir) -> Result<LocalRelay, Error> {
    let key = cluster_dir.ensure_token(RANDOMNESS_BEACON_KEY_FILE, None)?;
    // `ensure_token` generates 64 hex digits if the file is missing, so its token can serve as a 32-byte key.
    let key = draw::parse_hex(key.expose())
        .map_err(|_| Error::InvalidBeaconKey { path: cluster_dir.file_path(RANDOMNESS_BEACON_KEY_FILE) })?;
    let beacon = LocalRandomnessBeacon::new(key, GENESIS_UNIX_SECONDS, ROUND_PERIOD_SECONDS);
    cluster_dir.write(RANDOMNESS_BEACON_INFO_FILE, &beacon.to_info_json())?;
    beacon.serve(0).map_err(|source| Error::RandomnessBeaconStart { source })
}

/// Returns the `[draw]` section of the nodes' configuration.
pub(super) fn config_section(relay: &LocalRelay) -> String {
    format!("\n[draw]\nchain_file = \"{RANDOMNESS_BEACON_INFO_FILE}\"\nbeacon_urls = [\"{}\"]\n", relay.url())
}
