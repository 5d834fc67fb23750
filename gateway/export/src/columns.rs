//! Turns orders into the rows of a CSV file or a workbook.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api_model::{OrderJson, OrderLineJson};
use catalog::money::format_major_units;
use engine::ExtraChargeKind;
use jiff::Timestamp;

use crate::Period;

const METADATA_COLUMNS_MAX: usize = 100;
/// Maximum number of distinct metadata keys that `MetadataKeyCounts` tracks at a time.
const COUNTED_KEYS_MAX: usize = 5_000;
/// Buyers choose the keys. The prefix keeps one from being read as a formula, or colliding with `sku`.
const METADATA_PREFIX: &str = "metadata.";
/// The default columns before and after the metadata keys. Programs rely on their positions.
const DEFAULT_COLUMNS: [&str; 2] = [
    "id created_at status product_id sku quantity amount refunded_amount currency capture buyer_id reference \
     reservation_id payment_id returned_quantity captured_amount shipping_amount tax_amount fee_amount \
     discount_amount dispute_status metadata",
    "tax_rate included_tax_amount withdrawal_requested_at lines unit_amount quantity_to_ship sale_cancelled \
     do_not_ship tax_country exchanges",
];
const PACKING_COLUMNS: [&str; 2] = [
    "id number product_name sku quantity_to_ship",
    "reference created_at status capture dispute_status withdrawal_requested_at shortfall do_not_ship \
     possibly_shipped",
];
const POSSIBLY_SHIPPED: &str = "possibly_shipped";
/// The sale page's contact details, in the order of a label.
const ADDRESS_KEYS: [&str; 8] =
    ["delivery", "name", "line1", "line2", "postal_code", "city", "state", "country"];

#[derive(Debug, Default, PartialEq, clap::Args)]
pub struct ColumnOptions {
    /// The columns to write, separated by commas, such as id,product_name,metadata.city.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = parse_column, conflicts_with = "metadata_keys")]
    pub columns: Vec<String>,
    /// A ready-made choice of rows and columns.
    #[arg(long, value_enum, ignore_case = true)]
    pub preset: Option<Preset>,
    /// Metadata keys that get a column, separated by commas [default: the 100 most frequent].
    #[arg(long, value_name = "KEYS", value_delimiter = ',', value_parser = parse_metadata_key)]
    pub metadata_keys: Vec<String>,
    /// Write a row for each line of a cart. The order's amounts are in its first row only.
    #[arg(long)]
    pub per_line: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub enum Preset {
    /// A row for each line that has units to ship, with the product's name and the address.
    PackingList,
}

pub fn parse_metadata_key(text: &str) -> Result<String, String> {
    Some(text.trim().to_owned())
        .filter(|key| !key.is_empty())
        .ok_or_else(|| "a key cannot be empty".to_owned())
}

pub fn parse_column(text: &str) -> Result<String, String> {
    let text = text.trim();
    if let Some((prefix, key)) = text.split_at_checked(METADATA_PREFIX.len())
        && prefix.eq_ignore_ascii_case(METADATA_PREFIX)
    {
        return Ok(format!("{METADATA_PREFIX}{}", parse_metadata_key(key)?));
    }
    let name = text.to_ascii_lowercase().replace([' ', '-'], "_");
    let names = COLUMNS.map(|(name, _)| name);
    if names.contains(&&*name) {
        Ok(name)
    } else {
        Err(format!("use metadata.KEY or one of {}", names.join(", ")))
    }
}

#[derive(Debug, PartialEq)]
pub enum Cell {
    Text(String),
    /// Digits, with a point before any decimals.
    Number(String),
    Time(Timestamp),
}

pub(crate) fn text(value: Option<impl ToString>) -> Cell {
    Cell::Text(value.map(|value| value.to_string()).unwrap_or_default())
}

pub(crate) fn number(value: Option<impl ToString>) -> Cell {
    value.map_or(Cell::Text(String::new()), |value| Cell::Number(value.to_string()))
}

pub fn time(value: Option<&String>) -> Cell {
    value.and_then(|value| value.parse().ok()).map_or_else(|| text(value), Cell::Time)
}

struct Row<'a> {
    order: &'a OrderJson,
    line: &'a OrderLineJson,
    quantity_to_ship: u32,
    possibly_shipped: bool,
    is_first: bool,
    products: &'a BTreeMap<String, ProductFacts>,
}

