//! The columns and file formats of exports. The gateway and the command line both start from the API's JSON,
//! so they write the same file.

mod columns;
mod csv_writer;
mod period;
mod refunds;
mod xlsx_writer;

pub use catalog::time::{parse as parse_time, parse_zone};
pub use columns::{
    Cell, ColumnOptions, Layout, MetadataKeyCounts, ProductFacts, parse_column, parse_metadata_key,
    time as time_cell,
};
pub use csv_writer::{CsvOptions, CsvWriter, parse_delimiter};
pub use period::Period;
pub use refunds::{REFUND_HEADINGS, refund_objects, refund_row};
pub use xlsx_writer::XlsxWriter;

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub enum Format {
    Csv,
    #[value(alias = "ndjson")]
    Jsonl,
    #[value(alias = "excel")]
    Xlsx,
}

impl Format {
    pub fn name(self) -> &'static str {
        match self {
            Format::Csv => "csv",
            Format::Jsonl => "jsonl",
            Format::Xlsx => "xlsx",
        }
    }
}

/// Parses a format or preset as the command line does.
pub fn parse_choice<T: clap::ValueEnum>(text: &str) -> Result<T, String> {
    T::from_str(text, true).map_err(|_| {
        let choices = T::value_variants().iter().filter_map(T::to_possible_value);
        format!("use {}", Vec::from_iter(choices.map(|choice| choice.get_name().to_owned())).join(" or "))
    })
}
