//! Durable registry of each peer's data directory instance id.
//!
//! A node that lost its data may have forgotten a vote or an entry that counted towards a quorum. If it
//! rejoined under its old id, acknowledged writes could be lost and two leaders could be elected in one term.
//! Each node therefore records a peer's instance id before their first exchange, and rejects that node id
//! from any other data directory.
//!
//! The registry also records each replacement before its first step, and the retired ids afterwards. A
//! retired id is never accepted again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bincode::{Decode, Encode};
use tokio::sync::watch;
use uuid::Uuid;

use crate::blocking;
use crate::disk::Disk;
use crate::disk::sealed::{self, Sealed};
use crate::turnover::{Notice, Turnover, Untimely};
use crate::types::NodeId;

const MAGIC: [u8; 8] = *b"FLASHMET";
const NAME: &str = "acquaintances";
/// Maximum number of registered peers. Larger than any cluster, yet small enough to keep the file small.
const KNOWN_MAX: usize = 1_000;
/// Maximum number of records in the replacement history. A replacement adds two: the pair when it starts and
/// the retired id when it completes.
const TURNOVER_MAX: usize = 2_000;

/// This node's instance id, those of its peers, and the replacement history.
#[derive(Clone)]
pub struct Acquaintances(Arc<Inner>);

struct Inner {
    own: u128,
    /// The persisted state. Readers are not blocked by a slow write.
    noted: watch::Sender<Noted>,
    /// Serializes writers.
    writing: Mutex<()>,
    kept: Option<(Arc<dyn Disk>, Sealed)>,
    disowned: watch::Sender<Option<String>>,
}

/// Contents of the registry file.
#[derive(Clone, Debug, Default, Encode, Decode)]
struct Noted {
    /// Data directory instance id of each peer.
    known: BTreeMap<NodeId, u128>,
    turnover: Turnover,
}

/// Reason a peer was not accepted by the registry.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unacquainted {
    #[error(
        "node {node} is registered with a different data directory: it cannot rejoin without that data, \
         which may include acknowledged writes; restore access to its original directory"
    )]
    Stranger { node: NodeId },
    #[error(
        "node {node} was replaced by another node, so its id and data are no longer valid; to add the \
         machine, give it an unused id and an empty directory"
    )]
    Retired { node: NodeId },
    #[error("cannot register node {node}: the limit of {KNOWN_MAX} peers is reached")]
    TooMany { node: NodeId },
    #[error("cannot register node {node}: {source}")]
    NotNoted { node: NodeId, source: sealed::Error },
}

impl Unacquainted {
    /// Returns whether the peer is permanently excluded from the cluster and must exit.
    pub(crate) fn is_final(&self) -> bool {
        matches!(self, Self::Stranger { .. } | Self::Retired { .. })
    }
}

/// Error recording a replacement update.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unnoted {
    /// The replacement conflicts with the recorded history.
    #[error(transparent)]
    Untimely(#[from] Untimely),
    #[error("the limit of {} node replacements is reached; back up the cluster and restore it into a new one", TURNOVER_MAX / 2)]
    TooMany,
    #[error("cannot write the peer registry: {0}")]
    NotWritten(sealed::Error),
}

