//! Status and administration of the cluster, and the probes and pages of a node.

pub(crate) mod accept_loss;
mod activity_details;
pub(crate) mod admin;
pub(crate) mod assets;
mod change_body;
pub(crate) mod client_address;
pub(crate) mod compaction;
pub(crate) mod log_time;
pub(crate) mod probes_and_error_pages;
pub(crate) mod stats;
mod stats_json;
