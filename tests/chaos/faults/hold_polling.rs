//! Creates holds and polls them until they expire.

use std::ops::Range;
use std::time::{Duration, Instant};

use cluster::invariants::hold_expiry::{ExpiryObservation, LATENESS_MAX, violations};
use cluster::{Api, NODE_IDS, ReservationRequest, assert_no_violations, time_limit};
use tokio::task::JoinHandle;

const POLL_INTERVAL: Duration = Duration::from_millis(25);
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(60);

/// A hold of one unit.
#[derive(Clone, Debug)]
pub(crate) struct GrantedHold {
    product: String,
    pub(crate) reservation: String,
    pub(crate) buyer: String,
    hold_duration: Duration,
    pub(crate) requested_at: Instant,
    pub(crate) granted_at: Instant,
    /// The node that answered the reservation request.
    pub(crate) node: u64,
}

/// Concurrently reserves one unit of `product` for each buyer number in `buyer_numbers`, trying `node` first.
/// `hold_duration` must equal the product's configured hold duration.
pub(crate) async fn reserve_for_buyers(
    api: &Api,
    node: u64,
    product: &str,
    hold_duration: Duration,
    buyer_numbers: Range<u64>,
) -> Vec<GrantedHold> {
    let holds = buyer_numbers.map(|number| async move {
        let reservation_request =
            ReservationRequest::new(product, format!("buyer-{number}"), format!("key-{number}"));
        let result = api.send_with_retry(node, &reservation_request.to_api_request()).await;
        let (requested_at, granted_at) = (result.started_at, result.finished_at);
        let response = result.response.filter(|response| response.status == 201).expect("a grant");
        let reservation = response.str_field("id").to_owned();
        let ReservationRequest { product, buyer, .. } = reservation_request;
        GrantedHold {
            product,
            reservation,
            buyer,
            hold_duration,
            requested_at,
            granted_at,
            node: response.node,
        }
    });
    futures_util::future::join_all(holds).await
}

/// The product id and polling task of each hold.
pub(crate) struct ExpiryPollers(Vec<(String, JoinHandle<ExpiryObservation>)>);

pub(crate) fn poll_until_expired(api: &Api, holds: Vec<GrantedHold>) -> ExpiryPollers {
    let spawn = |hold: GrantedHold| (hold.product.clone(), tokio::spawn(observe_expiry(api.clone(), hold)));
    ExpiryPollers(holds.into_iter().map(spawn).collect())
}

/// Asserts that no hold expires early or late. `recovered_at` gives the time at which a product's shard
/// became available again, if it had an outage.
pub(crate) async fn assert_expire_on_time(
    pollers: ExpiryPollers,
    recovered_at: impl Fn(&str) -> Option<Instant>,
) {
    let mut observations = Vec::new();
    for (product, poller) in pollers.0 {
        let observation = poller.await.expect("poll task does not panic");
        observations.push(ExpiryObservation { recovered_at: recovered_at(&product), ..observation });
    }
    assert_no_violations(&violations(&observations, time_limit(LATENESS_MAX)));
}

/// Polls a hold on each node in turn until it expires.
async fn observe_expiry(api: Api, hold: GrantedHold) -> ExpiryObservation {
    let GrantedHold { hold_duration, requested_at, granted_at, .. } = hold;
    let mut last_held_at = requested_at;
    for node in NODE_IDS.into_iter().cycle() {
        let polled_at = Instant::now();
        let response = api.fetch_reservation(node, &hold.reservation, &hold.buyer).await;
        match response.as_ref().map(|response| (response.status, response.str_field("status"))) {
            Ok((200, "held")) => last_held_at = polled_at,
            Ok((200, "expired")) => break,
            Ok((503, _)) | Err(_) => {}
            other => panic!("expected held or expired: {other:?}"),
        }
        assert!(requested_at.elapsed() < hold_duration + EXPIRY_TIMEOUT, "hold did not expire: {hold:?}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    ExpiryObservation {
        hold_duration,
        requested_at,
        granted_at,
        last_held_at,
        first_expired_at: Instant::now(),
        recovered_at: None,
    }
}
