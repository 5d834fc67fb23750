//! Cells, and the values in them: text, numbers, money, times and ids. Nothing here knows a file's format or layout.

pub(crate) mod cell;
pub mod email;
pub(crate) mod field;
pub(crate) mod header;
pub(crate) mod html;
pub(crate) mod message;
pub mod money;
pub(crate) mod number;
pub(crate) mod product_id;
pub mod text;
pub mod time;
