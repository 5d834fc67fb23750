//! Reads lists of buyer ids and of access codes. They are decoded like a sheet, but have no product columns.

pub mod buyers;
pub mod codes;
mod reader;
