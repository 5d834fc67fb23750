//! Keeps the replicas of a shard from running out of memory. Every replica stores each reservation and each queue,
//! waitlist and draw entry, so checking only the leader's memory is not enough.
//!
//! While a quorum has room and keeps up, the leader *spares* a follower that is short of memory: it sends it no
//! entries. Otherwise it refuses what needs more memory, and sends that follower the rest, such as payments. The leader
//! decides, because only it knows whether the others keep up.
//!
//! Measurements come too late to stop a burst. Each member therefore reports how much room it has, and a
//! leader counts every command against that room when it admits the command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use engine::ShardId;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use raft::peer::{PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::base::peer_call::{Call, call};
use crate::replica::Replica;
use crate::replica::inspect::follower_lags;
use crate::replica::replicas::Replicas;
use crate::replica::shard::inbox::InternalWork;
use crate::replica::shard::leader::memory_allowance::MemoryAllowance;
use crate::replica::shard::message::ShardMessage;

/// Interval between polls of the peers, unless the room is being used up quickly.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks of how much has been admitted.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Number of checks after which an admitted command is assumed to show in the members' measurements.
const UNMEASURED_CHECKS: usize = 3;
/// How long an entry may wait for the members that have room, before the spared ones get it too.
const QUORUM_WAIT_MAX: Duration = Duration::from_secs(1);
/// A follower that lacks more entries than this is catching up, which fills its memory without any admission.
const CATCH_UP_LAG_MIN: u64 = 64;
const SLOWDOWN_NOTICE_INTERVAL: Duration = Duration::from_secs(60);

// Checks whether the node is short of memory, and how much room it has.
call!(pub(crate) MemoryShortageCall = 12: RoomRequest => (bool, u64));

/// Release 0.7.0 gives a shorter response to an empty body.
#[derive(bincode::Encode, bincode::Decode)]
pub(crate) struct RoomRequest;

/// How many more bytes this node can store, as last measured. It is 0 during a shortage.
#[derive(Clone)]
pub struct MemoryRoom(Arc<Measurements>);

struct Measurements {
    room_bytes: AtomicU64,
    used_bytes: AtomicU64,
    /// `u64::MAX` if there is no limit.
    limit_bytes: AtomicU64,
}

impl MemoryRoom {
    pub(crate) fn unlimited() -> MemoryRoom {
        MemoryRoom(Arc::new(Measurements {
            room_bytes: u64::MAX.into(),
            used_bytes: 0.into(),
            limit_bytes: u64::MAX.into(),
        }))
    }

    /// Divides the room among the nodes that lead this node's shards.
    fn bytes_per_leader(&self, replicas: &Replicas) -> u64 {
        let slots = replicas.slots().iter().filter(|slot| replicas.get(slot.shard).is_some());
        let leaders: BTreeSet<NodeId> = slots.filter_map(|slot| *slot.leader.borrow()).collect();
        self.get().div_ceil(leaders.len().max(1) as u64)
    }

    /// Handles [`MemoryShortageCall`].
    pub(crate) fn handle_call(&self, replicas: &Replicas) -> Result<Bytes, PeerRefusal> {
        let bytes = self.bytes_per_leader(replicas);
        MemoryShortageCall::respond(&(bytes == 0, bytes))
    }

