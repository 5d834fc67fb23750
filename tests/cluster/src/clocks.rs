//! Adjustable wall clocks. All nodes share the machine's clock, so each reads its own offset from a file (see
//! `wall-clock/src/offset.rs`).

use std::path::PathBuf;

use crate::local::{Cluster, NODES};
use crate::settings::Settings;

/// Environment variable that holds the path of the offset file.
const VARIABLE: &str = "FLASHSALE_WALL_CLOCK_OFFSET";

/// Handle to a node's wall clock offset.
#[derive(Clone, Debug)]
pub struct NodeClock(PathBuf);

impl NodeClock {
    /// Sets the offset. A positive value puts the clock ahead.
    pub fn set(&self, ahead: i64) {
        let aside = self.0.with_extension("new");
        std::fs::write(&aside, ahead.to_string()).expect("file is written");
        std::fs::rename(&aside, &self.0).expect("offset file is replaced atomically");
    }
}

impl Cluster {
    /// Starts a cluster with adjustable clocks.
    pub async fn with_clocks(settings: Settings) -> Cluster {
        let mut cluster = Cluster::prepare(settings);
        cluster.clock_all();
        cluster.begin().await;
        cluster
    }

    /// Gives every node an adjustable clock with offset zero. Call this before starting any node.
    pub fn clock_all(&mut self) {
        NODES.into_iter().for_each(|node| self.clocked(node).set(0));
    }

    /// Gives a node an adjustable clock from its next start. The caller must set the offset first.
    pub fn clocked(&mut self, node: u64) -> NodeClock {
        let clock = self.clock(node);
        let file = clock.0.to_str().expect("path is UTF-8").to_owned();
        self.node(node).told(vec![(VARIABLE.to_owned(), file)]);
        clock
    }

    /// Returns the clock handle of a node.
    pub fn clock(&self, node: u64) -> NodeClock {
        NodeClock(self.file(&format!("clock-of-{node}")))
    }
}
