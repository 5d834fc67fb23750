//! Decides which column of a sheet holds which product field.
//!
//! [`mapping`] fills a [`ColumnMap`](column_map::ColumnMap), with the help of [`locations`], [`parents`] and
//! [`plain_sheet`]. The later stages read only the map.

pub(crate) mod column_map;
mod locations;
mod mapping;
pub(crate) mod parents;
pub(crate) mod plain_sheet;
