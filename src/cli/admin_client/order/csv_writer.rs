//! Writes orders as CSV, escaping cells so that spreadsheets do not evaluate them as formulas.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{self, Write};

use catalog::money::format_major_units;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::query::{OrderDetails, OrderLine};
use crate::output;

const COLUMNS: [&str; 22] = [
    "id",
    "created_at",
    "status",
    "product_id",
    "sku",
    "quantity",
    "amount",
    "refunded_amount",
    "currency",
    "capture",
    "buyer_id",
    "reference",
    "reservation_id",
    "payment_id",
    "returned_quantity",
    "captured_amount",
    "shipping_amount",
    "tax_amount",
    "fee_amount",
    "discount_amount",
    "dispute_status",
    "metadata",
];
/// These follow the metadata columns, which keep the positions that they had in earlier releases.
const LAST_COLUMNS: [&str; 5] =
    ["tax_rate", "included_tax_amount", "withdrawal_requested_at", "lines", "unit_amount"];
const METADATA_COLUMNS_MAX: usize = 100;
/// Maximum number of distinct metadata keys that `MetadataKeyCounts` tracks at a time.
const COUNTED_KEYS_MAX: usize = 5_000;

#[derive(Debug, Default, PartialEq, clap::Args)]
pub(super) struct CsvOptions {
    /// Metadata keys that get a CSV column, separated by commas [default: the 100 most frequent].
    #[arg(long, value_name = "KEYS", value_delimiter = ',', value_parser = parse_metadata_key)]
    pub(super) metadata_keys: Vec<String>,
    /// CSV field separator: ',', ';', '|' or tab [default: ,].
    #[arg(long, value_name = "CHAR", value_parser = parse_delimiter)]
    delimiter: Option<u8>,
    /// Start the CSV with a byte order mark, so that Excel reads it as UTF-8.
    #[arg(long)]
    bom: bool,
    /// Write a CSV row for each line of a cart. The order's amounts are in its first row only.
    #[arg(long)]
    per_line: bool,
}

fn parse_metadata_key(text: &str) -> Result<String, &'static str> {
    Some(text.trim().to_owned()).filter(|key| !key.is_empty()).ok_or("a key cannot be empty")
}

fn parse_delimiter(text: &str) -> Result<u8, &'static str> {
    match text {
        "," | ";" | "|" | "\t" => Ok(text.as_bytes()[0]),
        "tab" | "\\t" => Ok(b'\t'),
        _ => Err("use ',', ';', '|' or tab"),
    }
}

/// Counts metadata keys approximately, with the Misra-Gries algorithm. Memory must be bounded, because buyers
/// can send any number of distinct keys. With `COUNTED_KEYS_MAX` counters and at most 50 keys per order, each
/// count is too low by less than 1% of the number of orders.
#[derive(Default)]
pub(super) struct MetadataKeyCounts(BTreeMap<String, u64>);

impl MetadataKeyCounts {
    pub(super) fn add(&mut self, key: String) {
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
    pub(super) fn most_frequent_keys(self) -> Vec<String> {
        let mut counts: Vec<_> = self.0.into_iter().collect();
        counts.sort_by_key(|&(_, count)| Reverse(count));
        counts.into_iter().take(METADATA_COLUMNS_MAX).map(|(key, _)| key).collect()
    }
}

/// A CSV writer with one row per order, or per line.
pub(super) struct OrderCsvWriter<W: Write> {
    writer: csv::Writer<W>,
    is_terminal: bool,
    per_line: bool,
    metadata_keys: Vec<String>,
    time_zone: Option<TimeZone>,
}

impl<W: Write> OrderCsvWriter<W> {
    /// Creates the writer and writes the header row.
    pub(super) fn start(
        mut out: W,
        is_terminal: bool,
        options: CsvOptions,
        time_zone: Option<TimeZone>,
    ) -> io::Result<Self> {
        if options.bom {
            write!(out, "\u{feff}")?;
        }
        // Quote every cell. Some spreadsheets split at both `,` and `;`, so the second half of an unquoted
        // `a;=1` would become a formula.
        let writer = csv::WriterBuilder::new()
            .quote_style(csv::QuoteStyle::Always)
            .delimiter(options.delimiter.unwrap_or(b','))
            .from_writer(out);
        let mut order_writer = OrderCsvWriter {
            writer,
            is_terminal,
            per_line: options.per_line,
            metadata_keys: options.metadata_keys,
            time_zone,
        };
        // Buyers choose the keys. The `metadata.` prefix keeps a key from being read as a formula or
        // colliding with a column such as `sku`.
        let key_headings =
            order_writer.metadata_keys.iter().map(|key| escape_cell(&format!("metadata.{key}"), is_terminal));
        order_writer.writer.write_record(
            COLUMNS.map(String::from).into_iter().chain(key_headings).chain(LAST_COLUMNS.map(String::from)),
        )?;
        Ok(order_writer)
    }

