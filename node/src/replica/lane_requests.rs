//! A lane's requests for units, on their way to the product's coordinator.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::lanes::{LaneDemand, StockBound};
use engine::{ProductId, SubmitError};
use raft::peer::PeerRefusal;
use tokio::sync::{RwLock, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout_at};

use crate::base::peer_call::{Call, call};

/// Maximum requests that wait for `LaneDispatcher` to pass them to a coordinator. A lane sends one request
/// at a time, so this limit is enough for as many lanes.
const QUEUED_REQUESTS_MAX: usize = 16_384;
/// Time after which a request is sent again, with the lane's current demand.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after a request that reached no coordinator.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

// Requests more units for a lane from the product's coordinator.
call!(pub(crate) RequestLaneStockCall = 38: UnitsRequest => Option<StockBound>);

/// A lane's request for units, sent to the product's coordinator. If the whole product has too few units, the
/// coordinator replies with an upper bound on the stock. Otherwise it replies `None` once the lane has
/// enough.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct UnitsRequest {
    pub(crate) product: ProductId,
    pub(crate) demand: LaneDemand,
    /// Whether the units must stay in the lane for a short time, because an operator is about to remove them
    /// from the stock.
    pub(crate) should_keep_units: bool,
}

/// A request on its way to the coordinator. Dropping it tells the sender that it failed.
pub(crate) struct PendingUnitsRequest {
    pub(crate) request: UnitsRequest,
    /// Set if another node sent the request. It is then not forwarded again.
    pub(crate) is_forwarded: bool,
    pub(crate) reply_to: oneshot::Sender<Option<StockBound>>,
}

/// Handle for sending requests to coordinators, on this node or another.
#[derive(Clone)]
pub struct LanesHandle {
    request_sender: mpsc::Sender<PendingUnitsRequest>,
    /// Lets a backup pause the commands that coordinate lanes, so that its snapshots of different shards are
    /// likely to agree. Each such command holds the read lock, and a backup holds the write lock.
    pub(crate) backup_pause_lock: Arc<RwLock<()>>,
    pub stats: Arc<LaneStats>,
}

/// Counts the work of this node's coordinators. In a check, a coordinator tries to prove that its product has
/// too few units for the waiting requests.
#[derive(Debug, Default)]
pub struct LaneStats {
    pub completed_transfers: AtomicU64,
    pub failed_transfers: AtomicU64,
    /// The units of the completed transfers.
    pub transferred_units: AtomicU64,
    /// Checks that proved that the product has too few units for at least one waiting request.
    pub sold_out_checks: AtomicU64,
    /// Checks that found that the product may have enough units for each waiting request.
    pub in_stock_checks: AtomicU64,
    /// Checks that proved nothing, because a lane gained units during the check or could not be read.
    pub inconclusive_checks: AtomicU64,
}

impl LanesHandle {
    /// Creates a handle, and the queue that the caller must pass to `LaneDispatcher::run`.
    pub(crate) fn new() -> (LanesHandle, mpsc::Receiver<PendingUnitsRequest>) {
        let (request_sender, queue) = mpsc::channel(QUEUED_REQUESTS_MAX);
        (LanesHandle { request_sender, backup_pause_lock: Arc::default(), stats: Arc::default() }, queue)
    }

    /// Requests units for a lane. Returns an upper bound on the stock if the whole product had too few units
    /// at some instant during the call. Returns `None` if units have arrived or the request failed.
    pub(crate) async fn request_units(&self, product: ProductId, demand: LaneDemand) -> Option<StockBound> {
        let answer = self.send(UnitsRequest { product, demand, should_keep_units: false }, false).await;
        if answer.is_err() {
            sleep(RETRY_INTERVAL).await;
        }
        answer.ok()?
    }

    /// Handles [`RequestLaneStockCall`].
    pub(crate) async fn handle_call(&self, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let answer = self.send(RequestLaneStockCall::request(body)?, true).await;
        RequestLaneStockCall::respond(&answer.map_err(PeerRefusal::failed)?)
    }

    async fn send(
        &self,
        request: UnitsRequest,
        is_forwarded: bool,
    ) -> Result<Option<StockBound>, SubmitError> {
        let (reply_to, reply_receiver) = oneshot::channel();
        let pending = PendingUnitsRequest { request, is_forwarded, reply_to };
        self.request_sender.try_send(pending).map_err(|_| SubmitError::Overloaded)?;
        let answer = timeout_at(Instant::now() + REQUEST_TIMEOUT, reply_receiver).await;
        answer.ok().and_then(Result::ok).ok_or(SubmitError::Unavailable)
    }

    /// Moves units to lane 0 until it has `units` available, and keeps them there for a second or until the
    /// next stock adjustment. If the whole product has fewer than `units`, succeeds without moving any.
    ///
    /// # Errors
    /// Fails if `deadline` passes before the units are gathered or the product is proved to have too few. A
    /// failure leaves the product's total stock unchanged.
    pub async fn gather_units(
        &self,
        product: &ProductId,
        units: u64,
        deadline: Instant,
    ) -> Result<(), SubmitError> {
        let demand = LaneDemand { lane: 0, first_request_units: units, other_request_units: 0 };
        let request = UnitsRequest { product: product.clone(), demand, should_keep_units: true };
        let gather = async {
            while self.send(request.clone(), false).await.is_err() {
                sleep(RETRY_INTERVAL).await;
            }
        };
        timeout_at(deadline, gather).await.map_err(|_| SubmitError::Unavailable)
    }
}
