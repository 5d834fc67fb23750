//! Compares the rows with the cluster's products, and plans the API requests.
//!
//! The [`planner`] imports whole products, and a [`count`] changes only their stock.

pub(crate) mod count;
mod group_checks;
pub(crate) mod import_plan;
mod page_layout;
pub(crate) mod planner;
pub mod product;
mod product_check;
mod product_index;
pub(crate) mod recount;