/// Error reading the peer registry from the data directory.
#[derive(Debug, thiserror::Error)]
#[error("{0}; this file records the data directory of each peer: {remedy}", remedy = crate::remedy::DAMAGED)]
pub struct Unreadable(#[from] sealed::Error);

impl Acquaintances {
    /// Opens the registry in the data directory `dir`, whose own instance id is `instance`.
    ///
    /// # Errors
    /// Fails if the registry file cannot be read.
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, instance: Uuid) -> Result<Acquaintances, Unreadable> {
        let sealed = Sealed { magic: MAGIC, path: dir.join(NAME) };
        let noted = sealed.read::<Noted>(&*disk)?.unwrap_or_default();
        Ok(Acquaintances::new(instance.as_u128(), noted, Some((disk, sealed))))
    }

    /// Creates a non-durable registry that uses the node id as its instance id.
    pub fn in_memory(node: NodeId) -> Acquaintances {
        Acquaintances::new(u128::from(node), Noted::default(), None)
    }

    fn new(own: u128, noted: Noted, kept: Option<(Arc<dyn Disk>, Sealed)>) -> Acquaintances {
        let (noted, disowned) = (watch::Sender::new(noted), watch::Sender::new(None));
        Acquaintances(Arc::new(Inner { own, noted, writing: Mutex::default(), kept, disowned }))
    }

    /// Returns this node's instance id.
    pub(crate) fn own(&self) -> u128 {
        self.0.own
    }

    /// Waits until this node is evicted from the cluster and returns the reason.
    pub async fn disowned(&self) -> String {
        let mut disowned = self.0.disowned.subscribe();
        let words = disowned.wait_for(Option::is_some).await;
        words.expect("the registry owns the sender").clone().unwrap_or_default()
    }

    /// Marks this node as evicted, because it was replaced or is registered with a different data directory.
    pub(crate) fn disown(&self, words: &str) {
        self.0.disowned.send_replace(Some(words.to_owned()));
    }

    /// Verifies the instance id of `node`. A new node is registered durably before this returns, which
    /// rewrites the whole file.
    pub(crate) async fn meet(&self, node: NodeId, instance: u128) -> Result<(), Unacquainted> {
        let recognized = self.0.noted.borrow().recognize(node, instance);
        if let Some(recognized) = recognized {
            return recognized;
        }
        let this = self.clone();
        let noted = blocking::run(move || this.note_new(node, instance)).await;
        noted.expect("the registration task does not panic and is not cancelled")
    }

    /// Rechecks under the write lock, so that concurrent connections agree.
    fn note_new(&self, node: NodeId, instance: u128) -> Result<(), Unacquainted> {
        let _writing = self.writing();
        let mut noted = self.0.noted.borrow().clone();
        if let Some(recognized) = noted.recognize(node, instance) {
            return recognized;
        }
        if noted.known.len() >= KNOWN_MAX {
            return Err(Unacquainted::TooMany { node });
        }
        noted.known.insert(node, instance);
        self.keep(noted).map_err(|source| Unacquainted::NotNoted { node, source })
    }

    /// Durably records a replacement update, rewriting the whole file if anything is new. Incoming
    /// connections from nodes that it retires are closed, and new connections are rejected.
    ///
    /// # Errors
    /// Fails without changing anything if the replacement being started conflicts with the recorded history,
    /// or if the update cannot be stored.
    pub(crate) async fn note(&self, notice: Notice) -> Result<(), Unnoted> {
        let this = self.clone();
        let noted = blocking::run(move || this.note_notice(&notice)).await;
        noted.expect("the recording task does not panic and is not cancelled")
    }

    /// Holds the write lock, so that only one of two conflicting concurrent replacements is recorded.
    fn note_notice(&self, notice: &Notice) -> Result<(), Unnoted> {
        let _writing = self.writing();
        let mut noted = self.0.noted.borrow().clone();
        if let Some((old, new)) = notice.begins {
            noted.turnover.clone().and(&notice.news).going(old, new)?;
        }
        if noted.turnover.covers(&notice.news) {
            return Ok(());
        }
        let turnover = noted.turnover.clone().and(&notice.news);
        let still_to_come = notice.begins.map_or(0, |_| 1);
        if turnover.len() + still_to_come > TURNOVER_MAX {
            return Err(Unnoted::TooMany);
        }
        noted.turnover = turnover;
        self.keep(noted).map_err(Unnoted::NotWritten)
    }

    /// Returns the replacement history.
    pub(crate) fn turnover(&self) -> Turnover {
        self.0.noted.borrow().turnover.clone()
    }

    /// Returns the ids of retired nodes.
    pub fn retired(&self) -> BTreeSet<NodeId> {
        self.0.noted.borrow().turnover.retired().clone()
    }

    /// Waits until `node` is retired.
    pub(crate) async fn until_retired(&self, node: NodeId) {
        let mut noted = self.0.noted.subscribe();
        let told = noted.wait_for(|noted| noted.turnover.retired().contains(&node)).await;
        told.expect("the registry owns the sender");
    }

    /// Writes `data` to disk, then publishes it to readers.
    fn keep(&self, noted: Noted) -> Result<(), sealed::Error> {
        if let Some((disk, sealed)) = &self.0.kept {
            sealed.write(&**disk, &noted)?;
        }
        self.0.noted.send_replace(noted);
        Ok(())
    }

    fn writing(&self) -> MutexGuard<'_, ()> {
        self.0.writing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Noted {
    /// Checks `instance` against the one registered for `node`. Returns `None` if the node is new.
    fn recognize(&self, node: NodeId, instance: u128) -> Option<Result<(), Unacquainted>> {
        if self.turnover.retired().contains(&node) {
            return Some(Err(Unacquainted::Retired { node }));
        }
        let known = *self.known.get(&node)?;
        Some(if known == instance { Ok(()) } else { Err(Unacquainted::Stranger { node }) })
    }
}

impl std::fmt::Debug for Acquaintances {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerRegistry").field("own_instance", &self.0.own).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;

    const DIR: &str = "/data";

    fn open(disk: &SimDisk) -> Acquaintances {
        let disk = disk.process();
        disk.create_dir(Path::new(DIR)).expect("create data directory");
        Acquaintances::open(disk, Path::new(DIR), Uuid::from_u128(7)).expect("readable")
    }

    #[tokio::test]
    async fn a_node_is_known_by_the_directory_it_first_came_from() {
        let disk = SimDisk::new();
        let met = open(&disk);
        met.meet(2, 20).await.expect("new");
        met.meet(2, 20).await.expect("same instance");
        met.meet(3, 20).await.expect("another node");
        assert!(matches!(met.meet(2, 21).await, Err(Unacquainted::Stranger { node: 2 })));
        disk.crash(5);
        let met = open(&disk);
        assert!(matches!(met.meet(2, 21).await, Err(Unacquainted::Stranger { node: 2 })));
        met.meet(2, 20).await.expect("registered before the crash");
    }

    #[tokio::test]
    async fn a_retired_node_is_never_met_again_from_whatever_directory() {
        let disk = SimDisk::new();
        let met = open(&disk);
        met.meet(2, 20).await.expect("new");
        met.note(retires([2, 9].into())).await.expect("recorded");
        met.until_retired(2).await;
        assert!(matches!(met.meet(2, 20).await, Err(Unacquainted::Retired { node: 2 })));
        disk.crash(5);
        let met = open(&disk);
        assert_eq!(met.retired(), [2, 9].into());
        for instance in [20, 21] {
            assert!(matches!(met.meet(2, instance).await, Err(Unacquainted::Retired { node: 2 })));
        }
        met.meet(3, 30).await.expect("other nodes are unaffected");
    }

    #[tokio::test]
    async fn of_two_that_do_not_go_together_only_the_first_is_noted_and_that_durably() {
        let disk = SimDisk::new();
        let met = open(&disk);
        met.note(begins(3, 4)).await.expect("first replacement");
        let second = met.note(begins(3, 5)).await;
        assert!(matches!(second, Err(Unnoted::Untimely(Untimely::Taking { by: 4, .. }))), "{second:?}");
        disk.crash(5);
        let met = open(&disk);
        assert_eq!(met.turnover(), Turnover::of_pair(3, 4));
        met.note(begins(3, 4)).await.expect("repeating it is allowed");
        met.note(begins(4, 5)).await.expect("node 5 replaces both");
        met.meet(3, 30).await.expect("an outgoing node is not retired yet");
    }

    /// Two replacements with the same new node start concurrently on different members. In every
    /// interleaving, the new node records one first, and only that one is recorded anywhere.
    #[tokio::test]
    async fn of_two_that_want_the_same_newcomer_one_is_noted_nowhere() {
        for order in 0_u32..1 << 6 {
            let nodes = [1, 2, 3, 4].map(|node| (node, Acquaintances::in_memory(node)));
            let told = |node: NodeId| &nodes.iter().find(|(id, _)| *id == node).expect("one of four").1;
            let mut courses = [((1, 4), vec![4, 2, 3]), ((2, 4), vec![4, 1, 3])];
            for turn in 0..6 {
                let ((old, new), members) = &mut courses[usize::from(order & 1 << turn != 0)];
                if !members.is_empty() && told(members.remove(0)).note(begins(*old, *new)).await.is_err() {
                    members.clear();
                }
            }
            let all = nodes.iter().fold(Turnover::default(), |all, (_, one)| all.and(&one.turnover()));
            let ways = [(1, 4), (2, 4)].into_iter().filter(|&(old, new)| all.going(old, new).is_ok());
            assert_eq!(ways.count(), 1, "{order:06b}: {all:?}");
            assert_eq!(all.len(), 1, "{order:06b}: {all:?}");
        }
    }

    #[tokio::test]
    async fn what_is_noted_is_bounded() {
        let met = Acquaintances::in_memory(1);
        let too_many = met.note(retires((2..10_000).collect())).await;
        assert!(matches!(too_many, Err(Unnoted::TooMany)), "{too_many:?}");
        assert_eq!(met.turnover(), Turnover::default());
    }

    #[test]
    fn the_most_that_is_noted_fits_its_file() {
        let disk = SimDisk::new();
        let most = |count: usize| (0..count as u64).map(|node| u64::from(u32::MAX) - node);
        let known = most(KNOWN_MAX).map(|node| (node, u128::MAX)).collect();
        let pairs = most(TURNOVER_MAX).map(|node| Turnover::of_pair(node, node));
        let turnover = pairs.fold(Turnover::default(), |all, pair| all.and(&pair));
        open(&disk).keep(Noted { known, turnover }).expect("the registry fits in its file");
    }

    fn retires(nodes: BTreeSet<NodeId>) -> Notice {
        Notice { news: Turnover::of_retired(nodes), begins: None }
    }

    fn begins(old: NodeId, new: NodeId) -> Notice {
        Notice { news: Turnover::of_pair(old, new), begins: Some((old, new)) }
    }

    #[tokio::test]
    async fn who_is_disowned_hears_of_it() {
        let met = Acquaintances::in_memory(1);
        met.disown("node 1 is registered with a different data directory");
        assert!(met.disowned().await.contains("node 1"));
    }
}
