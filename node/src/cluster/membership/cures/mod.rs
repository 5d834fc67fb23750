//! The changes that the cluster starts by itself (ADR 39): their [records] in the layout, and how they are checked,
//! planned and logged. [Healing](crate::cluster::healing) decides when one is due.

pub(crate) mod policy;
pub(crate) mod records;
pub(crate) mod room;
pub(crate) mod state;
pub(crate) mod steps;
