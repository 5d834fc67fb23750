//! Checks that a product's held and sold units match what the cluster acknowledged to its clients. Extra
//! units mean that a delayed duplicate request took effect or that a request was granted twice. Missing units
//! mean that a hold was lost. A request with an unknown outcome may or may not be counted.

use std::collections::BTreeSet;

use crate::api::Api;
use crate::client::ApiRequest;
use crate::reservation_attempt::{HoldState, ReservationAttempt, ReservationOutcome};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnitCounts {
    pub held: u64,
    pub sold: u64,
}

/// Compares a product's final `units` with the clients' `records`, and describes any mismatch. `records` must
/// cover every reservation request for the product.
pub fn find_violation(records: &[ReservationAttempt], product: &str, units: UnitCounts) -> Option<String> {
    let (mut min, mut max) = (UnitCounts::default(), UnitCounts::default());
    for record in records.iter().filter(|record| record.product == product) {
        let (certain, possible) = unit_bounds(record);
        min = UnitCounts { held: min.held + certain.held, sold: min.sold + certain.sold };
        max = UnitCounts { held: max.held + possible.held, sold: max.sold + possible.sold };
    }
    let is_in_range =
        (min.held..=max.held).contains(&units.held) && (min.sold..=max.sold).contains(&units.sold);
    (!is_in_range).then(|| {
        format!("unit counts (I3, I7): {product}: acknowledged between {min:?} and {max:?}, found {units:?}")
    })
}

/// Describes each reservation of `product` on `node` that is missing from `records`. The description includes
/// the record of the same buyer, if any. Reads only the first 100 reservations.
pub async fn unacknowledged_reservations(
    api: &Api,
    node: u64,
    product: &str,
    records: &[ReservationAttempt],
) -> Vec<String> {
    let path = format!("/v1/products/{product}/reservations?limit=100");
    let response = api.client.send(node, &ApiRequest::get(path).with_admin_token()).await;
    let Ok(page) = response else { return Vec::new() };
    let acknowledged_ids: BTreeSet<&str> =
        records.iter().filter_map(ReservationAttempt::reservation).collect();
    let listed_reservations = page.body["data"].as_array().cloned().unwrap_or_default();
    let unacknowledged = listed_reservations
        .iter()
        .filter(|reservation| reservation["id"].as_str().is_some_and(|id| !acknowledged_ids.contains(id)));
    unacknowledged
        .map(|reservation| {
            let record = records.iter().find(|record| reservation["buyer_id"] == *record.buyer);
            format!("unacknowledged reservation {reservation}; its buyer's record: {record:?}")
        })
        .collect()
}

/// Returns the minimum and maximum units that a record can account for.
fn unit_bounds(record: &ReservationAttempt) -> (UnitCounts, UnitCounts) {
    let units = |held: u64, sold: u64| UnitCounts { held: held * record.units, sold: sold * record.units };
    match (record.reservation().is_some(), &record.hold_state) {
        (true, HoldState::Held | HoldState::Paying) => (units(1, 0), units(1, 0)),
        (true, HoldState::Cancelled | HoldState::Expired | HoldState::Reversed { .. }) => {
            (units(0, 0), units(0, 0))
        }
        (true, HoldState::Paid { .. }) => (units(0, 1), units(0, 1)),
        (true, HoldState::Unknown) => (units(0, 0), units(1, 1)),
        (false, _) if record.outcome == ReservationOutcome::Unknown => (units(0, 0), units(1, 0)),
        (false, _) => (units(0, 0), units(0, 0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reservation_attempt::{granted_outcome, test_record};

    #[test]
    fn detects_extra_and_lost_units() {
        let refused = ReservationOutcome::Refused("sold_out".to_owned());
        let records = [
            test_record("a", granted_outcome("r1"), HoldState::Held),
            test_record("b", granted_outcome("r2"), HoldState::Paid { order: "o".to_owned() }),
            test_record("c", refused, HoldState::Held),
        ];
        let is_valid = |records: &[ReservationAttempt], held, sold| {
            find_violation(records, "shoe", UnitCounts { held, sold }).is_none()
        };
        assert!(is_valid(&records, 1, 1));
        assert!(!is_valid(&records, 2, 1), "delayed duplicate");
        assert!(!is_valid(&records, 0, 1), "lost hold");
        assert!(!is_valid(&records, 1, 0), "lost sale");
        let three_unit_records = [ReservationAttempt { units: 3, ..records[1].clone() }];
        assert!(is_valid(&three_unit_records, 0, 3) && !is_valid(&three_unit_records, 0, 1));
        assert!(is_valid(&[test_record("d", ReservationOutcome::Unknown, HoldState::Held)], 1, 0));
    }
}
