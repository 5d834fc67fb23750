//! Products and their groups: stock, quotas, settings, cancelled sales and statistics.

pub(crate) mod cancellations;
pub(crate) mod product;
pub(crate) mod quotas;
pub(crate) mod reports;
pub(crate) mod sale_settings;
pub(crate) mod sales_stats;
pub(crate) mod stock;
pub(crate) mod stock_lane;