    pub(super) fn write_order(&mut self, details: &OrderDetails, created_at: Timestamp) -> io::Result<()> {
        let OrderDetails {
            order,
            product_id,
            sku,
            reference,
            metadata,
            charges,
            returned_quantity,
            dispute,
            lines,
        } = details;
        // A discount is written without its minus sign, because `escape_cell` would turn a negative number
        // into text.
        let charge_total = |kind: &str| {
            let charges = charges.iter().flatten().filter(|charge| charge.kind == kind);
            format_major_units(charges.map(|charge| charge.amount.unsigned_abs()).sum(), &order.currency)
        };
        let local_time = self
            .time_zone
            .as_ref()
            .map(|zone| format!("{:.3}", created_at.display_with_offset(zone.to_offset(created_at))));
        let fixed_cells: [&str; COLUMNS.len()] = [
            &order.id,
            local_time.as_ref().unwrap_or(&order.created_at),
            &order.status,
            product_id,
            sku.as_deref().unwrap_or_default(),
            &order.quantity.to_string(),
            &format_major_units(order.amount, &order.currency),
            &format_major_units(order.refunded_amount, &order.currency),
            &order.currency.to_ascii_uppercase(),
            &order.capture,
            &order.buyer_id,
            reference.as_deref().unwrap_or_default(),
            &order.reservation_id,
            order.payment_id.as_deref().unwrap_or_default(),
            &returned_quantity.map(|units| units.to_string()).unwrap_or_default(),
            &order
                .captured_amount
                .map(|amount| format_major_units(amount, &order.currency))
                .unwrap_or_default(),
            &charge_total("shipping"),
            &charge_total("tax"),
            &charge_total("fee"),
            &charge_total("discount"),
            dispute.as_ref().map_or("", |dispute| &dispute.status),
            &serde_json::to_string(metadata)?,
        ];
        let metadata_cells =
            self.metadata_keys.iter().map(|key| metadata.get(key).map_or("", String::as_str));
        let tax = charges.iter().flatten().find_map(|charge| charge.rate.zip(charge.included_amount));
        let unit_amount = |line: &OrderLine| format_major_units(line.unit_amount, &order.currency);
        let last_cells: [&str; LAST_COLUMNS.len()] = [
            &tax.map(|(rate, _)| rate.to_string()).unwrap_or_default(),
            &format_major_units(tax.map_or(0, |(_, amount)| amount), &order.currency),
            order.withdrawal_requested_at.as_deref().unwrap_or_default(),
            &Vec::from_iter(lines.iter().map(|line| format!("{} x {}", line.quantity, line.product_id)))
                .join(", "),
            &lines.first().map(unit_amount).unwrap_or_default(),
        ];
        let headings = COLUMNS.into_iter().chain(self.metadata_keys.iter().map(|_| "")).chain(LAST_COLUMNS);
        let cells = fixed_cells.into_iter().chain(metadata_cells).chain(last_cells);
        self.writer.write_record(cells.clone().map(|text| escape_cell(text, self.is_terminal)))?;
        for line in lines.iter().skip(1).filter(|_| self.per_line) {
            let cell = |(heading, text): (&str, &str)| match heading {
                "product_id" => line.product_id.clone(),
                "sku" => line.sku.clone().unwrap_or_default(),
                "quantity" => line.quantity.to_string(),
                "returned_quantity" => line.returned_quantity.to_string(),
                "unit_amount" => unit_amount(line),
                // So that a column's sum counts each order once.
                _ if heading.ends_with("amount") => String::new(),
                _ => text.to_owned(),
            };
            let row = headings.clone().zip(cells.clone()).map(cell);
            self.writer.write_record(row.map(|text| escape_cell(&text, self.is_terminal)))?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

/// Prefixes an apostrophe to text that a spreadsheet could evaluate as a formula. The check skips leading
/// whitespace and also matches full-width signs, because some spreadsheets trim the text or convert those
/// signs to ASCII.
fn escape_cell(text: &str, is_terminal: bool) -> String {
    let trimmed = text.trim_start_matches(|c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}');
    let is_formula = trimmed.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    let text = if is_formula { format!("'{text}") } else { text.to_owned() };
    if is_terminal { output::escape_for_terminal(&text) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formula_cells_are_prefixed_with_an_apostrophe() {
        for text in ["=1+1", "+49 30", "-2", "@SUM(A1)", " \t\r\n=1", "\0=1", "＝1"] {
            assert_eq!(escape_cell(text, false), format!("'{text}"));
        }
        assert_eq!(escape_cell("a@shop.example", false), "a@shop.example");
    }

    #[test]
    fn control_characters_are_escaped_only_on_a_terminal() {
        for (is_terminal, expected) in [(true, r"a\u001b\n"), (false, "a\x1b\n")] {
            let (mut out, metadata_keys) = (Vec::new(), vec!["a\x1b\n".to_owned()]);
            let order_writer = OrderCsvWriter::start(
                &mut out,
                is_terminal,
                CsvOptions { metadata_keys, ..CsvOptions::default() },
                None,
            );
            order_writer.and_then(OrderCsvWriter::finish).expect("writes to memory");
            assert!(String::from_utf8_lossy(&out).contains(&format!("\"metadata.{expected}\",")));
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
