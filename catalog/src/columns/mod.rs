//! Decides which column of a sheet holds which product field.
//!
//! [`mapping`] fills a [`ColumnMap`](column_map::ColumnMap), with the help of [`locations`] and [`parents`], and stops
//! if it has [`doubts`] about the other columns. The later stages read only the map.

pub(crate) mod column_map;
mod doubts;
mod harmless;
mod locations;
mod mapping;
pub(crate) mod parents;
