//! Queries for lanes and their pending transfers.

use super::Shard;
use crate::state::product::Product;
use crate::types::lane::{LaneView, Transfer};
use crate::types::text::ProductId;

impl Shard {
    /// Returns this shard's lane of a product in O(lanes), or `None` if it is unknown or has no lanes.
    pub fn lane(&self, product: &ProductId) -> Option<LaneView> {
        let slot = self.products.find(self.secret.as_ref()?, product)?;
        let product = self.products.at(slot);
        Some(product.lane.as_ref()?.view(product.stock))
    }

    /// Returns the unsettled transfers from this shard's lanes, so that a new leader can complete them.
    /// Receiving a transfer twice has no effect. Cost: O(products).
    pub fn transfers(&self) -> Vec<Transfer> {
        self.products.in_order().flat_map(pending_transfers).collect()
    }
}

fn pending_transfers(product: &Product) -> Vec<Transfer> {
    let Some(lane) = &product.lane else { return Vec::new() };
    let sent = (0..).zip(&lane.neighbours).filter(|(_, neighbour)| neighbour.in_transit > 0);
    sent.map(|(to, neighbour)| Transfer {
        product: product.id.clone(),
        from: lane.index,
        to,
        number: neighbour.sent,
        units: neighbour.in_transit,
    })
    .collect()
}
