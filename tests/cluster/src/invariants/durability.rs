//! Checks that every acknowledged write to a reservation is visible on every node.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures_util::StreamExt;

use crate::api::Api;
use crate::reservation_attempt::ReservationAttempt;
use crate::wait::wait_until_some;

/// Time allowed for a read, including any leader election that delays it.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// If a test has more reservations than this, each is read from one node instead of from all nodes.
const FULL_CHECK_RESERVATIONS_MAX: usize = 1_000;
const CONCURRENT_READS_MAX: usize = 16;

/// Result of reading a reservation from one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReservationLookup {
    pub http_status: u16,
    pub reservation_status: String,
    pub order_id: String,
}

/// Read results by reservation id and node.
pub type ReservationLookups = HashMap<(String, u64), ReservationLookup>;

/// Reads every granted reservation from every node. If there are more than `FULL_CHECK_RESERVATIONS_MAX`
/// reservations, reads each from only one node.
pub async fn read_granted_reservations(
    api: &Api,
    reservation_attempts: &[ReservationAttempt],
) -> ReservationLookups {
    let granted: Vec<_> = reservation_attempts
        .iter()
        .filter_map(|record| Some((record.reservation()?.to_owned(), record.buyer.clone())))
        .collect();
    let members = api.client.members();
    let nodes_per_read = if granted.len() > FULL_CHECK_RESERVATIONS_MAX { 1 } else { members.len() };
    let reads = granted.into_iter().enumerate().flat_map(|(index, (id, buyer))| {
        let nodes = members.clone().into_iter().cycle().skip(index % members.len()).take(nodes_per_read);
        nodes.map(move |node| (id.clone(), buyer.clone(), node)).collect::<Vec<_>>()
    });
    let lookups = futures_util::stream::iter(reads).map(|(id, buyer, node)| async move {
        let lookup = read_reservation(api, &id, &buyer, node).await;
        ((id, node), lookup)
    });
    lookups.buffer_unordered(CONCURRENT_READS_MAX).collect().await
}

async fn read_reservation(api: &Api, id: &str, buyer: &str, node: u64) -> ReservationLookup {
    wait_until_some("a node responds to a read", READ_TIMEOUT, || async move {
        let response =
            api.fetch_reservation(node, id, buyer).await.ok().filter(|response| response.is_final())?;
        let (reservation_status, order) =
            (response.str_field("status").to_owned(), response.str_field("order_id").to_owned());
        Some(ReservationLookup { http_status: response.status, reservation_status, order_id: order })
    })
    .await
}

/// Reports reservations whose state differs from the state that the cluster acknowledged. Assumes that no
/// reservation expires during the test.
pub fn violations(reservation_attempts: &[ReservationAttempt], lookups: &ReservationLookups) -> Vec<String> {
    let nodes: BTreeSet<u64> = lookups.keys().map(|(_, node)| *node).collect();
    let mut violations = Vec::new();
    for record in reservation_attempts {
        let Some(reservation) = record.reservation() else { continue };
        let lookups_by_node =
            nodes.iter().filter_map(|&node| Some((node, lookups.get(&(reservation.to_owned(), node))?)));
        if lookups_by_node.clone().next().is_none() {
            violations.push(format!("durability (I3): {reservation} was never read"));
        }
        for (node, lookup) in lookups_by_node {
            let status_matches = lookup.http_status == 200
                && record.expected_status().is_none_or(|status| status == lookup.reservation_status);
            let order_matches =
                record.order().is_none_or(|order| *order == lookup.order_id && !order.is_empty());
            if !status_matches || !order_matches {
                violations.push(format!(
                    "durability (I3): acknowledged {record:?}, but node {node} has {lookup:?}"
                ));
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reservation_attempt::{HoldState, granted_outcome, test_record};
    use crate::settings::NODE_IDS;

    fn lookups_on_all_nodes(status: &str, order: &str) -> ReservationLookups {
        let lookup = ReservationLookup {
            http_status: 200,
            reservation_status: status.to_owned(),
            order_id: order.to_owned(),
        };
        NODE_IDS.map(|node| (("r".to_owned(), node), lookup.clone())).into()
    }

    #[test]
    fn detects_lost_acknowledged_write() {
        let paid = || HoldState::Paid { order: "o".to_owned() };
        let violation_count = |hold_state: HoldState, lookups: &ReservationLookups| {
            violations(&[test_record("b", granted_outcome("r"), hold_state)], lookups).len()
        };
        assert_eq!(violation_count(HoldState::Held, &lookups_on_all_nodes("held", "")), 0);
        assert_eq!(violation_count(paid(), &lookups_on_all_nodes("paid", "o")), 0);
        assert_eq!(violation_count(HoldState::Unknown, &lookups_on_all_nodes("paid", "o")), 0);
        assert_eq!(violation_count(HoldState::Held, &lookups_on_all_nodes("cancelled", "")), 3);
        assert_eq!(violation_count(HoldState::Cancelled, &lookups_on_all_nodes("held", "")), 3);
        assert_eq!(violation_count(paid(), &lookups_on_all_nodes("held", "")), 3);
        assert_eq!(violation_count(paid(), &lookups_on_all_nodes("paid", "another")), 3);
        assert_eq!(violation_count(HoldState::Held, &ReservationLookups::new()), 1);
        let mut lookups_with_404 = lookups_on_all_nodes("held", "");
        lookups_with_404.insert(
            ("r".to_owned(), 2),
            ReservationLookup {
                http_status: 404,
                reservation_status: String::new(),
                order_id: String::new(),
            },
        );
        assert_eq!(violation_count(HoldState::Held, &lookups_with_404), 1);
    }
}
