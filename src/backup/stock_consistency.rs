//! Checks that a backup's shard snapshots are consistent with each other. A product's stock can be split into
//! lanes, one per shard. The snapshots must agree on the units that were transferred between lanes.

use std::collections::BTreeMap;

use engine::lanes::check_lane_consistency;
use node::backup::restore::VerifiedSnapshot;

use super::Error;

/// Fails if restoring `snapshots` would duplicate or lose a unit. Also fails if a lane has newer product
/// settings than lane 0, from which the other lanes copy their settings.
pub fn check_lanes_consistent<'a>(
    snapshots: impl IntoIterator<Item = &'a VerifiedSnapshot>,
) -> Result<(), Error> {
    let mut lanes_by_product = BTreeMap::<_, Vec<_>>::new();
    for (product, lane) in snapshots.into_iter().flat_map(|snapshot| &snapshot.stock_lanes) {
        lanes_by_product.entry(product).or_default().push(lane.clone());
    }
    lanes_by_product.into_iter().try_for_each(|(product, lanes)| {
        check_lane_consistency(&lanes)
            .map_err(|cause| Error::InconsistentLanes { product: product.clone(), cause })
    })
}
