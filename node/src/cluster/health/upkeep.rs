//! What the nodes tell each other about their settings, backups, certificates and outside services. No shard depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::{UnixMillis, codec};
use futures_util::future::join_all;
use raft::peer::Dispute;
use raft::types::NodeId;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use super::{Health, POLL_TIMEOUT};
use crate::base::peer_call::{ANY_SHARD, Call, call};

// The request is the digest of the caller's settings. The response has the node's own only if they differ.
call!(pub(crate) UpkeepCall = 60: Digest => Option<(Upkeep, Option<SettingDigests>)>);

call!(pub(crate) ServiceErrorsCall = 71: () => ServiceErrors);

/// An error can quote a service.
const ERROR_CHARS_MAX: usize = 1_000;

/// An outside service that buyers depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Service {
    IdentityProvider,
    Mail,
}

/// The services that fail for a node, and why.
pub type ServiceErrors = BTreeMap<Service, String>;

type Digest = [u8; 32];

#[derive(Clone, Debug, Default, Encode, Decode)]
pub struct Upkeep {
    pub uptime: Duration,
    /// The time and the id of the newest complete backup that the node knows.
    pub last_backup: Option<(UnixMillis, String)>,
    /// `None` unless the node leads shard 0, and its last backup failed.
    pub backup_error: Option<String>,
    pub certificate_expires_at: Option<UnixMillis>,
    pub ca_expires_at: Option<UnixMillis>,
}

/// The settings that must be equal on all nodes.
///
/// A weak secret could be guessed from its digest, so the digests go only to peers, which have the same secrets.
#[derive(Clone, Default, Encode, Decode)]
pub struct SettingDigests {
    /// The named sections, such as `webhook.shop`.
    sections: BTreeSet<String>,
    values: BTreeMap<String, Digest>,
}

impl SettingDigests {
    pub fn add_section(&mut self, name: String) {
        self.sections.insert(name);
    }

    pub fn add_value(&mut self, key: String, value: &[u8]) {
        self.values.insert(key, Sha256::digest(value).into());
    }

    fn digest(&self) -> Digest {
        Sha256::digest(codec::encode(self)).into()
    }
}

impl fmt::Debug for SettingDigests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SettingDigests").finish_non_exhaustive()
    }
}

/// What this node reports.
pub(super) struct UpkeepSource {
    settings: SettingDigests,
    digest: Digest,
    read: Box<dyn Fn() -> Upkeep + Send + Sync>,
}

#[derive(Debug, Default)]
pub struct ClusterUpkeep {
    /// Lacks the nodes that did not answer.
    pub reports: BTreeMap<NodeId, Upkeep>,
    /// For each setting that differs, the nodes grouped by its value, the smallest group first.
    pub differing_settings: BTreeMap<String, Vec<Vec<NodeId>>>,
}

impl Health {
    /// Until this is called, the node reports nothing.
    pub fn report_upkeep(&self, settings: SettingDigests, read: impl Fn() -> Upkeep + Send + Sync + 'static) {
        let source = UpkeepSource { digest: settings.digest(), settings, read: Box::new(read) };
        self.state().upkeep = Some(Arc::new(source));
    }

    /// Records the result of this node's last call to `service`.
    pub fn set_service_error(&self, service: Service, error: Option<&str>) {
        let errors = &mut self.state().service_errors;
        match error {
            Some(error) => errors.insert(service, error.chars().take(ERROR_CHARS_MAX).collect()),
            None => errors.remove(&service),
        };
    }

    /// Handles [`ServiceErrorsCall`].
    pub fn service_errors(&self) -> ServiceErrors {
        self.state().service_errors.clone()
    }

    /// Asks every connected member.
    pub async fn fetch_service_errors(&self) -> BTreeMap<NodeId, ServiceErrors> {
        let mut errors = self.ask_members::<ServiceErrorsCall>(&()).await;
        errors.insert(self.cluster_view.config.node, self.service_errors());
        errors
    }

