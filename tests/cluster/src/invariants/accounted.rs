//! I3 and I7 by count: once every attempt has a definite response, the held and sold units equal the
//! acknowledged ones. More would mean a delayed duplicate or a double grant, and fewer a lost hold.

use std::collections::{BTreeMap, BTreeSet};

use reqwest::Method;

use crate::api::Api;
use crate::deal::{Deal, Fate};
use crate::door::Errand;
use crate::settings::ADMIN;

/// Units held and sold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Units {
    pub held: u64,
    pub sold: u64,
}

/// Compares each product's final `stock` with `records`, which must cover all of its attempts, of one unit
/// each.
pub fn violations(deals: &[Deal], books: &BTreeMap<String, Units>) -> Vec<String> {
    let mut wrong = Vec::new();
    for (product, units) in books {
        let (mut least, mut most) = (Units::default(), Units::default());
        for deal in deals.iter().filter(|deal| deal.product == *product) {
            let (certain, possible) = counts(deal);
            least = Units { held: least.held + certain.held, sold: least.sold + certain.sold };
            most = Units { held: most.held + possible.held, sold: most.sold + possible.sold };
        }
        let within =
            (least.held..=most.held).contains(&units.held) && (least.sold..=most.sold).contains(&units.sold);
        if !within {
            wrong.push(format!(
                "I3/I7: {product}: acknowledged between {least:?} and {most:?}, but the cluster has \
                 {units:?}"
            ));
        }
    }
    wrong
}

/// Describes the reservations of `product` on `node` that match no record, each with its buyer's record.
/// Reads only the first 100 reservations.
pub async fn strangers(api: &Api, node: u64, product: &str, deals: &[Deal]) -> Vec<String> {
    let path = format!("/v1/products/{product}/reservations?limit=100");
    let listed = api.door.send(node, &Errand::new(Method::GET, path).token(ADMIN)).await;
    let Ok(page) = listed else { return Vec::new() };
    let known: BTreeSet<&str> = deals.iter().filter_map(Deal::reservation).collect();
    let listed = page.body["data"].as_array().cloned().unwrap_or_default();
    let unknown = listed.iter().filter(|listed| listed["id"].as_str().is_some_and(|id| !known.contains(id)));
    unknown
        .map(|listed| {
            let deal = deals.iter().find(|deal| listed["buyer_id"] == *deal.buyer);
            format!("unacknowledged reservation {listed}; its buyer's record: {deal:?}")
        })
        .collect()
}

/// Returns the minimum and maximum units that a record can account for.
fn counts(deal: &Deal) -> (Units, Units) {
    let units = |held, sold| Units { held, sold };
    match (deal.reservation().is_some(), &deal.fate) {
        (true, Fate::Kept | Fate::Paying) => (units(1, 0), units(1, 0)),
        (true, Fate::Cancelled | Fate::Expired | Fate::Undone { .. }) => (units(0, 0), units(0, 0)),
        (true, Fate::Paid { .. }) => (units(0, 1), units(0, 1)),
        (true, Fate::Unknown) => (units(0, 0), units(1, 1)),
        (false, _) if deal.outcome == crate::deal::Outcome::Unknown => (units(0, 0), units(1, 0)),
        (false, _) => (units(0, 0), units(0, 0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deal::{Outcome, granted, told};

    #[test]
    fn a_unit_that_nobody_knows_of_and_one_that_is_gone_are_found() {
        let refused = Outcome::Refused("sold_out".to_owned());
        let deals = [
            told("a", granted("r1"), Fate::Kept),
            told("b", granted("r2"), Fate::Paid { order: "o".to_owned() }),
            told("c", refused, Fate::Kept),
        ];
        let books = |held, sold| BTreeMap::from([("shoe".to_owned(), Units { held, sold })]);
        assert!(violations(&deals, &books(1, 1)).is_empty());
        assert_eq!(violations(&deals, &books(2, 1)).len(), 1, "delayed duplicate");
        assert_eq!(violations(&deals, &books(0, 1)).len(), 1, "lost hold");
        assert_eq!(violations(&deals, &books(1, 0)).len(), 1, "lost sale");
        let unknown = told("d", Outcome::Unknown, Fate::Kept);
        assert!(violations(&[unknown], &books(1, 0)).is_empty());
    }
}
