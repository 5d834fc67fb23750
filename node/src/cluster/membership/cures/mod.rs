pub(crate) mod policy;
pub(crate) mod records;
pub(crate) mod room;
pub(crate) mod state;
pub(crate) mod steps;
