//! I3: every acknowledged write is visible on every node.

use crate::api::Api;
use crate::deal::Deal;
use crate::wait::until_some;

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures_util::StreamExt;

/// Time allowed for a read, including elections.
const READ_WITHIN: Duration = Duration::from_secs(20);
/// Maximum number of reservations for which every node is queried.
const EVERYWHERE_MAX: usize = 1_000;
/// Number of concurrent reads.
const READS: usize = 16;

/// Result of reading a reservation from one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// HTTP status code.
    pub answer: u16,
    pub status: String,
    pub order: String,
}

/// Read results by reservation id and node.
pub type Finds = HashMap<(String, u64), Found>;

/// Reads every granted reservation from every node, or from one node each if there are more than
/// `READ_EVERYWHERE_MAX`.
pub async fn look(api: &Api, deals: &[Deal]) -> Finds {
    let granted: Vec<_> =
        deals.iter().filter_map(|deal| Some((deal.reservation()?.to_owned(), deal.buyer.clone()))).collect();
    let members = api.door.members();
    let at_each = if granted.len() > EVERYWHERE_MAX { 1 } else { members.len() };
    let reads = granted.into_iter().enumerate().flat_map(|(place, (id, buyer))| {
        let nodes = members.clone().into_iter().cycle().skip(place % members.len()).take(at_each);
        nodes.map(move |node| (id.clone(), buyer.clone(), node)).collect::<Vec<_>>()
    });
    let finds = futures_util::stream::iter(reads).map(|(id, buyer, node)| async move {
        let found = read(api, &id, &buyer, node).await;
        ((id, node), found)
    });
    finds.buffer_unordered(READS).collect().await
}

async fn read(api: &Api, id: &str, buyer: &str, node: u64) -> Found {
    until_some("a node responds to a read", READ_WITHIN, || async move {
        let answer = api.reservation(node, id, buyer).await.ok().filter(|answer| answer.is_definite())?;
        let (status, order) = (answer.text("status").to_owned(), answer.text("order_id").to_owned());
        Some(Found { answer: answer.status, status, order })
    })
    .await
}

/// Reports reservations whose state differs from the acknowledged one. Assumes that holds outlast the test.
pub fn violations(deals: &[Deal], finds: &Finds) -> Vec<String> {
    let nodes: BTreeSet<u64> = finds.keys().map(|(_, node)| *node).collect();
    let mut wrong = Vec::new();
    for deal in deals {
        let Some(reservation) = deal.reservation() else { continue };
        let found =
            nodes.iter().filter_map(|&node| Some((node, finds.get(&(reservation.to_owned(), node))?)));
        if found.clone().next().is_none() {
            wrong.push(format!("I3: {reservation} was never read"));
        }
        for (node, found) in found {
            let is_there = found.answer == 200 && deal.status().is_none_or(|status| status == found.status);
            let has_order = deal.order().is_none_or(|order| *order == found.order && !order.is_empty());
            if !is_there || !has_order {
                wrong.push(format!("I3: acknowledged {deal:?}, but node {node} has {found:?}"));
            }
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deal::{Fate, granted, told};
    use crate::local::NODES;

    fn at_all_nodes(status: &str, order: &str) -> Finds {
        let found = Found { answer: 200, status: status.to_owned(), order: order.to_owned() };
        NODES.map(|node| (("r".to_owned(), node), found.clone())).into()
    }

    #[test]
    fn an_acknowledgement_that_is_gone_is_found() {
        let paid = || Fate::Paid { order: "o".to_owned() };
        let with = |fate: Fate, finds: &Finds| violations(&[told("b", granted("r"), fate)], finds).len();
        assert_eq!(with(Fate::Kept, &at_all_nodes("held", "")), 0);
        assert_eq!(with(paid(), &at_all_nodes("paid", "o")), 0);
        assert_eq!(with(Fate::Unknown, &at_all_nodes("paid", "o")), 0);
        assert_eq!(with(Fate::Kept, &at_all_nodes("cancelled", "")), 3);
        assert_eq!(with(Fate::Cancelled, &at_all_nodes("held", "")), 3);
        assert_eq!(with(paid(), &at_all_nodes("held", "")), 3);
        assert_eq!(with(paid(), &at_all_nodes("paid", "another")), 3);
        assert_eq!(with(Fate::Kept, &Finds::new()), 1);
        let mut gone = at_all_nodes("held", "");
        gone.insert(("r".to_owned(), 2), Found { answer: 404, status: String::new(), order: String::new() });
        assert_eq!(with(Fate::Kept, &gone), 1);
    }
}
