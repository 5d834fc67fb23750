//! Groups of products: their schedule, settings, quotas, report and cancellation.

pub(crate) mod cancellation;
pub(crate) mod changes;
pub(crate) mod list;
pub(crate) mod quotas;
pub(crate) mod report;
pub(crate) mod settings;
pub(crate) mod settings_body;
pub(crate) mod state;
