//! Sales and their products: stock, quotas, cancellations and statistics.

pub(crate) mod cancellations;
pub(crate) mod product;
pub(crate) mod quotas;
pub(crate) mod reports;
pub(crate) mod sales;
pub(crate) mod sales_stats;
pub(crate) mod stock;
pub(crate) mod stock_lane;
