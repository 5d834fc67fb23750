//! Chooses the node that gets a request, so that one that hangs does not cost the request's whole timeout.
//!
//! Only a liveness probe goes to several nodes at once. The request itself goes to one node at a time.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;

/// How long each node's probe runs before the next starts. The order of the URLs thus decides among healthy nodes.
const HEAD_START: Duration = Duration::from_millis(250);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// A node needs no probe for this long after a response, so that a series of requests has only one.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct NodeChooser {
    http: reqwest::Client,
    probe_urls: Vec<String>,
    /// The index of the node that responded last, and when.
    last_response: Mutex<Option<(usize, Instant)>>,
}

impl NodeChooser {
    pub(super) fn new(http: reqwest::Client, base_urls: impl Iterator<Item = String>) -> NodeChooser {
        let probe_urls = base_urls.map(|url| url + "/healthz").collect();
        NodeChooser { http, probe_urls, last_response: Mutex::default() }
    }

    pub(super) fn record_response(&self, index: usize) {
        *self.last_response.lock().unwrap_or_else(PoisonError::into_inner) = Some((index, Instant::now()));
    }

    /// Returns the indexes of all nodes, starting with the one that responded last.
    pub(super) fn all_nodes(&self) -> Vec<usize> {
        let mut nodes = Vec::from_iter(0..self.probe_urls.len());
        nodes.rotate_left(self.last_response().map_or(0, |(index, _)| index));
        nodes
    }

    /// Moves a node that responds to the front of `nodes`. Returns `false` if there is none.
    pub(super) async fn put_live_node_first(&self, nodes: &mut [usize]) -> bool {
        let has_just_responded = self
            .last_response()
            .is_some_and(|(index, at)| nodes.first() == Some(&index) && at.elapsed() < RESPONSE_LIFETIME);
        if self.probe_urls.len() == 1 || has_just_responded {
            return true;
        }

        let Some(position) = self.race_probes(nodes).await else { return false };
        nodes.rotate_left(position);
        true
    }

    /// Returns the position in `nodes` of the first to respond.
    async fn race_probes(&self, nodes: &[usize]) -> Option<usize> {
        let mut probes = FuturesUnordered::new();
        for (position, &index) in nodes.iter().enumerate() {
            // Any status counts, because a proxy may forward only the API's paths.
            let probe = self.http.get(&self.probe_urls[index]).timeout(PROBE_TIMEOUT).send();
            probes.push(async move { probe.await.is_ok().then_some(position) });
            if let Ok(Some(Some(winner))) = timeout(HEAD_START, probes.next()).await {
                return Some(winner);
            }
        }

        while let Some(result) = probes.next().await {
            if result.is_some() {
                return result;
            }
        }
        None
    }

    fn last_response(&self) -> Option<(usize, Instant)> {
        *self.last_response.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
