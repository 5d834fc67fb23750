//! A local randomness beacon, which supplies the random values for the draws of a test cluster.

use std::path::PathBuf;
use std::sync::Arc;

use draw::{BeaconChain, LocalRandomnessBeacon, LocalRelay, Signature};
use tempfile::TempDir;

use crate::environment;

/// A beacon that signs a new round number every second. The signature is that round's random value. An HTTP
/// server on loopback (the relay) serves the signatures until the last clone of this struct is dropped.
#[derive(Clone, Debug)]
pub struct TestRandomnessBeacon {
    beacon: LocalRandomnessBeacon,
    relay: Arc<LocalRelay>,
    directory: Arc<TempDir>,
}

impl TestRandomnessBeacon {
    pub fn start() -> TestRandomnessBeacon {
        let beacon = LocalRandomnessBeacon::new([7; 32], 1_700_000_000, 1);
        let relay = Arc::new(beacon.serve(0).expect("a free port"));
        let directory = Arc::new(tempfile::tempdir_in(environment::scratch_dir()).expect("a directory"));
        let started = TestRandomnessBeacon { beacon, relay, directory };
        std::fs::write(started.chain_file(), started.beacon.to_info_json()).expect("file is written");
        started
    }

    pub fn chain(&self) -> BeaconChain {
        self.beacon.chain()
    }

    /// Returns the path of the file that describes this beacon, for `flashsale draw verify --chain`.
    pub fn chain_file(&self) -> PathBuf {
        self.directory.path().join("beacon.json")
    }

    /// Signs `round`, even if its scheduled time has not come yet.
    pub fn sign(&self, round: u64) -> Signature {
        self.beacon.sign(round)
    }

    /// Switches the relay on or off.
    pub fn set_relay_available(&self, available: bool) {
        self.relay.set_available(available);
    }

    pub(crate) fn config_section(&self) -> String {
        format!("\n[draw]\nchain_file = {:?}\nbeacon_urls = [\"{}\"]\n", self.chain_file(), self.relay.url())
    }
}
