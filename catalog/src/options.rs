//! The settings with which a file is read.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::values::message::{self, Message};
use crate::values::{product_id, text};

/// The largest file accepted.
pub const FILE_BYTES_MAX: usize = 128 << 20;

/// Size limits on the input, which bound the memory that parsing uses.
#[derive(Clone, Copy, Debug)]
pub struct SizeLimits {
    pub file_bytes_max: usize,
    /// Maximum size after decompression. An XLSX shared string counts once for each cell that uses it.
    pub expanded_bytes_max: usize,
    /// Maximum number of rows below the header.
    pub row_count_max: usize,
    /// Maximum number of non-empty cells.
    pub cell_count_max: usize,
}

impl Default for SizeLimits {
    fn default() -> SizeLimits {
        SizeLimits {
            file_bytes_max: FILE_BYTES_MAX,
            expanded_bytes_max: 512 << 20,
            row_count_max: 250_000,
            cell_count_max: 10_000_000,
        }
    }
}

/// How a file's stock column is interpreted for products that already exist. Held units are reserved but not
/// yet sold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StockMeaning {
    /// The column counts available, held and sold units.
    Total,
    /// The column counts available and held units.
    OnHand,
}

/// Settings for reading a file, and defaults for missing values.
#[derive(Clone, Debug, Default)]
pub struct ParseOptions {
    /// The currency of rows that have none.
    pub default_currency: Option<String>,
    /// The default payment mode of new products. The mode says who collects the payment.
    pub default_payment_mode: Option<String>,
    /// The default stock of new products.
    pub default_stock: Option<u64>,
    /// The default opening time of new products.
    pub default_opens_at: Option<Timestamp>,
    /// A warning for the rows that get `default_opens_at`.
    pub opens_at_warning: Option<String>,
    /// The time zone for times without a UTC offset.
    pub timezone: Option<TimeZone>,
    /// The meaning of the stock column for existing products, whose stock it then sets.
    pub stock_meaning: Option<StockMeaning>,
    /// Whether the file is a catalog whose stock column is only for new products.
    pub keeps_stock: bool,
    /// Whether the file is a count. [`plan_count`](crate::plan_count) sets it.
    pub only_stock: bool,
    /// `.` or `,`; needed only if a number is ambiguous.
    pub decimal_separator: Option<char>,
    /// The label of a legacy text encoding; detected if `None`.
    pub encoding: Option<String>,
    /// The worksheet to read; needed only if several worksheets contain products.
    pub sheet: Option<String>,
    /// Headers and the fields to read them as.
    pub mapped_columns: Vec<(String, String)>,
    /// Headers whose columns are not read.
    pub ignored_columns: Vec<String>,
    /// The locations whose stock is sold; needed only if the file has a product at several.
    pub locations: Vec<String>,
    /// The group for all products. Without it, each article is a group.
    pub group: Option<String>,
    /// Whether a variant without a `group` cell gets its id from its SKU alone, instead of its article and its SKU.
    pub sku_ids: bool,
    pub limits: SizeLimits,
}

impl ParseOptions {
    /// Returns whether the import sets the stock of existing products.
    pub(crate) fn sets_stock(&self) -> bool {
        self.only_stock || self.stock_meaning.is_some()
    }

    /// Checks the options that concern both catalogs and counts.
    pub(crate) fn check(&self) -> Result<(), Message> {
        if let Some(group) = &self.group {
            product_id::check_group(group)?;
        }
        if self.keeps_stock && self.sets_stock() {
            return Err(message::KEEP_STOCK.after("the stock cannot be both kept and set"));
        }
        Ok(())
    }
}

/// Parses `HEADER=field`.
pub fn parse_mapping(text: &str) -> Result<(String, String), String> {
    let pair =
        text.rsplit_once('=').map(|(header, field)| (header.trim().to_owned(), field.trim().to_owned()));
    pair.filter(|(header, field)| !header.is_empty() && !field.is_empty()).ok_or_else(|| {
        format!("{:?} is not a mapping; write it like \"Unit cost=price\"", text::abbreviate(text))
    })
}