impl Row<'_> {
    fn product(&self) -> Option<&ProductFacts> {
        self.products.get(&self.line.product_id)
    }

    fn product_name(&self) -> &String {
        let current = self.product().map(|product| &product.name);
        self.line.name.as_ref().or(current).unwrap_or(&self.line.product_id)
    }

    fn amount(&self, amount: Option<u64>) -> Cell {
        number(amount.map(|amount| format_major_units(amount, &self.order.currency)))
    }

    /// Only an order's first row has its amounts, so that a column's sum counts them once.
    fn order_amount(&self, amount: impl Into<Option<u64>>) -> Cell {
        self.amount(amount.into().filter(|_| self.is_first))
    }

    /// A discount has no minus sign, because a CSV file would have to escape it as text.
    fn charge_total(&self, kind: ExtraChargeKind) -> Cell {
        let charges = self.order.charges.iter().flatten().filter(|charge| charge.kind == kind);
        self.order_amount(charges.map(|charge| charge.amount.unsigned_abs()).sum::<u64>())
    }
}

type ReadCell = fn(&Row<'_>) -> Cell;

const COLUMNS: [(&str, ReadCell); 40] = [
    ("id", |row| text(Some(&row.order.id))),
    ("number", |row| text(row.order.number.as_ref())),
    ("created_at", |row| time(Some(&row.order.created_at))),
    ("status", |row| text(Some(&row.order.status))),
    ("product_id", |row| text(Some(&row.line.product_id))),
    ("product_name", |row| text(Some(row.product_name()))),
    ("sku", |row| text(row.line.sku.as_ref())),
    ("quantity", |row| number(Some(row.line.quantity))),
    ("returned_quantity", |row| number(Some(row.line.returned_quantity))),
    ("refunded_quantity", |row| number(Some(row.line.refunded_quantity))),
    ("quantity_to_ship", |row| number(Some(row.quantity_to_ship))),
    ("shortfall", |row| number(row.product().map(|product| product.shortfall).filter(|&units| units > 0))),
    ("unit_amount", |row| row.amount(Some(row.line.unit_amount))),
    ("lines", |row| {
        let lines = row.order.lines.iter().map(|line| format!("{} x {}", line.quantity, line.product_id));
        Cell::Text(Vec::from_iter(lines).join(", "))
    }),
    ("exchanges", |row| {
        Cell::Text(Vec::from_iter(row.order.exchanges.iter().map(ToString::to_string)).join(", "))
    }),
    ("amount", |row| row.order_amount(row.order.amount)),
    ("refunded_amount", |row| row.order_amount(row.order.refunded_amount)),
    ("captured_amount", |row| row.order_amount(row.order.captured_amount)),
    ("shipping_amount", |row| row.charge_total(ExtraChargeKind::Shipping)),
    ("tax_amount", |row| row.charge_total(ExtraChargeKind::Tax)),
    ("fee_amount", |row| row.charge_total(ExtraChargeKind::Fee)),
    ("discount_amount", |row| row.charge_total(ExtraChargeKind::Discount)),
    ("tax_rate", |row| number(row.order.tax_rate)),
    ("tax_country", |row| text(row.order.tax_country.as_ref())),
    ("included_tax_amount", |row| row.order_amount(row.order.included_tax_amount.unwrap_or(0))),
    ("currency", |row| Cell::Text(row.order.currency.to_ascii_uppercase())),
    ("capture", |row| text(Some(&row.order.capture))),
    ("buyer_id", |row| text(Some(&row.order.buyer_id))),
    ("buyer_name", |row| text(row.order.buyer_name.as_ref())),
    ("reference", |row| text(row.order.reference.as_ref())),
    ("code_set", |row| text(row.order.code_set.as_ref())),
    ("reservation_id", |row| text(Some(&row.order.reservation_id))),
    ("payment_id", |row| text(row.order.payment_id.as_ref())),
    ("dispute_status", |row| text(row.order.dispute.as_ref().map(|dispute| &dispute.status))),
    ("withdrawal_requested_at", |row| time(row.order.withdrawal_requested_at.as_ref())),
    ("sale_cancelled", |row| text(Some(row.order.sale_cancelled))),
    ("do_not_ship", |row| Cell::Text(row.order.do_not_ship_text())),
    ("cleared_at", |row| time(row.order.cleared_at.as_ref())),
    (POSSIBLY_SHIPPED, |row| text(row.possibly_shipped.then_some(true))),
    ("metadata", |row| text(serde_json::to_string(&row.order.metadata).ok())),
];

impl ColumnOptions {
    pub fn needs_frequent_keys(&self) -> bool {
        self.columns.is_empty() && self.metadata_keys.is_empty()
    }

    pub fn is_packing_list(&self) -> bool {
        self.preset == Some(Preset::PackingList)
    }

    /// Returns the orders to export for a `period`. A packing list then repeats older orders, so it gets the column that
    /// marks them, whichever others were chosen.
    pub fn period(&mut self, period: Period) -> Period {
        let has_older_orders = self.is_packing_list() && period.since.is_some();
        if has_older_orders
            && !self.columns.is_empty()
            && !self.columns.iter().any(|it| it == POSSIBLY_SHIPPED)
        {
            self.columns.push(POSSIBLY_SHIPPED.to_owned());
        }
        Period { has_older_orders, ..period }
    }

    /// `frequent_keys` apply if the options name no keys.
    pub fn into_layout(self, mut frequent_keys: Vec<String>) -> Layout {
        let is_packing_list = self.is_packing_list();
        if is_packing_list {
            frequent_keys
                .sort_by_key(|key| ADDRESS_KEYS.iter().position(|it| it == key).unwrap_or(usize::MAX));
        }
        let mut headings = self.columns;
        if headings.is_empty() {
            let columns = if is_packing_list { PACKING_COLUMNS } else { DEFAULT_COLUMNS };
            let [first, last] = columns.map(|names| names.split(' ').map(String::from));
            let keys =
                self.metadata_keys.iter().chain(&frequent_keys).map(|key| format!("{METADATA_PREFIX}{key}"));
            headings.extend(first.chain(keys).chain(last));
        }
        Layout {
            headings,
            per_line: self.per_line || is_packing_list,
            is_packing_list,
            products: BTreeMap::new(),
            period: Period::default(),
            product_id: None,
        }
    }
}

/// What a row says about its product as it is now. The order has the rest.
#[derive(Clone)]
pub struct ProductFacts {
    pub name: String,
    pub shortfall: u64,
}

#[derive(Clone)]
pub struct Layout {
    pub headings: Vec<String>,
    /// By id. The caller fills it if [`Layout::needs_products`].
    pub products: BTreeMap<String, ProductFacts>,
    /// A packing list has only the units of this period and product, so that two lists never ship one twice.
    pub period: Period,
    pub product_id: Option<String>,
    per_line: bool,
    is_packing_list: bool,
}

impl Layout {
    pub fn needs_products(&self) -> bool {
        self.headings.iter().any(|name| name == "product_name" || name == "shortfall")
    }

    pub fn holds_back(&self, order: &OrderJson) -> bool {
        self.is_packing_list && order.is_held_back()
    }

    pub fn rows(&self, order: &OrderJson) -> Vec<Vec<Cell>> {
        let line_count = if self.per_line { order.lines.len() } else { 1 };
        let mut rows = Vec::new();
        for (index, line) in order.lines.iter().enumerate().take(line_count) {
            let quantity_to_ship = match &self.product_id {
                _ if !self.is_packing_list => order.quantity_to_ship(index),
                Some(id) if *id != line.product_id => 0,
                _ => self.period.units_to_ship(order, index),
            };
            let may_repeat = self.is_packing_list && self.period.may_repeat(order, &line.product_id);
            let row = Row {
                order,
                line,
                quantity_to_ship,
                possibly_shipped: order.possibly_shipped || may_repeat,
                is_first: rows.is_empty(),
                products: &self.products,
            };
            let cell = |heading: &String| match COLUMNS.iter().find(|(name, _)| name == heading) {
                Some((_, read)) => read(&row),
                None => text(heading.strip_prefix(METADATA_PREFIX).and_then(|key| order.metadata.get(key))),
            };
            if !self.is_packing_list || row.quantity_to_ship > 0 {
                rows.push(self.headings.iter().map(cell).collect());
            }
        }
        rows
    }
}

/// Counts metadata keys approximately, with the Misra-Gries algorithm. Memory must be bounded, because buyers
/// can send any number of distinct keys. With `COUNTED_KEYS_MAX` counters and at most 50 keys per order, each
/// count is too low by less than 1% of the number of orders.
#[derive(Default)]
pub struct MetadataKeyCounts(BTreeMap<String, u64>);

impl MetadataKeyCounts {
    pub fn add(&mut self, key: String) {
        *self.0.entry(key).or_default() += 1;
        if self.0.len() > COUNTED_KEYS_MAX {
            self.0.retain(|_, count| {
                *count -= 1;
                *count > 0
            });
        }
    }

    /// Returns up to `METADATA_COLUMNS_MAX` keys, the most frequent first. Keys with equal counts are sorted
    /// by name.
    pub fn most_frequent_keys(self) -> Vec<String> {
        let mut counts: Vec<_> = self.0.into_iter().collect();
        counts.sort_by_key(|&(_, count)| Reverse(count));
        counts.into_iter().take(METADATA_COLUMNS_MAX).map(|(key, _)| key).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cart(status: &str) -> OrderJson {
        let line = |id, returned| json!({ "product_id": id, "quantity": 2, "unit_amount": 250, "returned_quantity": returned });
        let order = json!({
            "id": "o", "reservation_id": "r", "buyer_id": "ann", "product_id": "a", "quantity": 2, "amount": 1_500,
            "currency": "eur", "status": status, "capture": "captured", "refunded_amount": 0,
            "created_at": "2030-01-01T00:00:00.000Z", "lines": [line("a", 2), line("b", 1), line("c", 0)],
        });
        serde_json::from_value(order).expect("an order")
    }

    #[test]
    fn packing_list_has_only_units_to_ship_and_counts_an_amount_once() {
        let columns = ["Product name", "quantity-to-ship", "amount", "shortfall"]
            .map(|name| parse_column(name).expect("a column"));
        let options = ColumnOptions {
            columns: columns.into(),
            preset: Some(Preset::PackingList),
            ..ColumnOptions::default()
        };
        let mut layout = options.into_layout(Vec::new());
        layout.products.insert("b".to_owned(), ProductFacts { name: "Boot".to_owned(), shortfall: 3 });
        let expected = [
            [text(Some("Boot")), number(Some(1)), number(Some("15.00")), number(Some(3))],
            [text(Some("c")), number(Some(2)), text(Some("")), text(Some(""))],
        ];
        assert_eq!(layout.rows(&cart("partially_refunded")), expected);
        assert!(layout.rows(&cart("refunded")).is_empty());
    }

    #[test]
    fn a_marked_cart_is_held_back_from_the_packing_list_only() {
        let layout =
            |preset| ColumnOptions { preset, per_line: true, ..Default::default() }.into_layout(Vec::new());
        let (packing_list, full) = (layout(Some(Preset::PackingList)), layout(None));
        let marked = |status| OrderJson {
            do_not_ship: serde_json::from_value(json!(["test_mode", "from_a_newer_server"])).expect("words"),
            ..cart(status)
        };

        let order = marked("confirmed");
        assert!(packing_list.rows(&order).is_empty());
        assert!(packing_list.holds_back(&order));
        assert!(!packing_list.holds_back(&marked("refunded")));

        let ending = [
            number(Some(0)),
            text(Some(false)),
            text(Some("test_mode, from_a_newer_server")),
            text(Some("")),
            text(Some("")),
        ];
        assert_eq!(full.rows(&order).iter().filter(|row| row.ends_with(&ending)).count(), 3);
        assert!(!full.holds_back(&order));
    }

    #[test]
    fn presets_name_only_known_columns() {
        for name in DEFAULT_COLUMNS.iter().chain(&PACKING_COLUMNS).flat_map(|names| names.split(' ')) {
            assert_eq!(parse_column(name).as_deref(), Ok(name));
        }
    }

    #[test]
    fn a_flood_of_keys_does_not_displace_a_common_one() {
        let mut counts = MetadataKeyCounts::default();
        for number in 0..22_000 {
            counts.add(format!("key-{number}"));
            if number > 10_000 && number % 1_000 == 0 {
                counts.add("street".to_owned());
            }
            assert!(counts.0.len() <= COUNTED_KEYS_MAX);
        }
        let keys = counts.most_frequent_keys();
        assert_eq!((keys[0].as_str(), keys.len()), ("street", METADATA_COLUMNS_MAX));
    }
}