    async fn ask_members<C: Call>(&self, request: &C::Request) -> BTreeMap<NodeId, C::Response> {
        let peers = &self.cluster_view.peers;
        let members = self.cluster_view.nodes();
        let deadline = Instant::now() + POLL_TIMEOUT;

        let fetches = peers.connected_nodes().into_iter().filter(|node| members.contains(node)).map(|node| {
            let response = C::send(peers, node, ANY_SHARD, request, deadline);
            async move { Some((node, response.await.ok()?)) }
        });
        join_all(fetches).await.into_iter().flatten().collect()
    }

    /// Handles [`UpkeepCall`].
    pub fn answer_upkeep(&self, caller_digest: Digest) -> Option<(Upkeep, Option<SettingDigests>)> {
        let source = self.state().upkeep.clone()?;
        Some(((source.read)(), (source.digest != caller_digest).then(|| source.settings.clone())))
    }

    /// Asks every connected member, and compares their settings.
    pub async fn fetch_upkeep(&self) -> ClusterUpkeep {
        let Some(own) = self.state().upkeep.clone() else { return ClusterUpkeep::default() };
        let responses = self.ask_members::<UpkeepCall>(&own.digest).await.into_iter();
        let mut responses =
            BTreeMap::from_iter(responses.filter_map(|(node, response)| Some((node, response?))));
        responses.insert(self.cluster_view.config.node, ((own.read)(), None));

        let settings =
            responses.iter().map(|(&node, (_, other))| (node, other.as_ref().unwrap_or(&own.settings)));
        let differing_settings = compare(&BTreeMap::from_iter(settings));
        let reports = responses.into_iter().map(|(node, (upkeep, _))| (node, upkeep)).collect();
        ClusterUpkeep { reports, differing_settings }
    }

    /// Returns the nodes that answered this node's last attempt to connect with an application to rejoin.
    pub fn applicants(&self) -> BTreeSet<NodeId> {
        let disputes = self.cluster_view.peer_registry.disputes().into_iter();
        disputes.filter(|(_, dispute)| *dispute == Dispute::PeerApplies).map(|(node, _)| node).collect()
    }
}

/// A key counts only among the nodes that have it. The others lack its section, or their release lacks the key.
fn compare(settings: &BTreeMap<NodeId, &SettingDigests>) -> BTreeMap<String, Vec<Vec<NodeId>>> {
    let sections = BTreeSet::from_iter(settings.values().flat_map(|digests| &digests.sections));

    let mut nodes_by_value: BTreeMap<&String, BTreeMap<&[u8], Vec<NodeId>>> = BTreeMap::new();
    for (&node, digests) in settings {
        let values = digests.values.iter().map(|(key, digest)| (key, digest.as_slice()));
        let presences = sections.iter().map(|&name| {
            let presence: &[u8] = if digests.sections.contains(name) { b"present" } else { b"absent" };
            (name, presence)
        });
        for (name, value) in values.chain(presences) {
            nodes_by_value.entry(name).or_default().entry(value).or_default().push(node);
        }
    }

    let differing =
        nodes_by_value.into_iter().filter(|(_, groups)| groups.len() > 1).map(|(name, groups)| {
            // The order of the digests would tell a client something about them.
            let mut groups = Vec::from_iter(groups.into_values());
            groups.sort_by_key(|nodes| (nodes.len(), nodes[0]));
            (name.clone(), groups)
        });
    differing.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_of_a_newer_release_is_compared_only_among_the_nodes_that_know_it() {
        let with_new_key = |value: &[u8]| {
            let mut digests = SettingDigests::default();
            digests.add_value("cluster.new".to_owned(), value);
            digests
        };
        let [older, one, other] = [SettingDigests::default(), with_new_key(b"1"), with_new_key(b"2")];

        assert!(compare(&[(1, &older), (2, &one), (3, &one)].into()).is_empty());
        assert_eq!(compare(&[(1, &older), (2, &one), (3, &other)].into())["cluster.new"], [[2], [3]]);
    }
}