    /// Records how many more bytes this node can store, or 0 if it is short of memory.
    pub fn set(&self, bytes: u64) {
        self.0.room_bytes.store(bytes, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.room_bytes.load(Ordering::Relaxed)
    }

    /// Records the figures from which the cluster estimates whether this node can take more replicas.
    pub fn set_usage(&self, used_bytes: u64, limit_bytes: Option<u64>) {
        self.0.used_bytes.store(used_bytes, Ordering::Relaxed);
        self.0.limit_bytes.store(limit_bytes.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns the arguments of the latest call of [`MemoryRoom::set_usage`].
    pub(crate) fn usage(&self) -> (u64, Option<u64>) {
        let limit_bytes = self.0.limit_bytes.load(Ordering::Relaxed);
        (self.0.used_bytes.load(Ordering::Relaxed), (limit_bytes < u64::MAX).then_some(limit_bytes))
    }

    pub(crate) fn is_short(&self) -> bool {
        self.get() == 0
    }
}

/// What a member last reported.
#[derive(Clone, Copy)]
struct ReportedRoom {
    bytes: u64,
    /// The part of the admitted bytes that the member's measurement includes.
    measured_total: u64,
}

impl ReportedRoom {
    fn admitted_bytes_max(&self) -> u64 {
        self.measured_total.saturating_add(self.bytes)
    }
}

/// The entry that a leader waits for the members with room to store, and since when.
struct AwaitedEntry {
    index: Option<u64>,
    since: Instant,
}

impl AwaitedEntry {
    /// Returns whether `nodes` are a quorum that stores the shard's entries in time. A follower assumes so, and thus
    /// spares the right members from the moment that it becomes the leader.
    fn is_quorum_working(&mut self, replica: &Replica, nodes: &BTreeSet<NodeId>) -> bool {
        let members = replica.membership.get();
        let metrics = replica.raft.metrics();
        let metrics = metrics.borrow_watched();

        let has_entry = |node: &NodeId| {
            let progress = metrics.replication.as_ref();
            progress.is_none_or(|all| all.get(node).copied().flatten().map(|id| id.index) >= self.index)
        };
        if members.is_quorum(&nodes.iter().copied().filter(has_entry).collect()) {
            *self = AwaitedEntry { index: metrics.last_log_index, since: Instant::now() };
        }
        members.is_quorum(nodes) && self.since.elapsed() < QUORUM_WAIT_MAX
    }
}

/// Gives each local replica an allowance that fits the members that get its entries, until `stop` is cancelled. A
/// peer that does not respond limits nothing, unless it was short, and does not delay the others' reports.
pub(crate) async fn run(
    own_id: NodeId,
    own_room: MemoryRoom,
    replicas: Replicas,
    peers: PeerPool,
    stop: CancellationToken,
) {
    let admitted_bytes = Arc::new(AtomicU64::new(0));
    // The values of `admitted_bytes` at the latest checks, oldest first.
    let mut totals = [0; UNMEASURED_CHECKS + 1];
    let mut rooms = BTreeMap::<NodeId, ReportedRoom>::new();
    let mut awaited_entries = BTreeMap::<ShardId, AwaitedEntry>::new();
    let mut notices = Notices::default();
    let mut polls = FuturesUnordered::new();
    let mut polled_peers = BTreeSet::new();
    let mut next_check_at = Instant::now() + CHECK_INTERVAL;
    let mut next_poll_at = Instant::now();

    while stop.run_until_cancelled(sleep_until(next_check_at)).await.is_some() {
        next_check_at = Instant::now() + CHECK_INTERVAL;
        totals.rotate_left(1);
        totals[UNMEASURED_CHECKS] = admitted_bytes.load(Ordering::Relaxed);
        let [measured_total, .., total] = totals;
        // Renew the allowances long before they are used up.
        let is_renewal_due = |room: &ReportedRoom| total > room.measured_total + room.bytes / 8;
        let is_due = Instant::now() >= next_poll_at
            || !polls.is_empty()
            || rooms.values().any(|room| room.bytes == 0 || is_renewal_due(room))
            || is_follower_catching_up(&replicas, &peers);
        if !is_due {
            continue;
        }

        let members_and_replicas = Vec::from_iter(
            replicas.open_replicas().into_iter().map(|replica| (replica.membership.get(), replica)),
        );
        let is_member =
            |node: &NodeId| members_and_replicas.iter().any(|(members, _)| members.contains(*node));
        let connected = BTreeSet::from_iter(peers.connected_nodes().into_iter().filter(is_member));

        next_poll_at = Instant::now() + POLL_INTERVAL;
        for &node in connected.iter().filter(|&&node| polled_peers.insert(node)) {
            polls.push(poll_peer_room(&peers, node).map(move |bytes| (node, bytes, measured_total)));
        }
        while let Ok(Some((node, bytes, measured_total))) = timeout_at(next_check_at, polls.next()).await {
            polled_peers.remove(&node);
            if let Some(bytes) = bytes {
                rooms.insert(node, ReportedRoom { bytes, measured_total });
            } else if rooms.get(&node).is_some_and(|room| room.bytes > 0) {
                rooms.remove(&node);
            }
        }

        // A node stays short until it reports room. One lost poll or connection would otherwise send it all that it lacks.
        rooms.retain(|node, room| connected.contains(node) || (room.bytes == 0 && is_member(node)));
        if is_member(&own_id) {
            rooms
                .insert(own_id, ReportedRoom { bytes: own_room.bytes_per_leader(&replicas), measured_total });
        }

        let is_short = |node: &NodeId| rooms.get(node).is_some_and(|room| room.bytes == 0);
        let with_room = connected.iter().copied().chain([own_id]).filter(|node| !is_short(node)).collect();
        let mut spared = BTreeSet::new();
        let mut limiting = BTreeSet::new();
        for (members, replica) in &members_and_replicas {
            let new_entry = AwaitedEntry { index: None, since: Instant::now() };
            let awaited = awaited_entries.entry(replica.shard).or_insert(new_entry);
            if !members.nodes().any(|node| is_short(&node)) {
                // Checks are rare without a shortage, and their gap must not look like a stall when one starts.
                awaited.since = Instant::now();
            }
            let can_spare = awaited.is_quorum_working(replica, &with_room);
            let (spared_nodes, mut receivers): (Vec<_>, Vec<_>) =
                members.nodes().partition(|node| can_spare && *node != own_id && is_short(node));
            receivers.retain(|node| *node == own_id || connected.contains(node));

            let limits =
                receivers.iter().filter_map(|node| rooms.get(node)).map(ReportedRoom::admitted_bytes_max);
            let allowance = MemoryAllowance {
                admitted_bytes: Arc::clone(&admitted_bytes),
                admitted_bytes_max: limits.min().unwrap_or(u64::MAX),
            };
            let message = InternalWork::Message(ShardMessage::MemoryAllowance(allowance));
            replica.while_open(async { replica.inbox.push_work(message) }).await;

            spared.extend(spared_nodes.into_iter().map(|node| (node, replica.shard.0)));
            if replica.raft.is_leader() {
                limiting.extend(receivers);
            }
        }

        notices.update_spared(spared.iter().map(|&(node, _)| node).collect());
        notices.update_limits(rooms.iter().filter(|(node, _)| limiting.contains(node)).collect(), total);
        peers.set_spared(spared);
    }
}

fn is_follower_catching_up(replicas: &Replicas, peers: &PeerPool) -> bool {
    let mut lags = replicas.open_replicas().into_iter().flat_map(|replica| follower_lags(&replica.raft));
    lags.any(|(node, lag)| lag > CATCH_UP_LAG_MIN && peers.connected_nodes().contains(&node))
}

/// Logs when memory limits the holds that this node admits, or the nodes that get them.
#[derive(Default)]
struct Notices {
    spared_nodes: BTreeSet<NodeId>,
    was_short: bool,
    slowed_at: Option<Instant>,
}

impl Notices {
    fn update_spared(&mut self, nodes: BTreeSet<NodeId>) {
        for &short_node in nodes.difference(&self.spared_nodes) {
            warn!(short_node, "going on without a node that is short of memory; give it more");
        }
        self.spared_nodes = nodes;
    }

    fn update_limits(&mut self, rooms: Vec<(&NodeId, &ReportedRoom)>, admitted_total: u64) {
        let short_node = rooms.iter().find_map(|&(&node, room)| (room.bytes == 0).then_some(node));
        match (std::mem::replace(&mut self.was_short, short_node.is_some()), short_node) {
            (false, Some(short_node)) => {
                warn!(short_node, "refusing new holds, because a node is short of memory")
            }
            (true, None) => info!("accepting new holds again"),
            _ => {}
        }

        if short_node.is_none()
            && let Some(&(&full_node, _)) =
                rooms.iter().find(|(_, room)| room.admitted_bytes_max() <= admitted_total)
            && self.slowed_at.is_none_or(|at| at.elapsed() > SLOWDOWN_NOTICE_INTERVAL)
        {
            self.slowed_at = Some(Instant::now());
            warn!(
                full_node,
                "admitting new holds more slowly, because a node has little free memory; give it more"
            );
        }
    }
}

/// Returns the room that `node` has for this node's commands, or `None` if it does not respond.
async fn poll_peer_room(peers: &PeerPool, node: NodeId) -> Option<u64> {
    let deadline = Instant::now() + POLL_INTERVAL;
    let (_, bytes) = MemoryShortageCall::send(peers, node, ShardId(0), &RoomRequest, deadline).await.ok()?;
    Some(bytes)
}
