//! Combines the views of a product's lanes into one view of the product. A lane is one shard's share of a
//! product's stock.

use crate::codec::OmittedIfDefault;
use crate::types::lane::LaneUsage;
use crate::types::view::ProductView;
use crate::types::{ProductStatus, Stock};

/// Returns the whole product, given views of its lanes in any order, or `None` if lane 0 is not among them.
///
/// The views need not be from one instant. The product's total stock is computed from lane 0 alone, and
/// moving units between lanes does not change that total. A missing lane counts as having no held or sold
/// units.
pub fn merge_lane_views<'a>(lanes: impl IntoIterator<Item = &'a ProductView>) -> Option<ProductView> {
    let lanes: Vec<_> = lanes.into_iter().collect();
    let lane_zero = *lanes.iter().find(|lane| lane.lane_index() == 0)?;
    let others = lanes.iter().filter(|lane| lane.lane_index() > 0);
    let mut product = whole_product_view(
        lane_zero.clone(),
        others.map(|lane| LaneUsage::new(lane.lane_index(), lane.stock)),
    );
    let is_frozen = lanes.iter().any(|lane| lane.status == ProductStatus::Frozen);
    if is_frozen && product.status != ProductStatus::Archived {
        product.status = ProductStatus::Frozen;
    }
    Some(product)
}

/// Adds the held and sold units of the other lanes to a view of lane 0. If `lane_zero` has no lane data, it
/// already describes the whole product and is returned unchanged.
pub(crate) fn whole_product_view(
    lane_zero: ProductView,
    others: impl Iterator<Item = LaneUsage>,
) -> ProductView {
    let Some(lane) = lane_zero.lane.0 else { return lane_zero };
    let total = lane_zero.stock.total.saturating_add_signed(lane.net_exported_units);
    let Stock { mut held, mut sold, mut version, .. } = lane_zero.stock;
    for other in others {
        held = held.saturating_add(other.held);
        sold = sold.saturating_add(other.sold);
        version = version.saturating_add(other.stock_version);
    }
    // The views may be from different instants. They then count a unit twice if it was freed in one lane and
    // reserved in another, so cap the counts at the total.
    let sold = sold.min(total);
    let held = held.min(total - sold);
    let available = total - sold - held;
    let status = match lane_zero.status {
        ProductStatus::Open | ProductStatus::SoldOut if available == 0 => ProductStatus::SoldOut,
        ProductStatus::SoldOut => ProductStatus::Open,
        status => status,
    };
    let stock = Stock { total, available, held, sold, version, ..Stock::default() };
    ProductView { lane: OmittedIfDefault(None), status, stock, ..lane_zero }
}
