//! Reads product catalogs, and the prices, times and text files that merchants write.

pub mod money;
pub mod text;
pub mod time;
