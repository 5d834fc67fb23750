pub(crate) mod article_hint;
pub(crate) mod location_rows;
pub(crate) mod parsed_product;
mod price;
pub(crate) mod product_rows;
pub(crate) mod record;
pub(crate) mod stock;
mod variant_names;
