//! Passes on who has started a payment, so that every node's limit on declines counts it. Nothing is stored or retried: a
//! node that misses an announcement only allows one decline more.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::{BuyerId, ReservationId};
use futures_util::future::join_all;
use raft::peer::{PeerPool, PeerRefusal};
use tokio::sync::{Mutex, mpsc};
use tokio::time::Instant;

use crate::base::peer_call::{ANY_SHARD, Call, call};

const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// Further announcements are dropped. A node without the limit never reads any.
const UNREAD_MAX: usize = 10_000;

call!(pub(crate) PaymentAnnouncementCall = 57: PaymentAnnouncement => ());

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaymentAnnouncement {
    pub buyer: BuyerId,
    pub client_ip: Option<IpAddr>,
    /// The reservation and the number of its payment attempt, if they are known.
    pub attempt: Option<(ReservationId, u8)>,
}

impl PaymentAnnouncement {
    /// Sends the announcement to every connected node.
    pub async fn send(&self, peers: &PeerPool) {
        let deadline = Instant::now() + PEER_TIMEOUT;
        let send = |peer| PaymentAnnouncementCall::send(peers, peer, ANY_SHARD, self, deadline);
        join_all(peers.connected_nodes().into_iter().map(send)).await;
    }
}

/// The announcements that this node has received. Clones share them.
#[derive(Clone)]
pub struct PaymentAnnouncements {
    sender: mpsc::Sender<PaymentAnnouncement>,
    receiver: Arc<Mutex<mpsc::Receiver<PaymentAnnouncement>>>,
}

impl PaymentAnnouncements {
    pub(crate) fn new() -> PaymentAnnouncements {
        let (sender, receiver) = mpsc::channel(UNREAD_MAX);
        PaymentAnnouncements { sender, receiver: Arc::new(Mutex::new(receiver)) }
    }

    /// Handles [`PaymentAnnouncementCall`].
    pub(crate) fn handle_call(&self, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let announcement = PaymentAnnouncementCall::request(body)?;
        self.sender.try_send(announcement).map_err(PeerRefusal::failed)?;
        PaymentAnnouncementCall::respond(&())
    }

    pub async fn next(&self) -> PaymentAnnouncement {
        self.receiver.lock().await.recv().await.expect("`self` has a sender")
    }
}
