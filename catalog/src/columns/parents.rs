//! Finds the rows that other rows name as their parent. Selling one would sell its variants' units a second time.
//!
//! Such a link never changes an id, because released versions import these variants without it.

use std::collections::HashMap;

use crate::column_layout::{self as layout, ColumnLayout};
use crate::columns::column_map::{Candidate, ColumnMap, ParentRows};
use crate::values::cell::{Cell, Row, Sheet, without_text_marker};
use crate::values::header::{is_among, normalize_header};

const PARENT_HEADERS: &str = "parent parentsku parentid parentproduct parentproductid parentproductsku parentitem \
    parentcode postparent mastersku variantof itemgroupid vaterartikel vaterartikelnummer hauptartikel";
const PARENT_ROW_TYPES: &str = "product parent variable configurable";
const CHILD_ROW_TYPES: &str = "sku variant variation child";

impl<'a> ColumnMap<'a> {
    /// Reads the column that links variants to their parents, and removes it from `candidates`.
    pub(crate) fn assign_parents(
        &mut self,
        sheet: &'a Sheet,
        layout: ColumnLayout,
        candidates: &mut Vec<Candidate<'a>>,
    ) {
        // A `group` column of the merchant's own can hold the SKU of a product that is for sale.
        let group = self.headers.get("group").filter(|header| {
            layout == ColumnLayout::WooCommerce || is_among(&normalize_header(&header.text), PARENT_HEADERS)
        });
        if let Some(header) = self.headers.get("parent").or(group) {
            self.parent_rows = self.link_by_key(sheet, header);
            return;
        }

        if !matches!(layout, ColumnLayout::Plain | ColumnLayout::Magento) {
            return;
        }
        for name in PARENT_HEADERS.split(' ').chain(layout::ROW_TYPES.split(' ')) {
            let Some(index) = candidates.iter().position(|it| it.names[1] == name) else { continue };
            let header = candidates[index].cell;
            self.parent_rows = match is_among(name, PARENT_HEADERS) {
                true => self.link_by_key(sheet, header),
                false => link_by_row_type(sheet, header),
            };
            if !self.parent_rows.is_empty() {
                self.headers.insert("parent", candidates.remove(index).cell);
                candidates.retain(|it| !is_among(&it.names[1], layout::ROW_TYPES));
                return;
            }
        }
    }

    /// Links the rows whose cell under `header` is the SKU or the id of another row.
    fn link_by_key(&self, sheet: &'a Sheet, header: &Cell) -> ParentRows<'a> {
        let ids = find_header(sheet, "id productid itemid");
        let skus = self.headers.get("sku").copied();
        // Ids and SKUs can both be small numbers, so the header decides where it can.
        let key_headers = match normalize_header(&header.text) {
            name if name.ends_with("sku") => [skus.or(ids), None],
            name if name.ends_with("id") => [ids.or(skus), None],
            _ => [skus, ids],
        };

        let mut rows_by_key = HashMap::new();
        for key_header in key_headers.into_iter().flatten() {
            for row in &sheet.rows {
                let Some(key) = text_under(row, key_header) else { continue };
                // A row that names itself is the first of the variants.
                if text_under(row, header) != Some(key) {
                    rows_by_key.entry(key.to_owned()).or_insert(row);
                }
                if ids.is_some_and(|ids| ids.column == key_header.column) {
                    rows_by_key.entry(format!("id:{key}")).or_insert(row);
                }
            }
        }

        let link = |row: &Row| Some((row.number, *rows_by_key.get(text_under(row, header)?)?));
        sheet.rows.iter().filter_map(link).collect()
    }
}

/// Links each variant to the product above it, as in the exports of Wix and BigCommerce.
fn link_by_row_type<'a>(sheet: &'a Sheet, header: &Cell) -> ParentRows<'a> {
    let handles = find_header(sheet, "handleid handle");
    let mut last_parents = HashMap::new();
    let mut links = HashMap::new();
    for row in &sheet.rows {
        let handle = handles.and_then(|header| text_under(row, header));
        let row_type = normalize_header(text_under(row, header).unwrap_or_default());
        if is_among(&row_type, PARENT_ROW_TYPES) {
            last_parents.insert(handle, row);
        } else if is_among(&row_type, CHILD_ROW_TYPES) {
            links.extend(last_parents.get(&handle).map(|&parent| (row.number, parent)));
        }
    }
    links
}

fn find_header<'a>(sheet: &'a Sheet, names: &str) -> Option<&'a Cell> {
    sheet.header.cells.iter().find(|cell| is_among(&normalize_header(&cell.text), names))
}

fn text_under<'a>(row: &'a Row, header: &Cell) -> Option<&'a str> {
    let text = without_text_marker(&row.cell(header.column)?.text);
    // pandas writes whole numbers as decimals in a column that has empty cells.
    let whole_number = text.strip_suffix(".0").filter(|digits| digits.parse::<u64>().is_ok());
    Some(whole_number.unwrap_or(text)).filter(|text| !text.is_empty())
}
