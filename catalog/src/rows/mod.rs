//! Turns the rows of a sheet into products, without knowing the cluster.
//!
//! A [`record`] gives a row's cells by field, [`parsed_product`] reads one record, and [`product_rows`] reads them all.

pub(crate) mod article_hint;
pub(crate) mod location_rows;
pub(crate) mod parsed_product;
mod price;
pub(crate) mod product_rows;
pub(crate) mod record;
pub(crate) mod stock;
mod variant_names;
