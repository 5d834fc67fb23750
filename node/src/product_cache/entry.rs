//! A cached product: the part that each shard holds, and the merged product that readers see. A product has
//! several parts if its stock is split into lanes, one per shard.

use std::sync::Arc;

use bincode::{Decode, Encode};
use engine::view::ProductView;
use engine::{SalesStats, ShardId, lanes};
use smallvec::SmallVec;

#[derive(Default)]
pub(super) struct Entry {
    /// The merged product. `None` until lane 0, which has the sale terms, has reached this cache.
    pub(super) whole: Option<Arc<ProductView>>,
    /// One per shard, in no particular order.
    pub(super) parts: SmallVec<[Part; 1]>,
}

/// One lane of a product, or the whole of a product without lanes.
#[derive(Clone, Encode, Decode)]
pub(super) struct Part {
    pub(super) shard: ShardId,
    /// A log index at which the shard had this state. It is at or after the index of the part's last change,
    /// and can differ between nodes.
    pub(super) changed_at: u64,
    pub(super) view: Arc<ProductView>,
    pub(super) sales_stats: Option<SalesStats>,
}

impl Entry {
    /// Recomputes `whole` after a part has changed, and returns its previous value.
    pub(super) fn merge(&mut self) -> Option<Arc<ProductView>> {
        let whole = match self.parts.as_slice() {
            [part] if part.view.lane.is_none() => Some(Arc::clone(&part.view)),
            parts => lanes::merge(parts.iter().map(|part| &*part.view)).map(Arc::new),
        };
        std::mem::replace(&mut self.whole, whole)
    }

    pub(super) fn sales_stats(&self) -> Option<SalesStats> {
        let mut of_parts = self.parts.iter().filter_map(|part| part.sales_stats.as_ref());
        let mut sum = of_parts.next()?.clone();
        of_parts.for_each(|sales_stats| sum.add(sales_stats));
        Some(sum)
    }

    pub(super) fn lane_count(&self) -> u16 {
        self.parts.first().map_or(1, |part| part.view.terms.lanes.max(1))
    }

    pub(super) fn lane_views(&self) -> Vec<Option<Arc<ProductView>>> {
        let find = |lane| self.parts.iter().find(|part| part.view.lane_index() == lane);
        (0..self.lane_count()).map(|lane| find(lane).map(|part| Arc::clone(&part.view))).collect()
    }
}
