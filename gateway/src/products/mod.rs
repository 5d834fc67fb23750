//! Products, their stock and imports.

pub(crate) mod edits;
pub(crate) mod import_preview;
pub(crate) mod imports;
pub(crate) mod product_body;
pub(crate) mod reads;
pub(crate) mod stock;
