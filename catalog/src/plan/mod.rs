pub(crate) mod count;
pub(crate) mod earlier_reading;
mod group_checks;
pub(crate) mod import_plan;
mod page_layout;
pub(crate) mod planner;
pub mod product;
mod product_index;
mod recount;
