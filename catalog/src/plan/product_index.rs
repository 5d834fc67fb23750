//! Finds the existing product that a row of an imported file refers to.

use std::borrow::Cow;
use std::collections::HashMap;

use api_model::ProductJson;
use engine::ProductStatus;

use crate::report::FieldError;
use crate::values::{message, product_id, text};

/// The values by which a row names its product.
#[derive(Clone, Copy)]
pub(crate) struct RowKey<'a> {
    pub(crate) id: &'a str,
    /// Whether the id is a cell of the row, instead of derived from other cells.
    pub(crate) id_is_explicit: bool,
    pub(crate) sku: Option<&'a str>,
}

pub(crate) struct ProductIndex<'a> {
    by_id: HashMap<&'a str, &'a ProductJson>,
    by_sku: HashMap<Cow<'a, str>, Vec<&'a ProductJson>>,
}

impl<'a> ProductIndex<'a> {
    pub(crate) fn new(products: &'a [ProductJson]) -> ProductIndex<'a> {
        let by_id = products.iter().map(|product| (product.id.as_str(), product)).collect();

        let mut by_sku = HashMap::<_, Vec<_>>::new();
        for product in products {
            if let Some(sku) = &product.sku {
                by_sku.entry(text::to_nfc(sku)).or_default().push(product);
            }
        }
        ProductIndex { by_id, by_sku }
    }

    pub(crate) fn with_id(&self, id: &str) -> Option<&'a ProductJson> {
        self.by_id.get(id).copied()
    }

    pub(crate) fn with_sku(&self, sku: Option<&str>) -> &[&'a ProductJson] {
        sku.and_then(|sku| self.by_sku.get(sku)).map_or(&[], Vec::as_slice)
    }

    /// Tries the row's `id` column, then its SKU within `group`, and then the id that was derived for the row.
    /// `has_other_name` says whether the row contradicts a product's name.
    pub(crate) fn find(
        &self,
        key: RowKey<'_>,
        group: Option<&str>,
        has_other_name: impl Fn(&str) -> bool,
    ) -> Result<Option<&'a ProductJson>, FieldError> {
        let by_id = self.with_id(key.id);
        let by_sku: Vec<_> = self
            .with_sku(key.sku)
            .iter()
            .copied()
            .filter(|product| group.is_none_or(|group| product_id::group_of(&product.id) == group))
            .collect();
        let unarchived: Vec<_> = by_sku
            .iter()
            .copied()
            .filter(|product: &&ProductJson| product.status != ProductStatus::Archived)
            .collect();

        match unarchived[..] {
            _ if key.id_is_explicit && by_id.is_some_and(|product| product.sku.as_deref() == key.sku) => {
                Ok(by_id)
            }
            [product, ..] if key.id_is_explicit => Err((
                "id",
                format!("the product {} already has this SKU; use that id or none", product.id).into(),
            )),
            [product] => Ok(Some(product)),
            [first, second, ..] => {
                let cause = format!("the products {} and {} both have this SKU", first.id, second.id);
                if product_id::group_of(&first.id) == product_id::group_of(&second.id) {
                    return Err((
                        "sku",
                        format!("{cause}; change one, or use a sheet with an id column").into(),
                    ));
                }
                // A second sale must not stop the sheet from updating the products that it has created.
                let own = unarchived.iter().copied().find(|product| product.id == key.id);
                own.map(Some).ok_or_else(|| ("sku", message::CHOOSE_GROUP.after(cause)))
            }
            [] => match by_id {
                Some(ProductJson { id, sku: Some(sku), .. })
                    if key.sku.is_some_and(|new_sku| new_sku != sku) =>
                {
                    Err((
                        "sku",
                        message::OTHER_SKU.about(id, format!("the product {id} has the SKU {sku:?}")),
                    ))
                }
                // The id derived from the SKU collides with the id of an unrelated product.
                Some(ProductJson { id, sku: None, name, .. })
                    if !key.id_is_explicit && key.sku.is_some() && has_other_name(name) =>
                {
                    Err(("sku", message::ID_TAKEN.about(id, format!("its id {id} belongs to {name:?}"))))
                }
                // If an archived product has this SKU, return it. Otherwise the import would put that product
                // on sale again under a new id.
                None if !key.id_is_explicit => Ok(by_sku.first().copied()),
                _ => Ok(by_id),
            },
        }
    }
}
