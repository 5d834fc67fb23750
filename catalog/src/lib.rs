//! Reads product catalogs and plans their import.
//!
//! [`Catalog::parse`] reads the product rows of a file. [`Catalog::plan`] validates them against a cluster's
//! products and returns the API requests to send. Neither step does I/O or reads a clock.
//!
//! [`plan_count`] reads a file in the same way, but changes only the stock of existing products.
//!
//! If an item has variants, such as the sizes of a shoe, each variant is imported as a separate product.
//!
//! [`buyers`] and [`codes`] read lists with the same text and CSV decoding as catalogs.
//!
//! A file flows through `sheet`, `columns`, `rows` and `plan`, and no stage imports a later one. Below them are what all
//! share: `values`, `options`, `column_layout` and `report`.
//!
//! A doubt about what is sold stops the import, with a message that names the option which settles it.

mod column_layout;
mod columns;
pub mod image;
mod lists;
mod options;
mod plan;
mod report;
mod rows;
mod sheet;
#[cfg(test)]
mod tests;
mod values;

pub use column_layout::ColumnLayout;
use jiff::Timestamp;
pub use lists::{buyers, codes};
pub use options::{FILE_BYTES_MAX, ParseOptions, SizeLimits, StockMeaning, parse_mapping};
pub use plan::count::plan_count;
pub use plan::import_plan::{ImportAction, ImportPlan, PlannedProduct};
pub use plan::planner::ClusterState;
use plan::planner::plan_sheet;
pub use plan::product;
pub use plan::recount::ambiguous_total;
pub use report::{Column, CountCoverage, Error, ImportReport, RowError};
use rows::product_rows::ParsedSheet;
pub use sheet::delimited::check_list_rows;
use values::field::parse_payment_mode;
pub use values::message::Message;
pub use values::product_id::derive_product_id;
pub use values::{email, money, text, time};

/// A parsed catalog file.
#[derive(Debug)]
pub struct Catalog(ParsedSheet);

impl Catalog {
    /// Parses CSV, XLSX or JSON Lines. Invalid rows do not fail the parse; [`Catalog::plan`] reports them.
    pub fn parse(bytes: &[u8], mut options: ParseOptions, now: Timestamp) -> Result<Catalog, Error> {
        options.default_currency = options
            .default_currency
            .as_deref()
            .map(money::parse_currency)
            .transpose()
            .map_err(|error| Error::InvalidOption(error.into()))?;
        options.default_payment_mode = options
            .default_payment_mode
            .as_deref()
            .map(parse_payment_mode)
            .transpose()
            .map_err(|error| Error::InvalidOption(error.into()))?;
        options.check().map_err(Error::InvalidOption)?;

        let mut report = ImportReport::default();
        let sheet = sheet::read_sheet(bytes, &options, &mut report)?;
        ParsedSheet::read(&sheet, options, report, now).map(Catalog)
    }

    /// Computes the API requests that make the products in `cluster` match this catalog. Fails if the file may be a count.
    pub fn plan(self, cluster: ClusterState<'_>) -> Result<ImportPlan, Error> {
        plan_sheet(self.0, cluster)
    }
}
