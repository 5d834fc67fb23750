//! The releases of flashsale, and the fixture files that were recorded from their binaries.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use cluster::{Cluster, ClusterSettings};
use draw::LocalRandomnessBeacon;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::chaos::fair_access::gate::accept_every_captcha;

#[derive(Clone, Copy)]
pub(crate) struct Release {
    pub(crate) commit: &'static str,
    /// The newest rules that the release supports.
    pub(crate) rules: u64,
}

pub(crate) const V0_1: Release = Release { commit: "6b473bf", rules: 1 };
pub(crate) const V0_2: Release = Release { commit: "abec8ad1", rules: 2 };
pub(crate) const V0_3: Release = Release { commit: "06e13bc5", rules: 3 };
pub(crate) const V0_4: Release = Release { commit: "0e699cee", rules: 4 };
pub(crate) const V0_5: Release = Release { commit: "a1abcd26", rules: 5 };
pub(crate) const V0_6: Release = Release { commit: "5937b501", rules: 6 };
pub(crate) const V0_7: Release = Release { commit: "12d7e4cb", rules: 7 };
/// Oldest first.
pub(crate) const RELEASES: [Release; 7] = [V0_1, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7];

/// The recorded draws name this beacon's chain, so its arguments must not change.
pub(crate) fn beacon() -> LocalRandomnessBeacon {
    LocalRandomnessBeacon::new([7; 32], 1_700_000_000, 1)
}

impl Release {
    pub(crate) fn from_env() -> Release {
        let commit = std::env::var("FLASHSALE_RELEASE").expect("FLASHSALE_RELEASE is set");
        RELEASES.into_iter().find(|release| release.commit == commit).expect("the commit of a release")
    }

    /// Prepares a cluster with a configuration that this release accepts.
    pub(crate) fn prepare_cluster(self, settings: ClusterSettings) -> Cluster {
        let mut cluster = Cluster::prepare(ClusterSettings { supports_released_binary: true, ..settings });
        if self.rules >= 2 {
            // Without a relay, a draw waits until the test submits its round, whatever the date.
            let config = fs::read_to_string(cluster.config_path()).expect("readable")
                + "\n[draw]\nchain_file = \"beacon.json\"\nbeacon_urls = []\n";
            fs::write(cluster.config_path(), config).expect("writable");
            fs::write(cluster.file_path("beacon.json"), beacon().to_info_json()).expect("writable");
        }
        if self.rules < 7 {
            let config = fs::read_to_string(cluster.config_path()).expect("readable");
            let known_settings = config.split_inclusive('\n').filter(|line| !line.starts_with("declines ="));
            fs::write(cluster.config_path(), String::from_iter(known_settings)).expect("writable");
        }
        if self.rules >= 4 {
            accept_every_captcha(&mut cluster);
        }
        cluster
    }

    fn path(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compatibility").join(self.commit).join(name)
    }

    pub(crate) fn read(self, name: &str) -> String {
        fs::read_to_string(self.path(name))
            .unwrap_or_else(|error| panic!("cannot read fixture {name}: {error}"))
    }

    pub(crate) fn write(self, name: &str, contents: impl AsRef<[u8]>) {
        assert!(std::env::var_os("FLASHSALE_BIN").is_some(), "record fixtures with `.ci/extended record`");
        fs::create_dir_all(self.path(name).parent().expect("a parent directory")).expect("writable");
        fs::write(self.path(name), contents).expect("writable");
    }

    pub(crate) fn read_jsonl<T: DeserializeOwned>(self, name: &str) -> Vec<T> {
        self.read(name).lines().map(|line| serde_json::from_str(line).expect("valid JSON")).collect()
    }

    pub(crate) fn write_jsonl(self, name: &str, values: &[impl Serialize]) {
        let lines = values.iter().map(|value| serde_json::to_string(value).expect("serializable") + "\n");
        self.write(name, lines.collect::<String>());
    }

    pub(crate) fn read_time(self, name: &str) -> SystemTime {
        api_model::parse_system_time(self.read(name).trim()).expect("a time")
    }

    pub(crate) fn write_time(self, name: &str, time: SystemTime) {
        self.write(name, format!("{}\n", api_model::system_time_text(time)));
    }

    /// Stores the directory `root/name` as a fixture. Git omits empty directories, so this also lists
    /// all entries, from which [`Self::unpack_directory`] recreates them.
    pub(crate) fn pack_directory(self, root: &Path, name: &str) {
        let (mut pending, mut listing) = (vec![name.to_owned()], Vec::new());
        while let Some(name) = pending.pop() {
            if let Ok(entries) = fs::read_dir(root.join(&name)) {
                pending.extend(
                    entries.map(|entry| format!("{name}/{}", entry.expect("readable").file_name().display())),
                );
                listing.push(format!("{name}/\n"));
            } else {
                let bytes = fs::read(root.join(&name)).expect("readable");
                let compressed = compress(&bytes);
                assert!(decompress(&compressed) == bytes, "{name} does not round-trip");
                self.write(&format!("{name}.rle"), compressed);
                listing.push(format!("{name}\n"));
            }
        }
        listing.sort();
        self.write(&format!("{name}-files.txt"), listing.concat());
    }

    /// Recreates the directory `root/name`, byte for byte, from what [`Self::pack_directory`] stored.
    pub(crate) fn unpack_directory(self, root: &Path, name: &str) {
        for name in self.read(&format!("{name}-files.txt")).lines() {
            if name.ends_with('/') {
                fs::create_dir(root.join(name)).expect("writable");
            } else {
                let compressed = fs::read(self.path(&format!("{name}.rle"))).expect("readable");
                fs::write(root.join(name), decompress(&compressed)).expect("writable");
            }
        }
    }
}

/// Stores each run of zeros as one zero byte followed by the run's length. Write-ahead log segments are
/// mostly zeros, because they are preallocated and their frames are padded.
fn compress(bytes: &[u8]) -> Vec<u8> {
    let runs = bytes.chunk_by(|a, b| *a == 0 && *b == 0).flat_map(|run| run.chunks(255));
    runs.flat_map(|run| [Some(run[0]), u8::try_from(run.len()).ok().filter(|_| run[0] == 0)])
        .flatten()
        .collect()
}

fn decompress(compressed: &[u8]) -> Vec<u8> {
    let (mut input, mut bytes) = (compressed.iter(), Vec::new());
    while let Some(&byte) = input.next() {
        let count = if byte == 0 { *input.next().expect("a run length") } else { 1 };
        bytes.resize(bytes.len() + usize::from(count), byte);
    }
    bytes
}
