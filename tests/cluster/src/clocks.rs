//! Adjustable wall clocks. All nodes share the machine's clock, so each reads its own offset from a file (see
//! `wall-clock/src/offset.rs`).

use std::path::PathBuf;

use crate::local::{Cluster, NODES};
use crate::settings::Settings;

/// Environment variable that holds the path of the offset file.
const OFFSET_ENV_VAR: &str = "FLASHSALE_WALL_CLOCK_OFFSET";

/// Handle to a node's wall clock offset.
#[derive(Clone, Debug)]
pub struct NodeClock(PathBuf);

impl NodeClock {
    /// Sets the offset. A positive value puts the clock ahead.
    pub fn set(&self, offset_ms: i64) {
        let temp_path = self.0.with_extension("new");
        std::fs::write(&temp_path, offset_ms.to_string()).expect("file is written");
        std::fs::rename(&temp_path, &self.0).expect("offset file is replaced atomically");
    }
}

impl Cluster {
    /// Starts a cluster with adjustable clocks.
    pub async fn start_with_clocks(settings: Settings) -> Cluster {
        let mut cluster = Cluster::prepare(settings);
        cluster.install_clocks();
        cluster.start_all().await;
        cluster
    }

    /// Gives every node an adjustable clock with offset zero. Call this before starting any node.
    pub fn install_clocks(&mut self) {
        NODES.into_iter().for_each(|node| self.install_clock(node).set(0));
    }

    /// Gives a node an adjustable clock from its next start. The caller must set the offset first.
    pub fn install_clock(&mut self, node: u64) -> NodeClock {
        let clock = self.clock(node);
        let file = clock.0.to_str().expect("path is UTF-8").to_owned();
        self.node(node).add_env(vec![(OFFSET_ENV_VAR.to_owned(), file)]);
        clock
    }

    /// Returns the clock handle of a node.
    pub fn clock(&self, node: u64) -> NodeClock {
        NodeClock(self.file(&format!("clock-of-{node}")))
    }
}
