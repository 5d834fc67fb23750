//! Collects the cells of a file of any format, and finds the header row among them.

use crate::column_layout;
use crate::options::{ParseOptions, SizeLimits};
use crate::report::Error;
use crate::values::cell::{Cell, CellKind, Row, Sheet};
use crate::values::text;

/// Excel's column limit.
pub(super) const COLUMNS_MAX: usize = 16_384;
/// How many non-blank rows are searched for the header.
pub(crate) const HEADER_SEARCH_ROWS_MAX: usize = 100;

/// Returns whether `c` is whitespace or an invisible character left behind by pasting or concatenating files.
pub(crate) fn is_padding(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}' | '\u{1a}')
}

/// Collects cells in row order and enforces the size limits.
pub(super) struct SheetBuilder {
    limits: SizeLimits,
    pub(super) rows: Vec<Row>,
    cell_count: usize,
    pub(super) byte_count: usize,
}

impl SheetBuilder {
    pub(super) fn new(limits: SizeLimits) -> SheetBuilder {
        SheetBuilder { limits, rows: Vec::new(), cell_count: 0, byte_count: 0 }
    }

    pub(super) fn get_or_add_row(&mut self, number: usize) -> Result<&mut Row, Error> {
        if self.rows.last().is_none_or(|row| row.number != number) {
            self.rows.push(Row { number, ..Row::default() });
        }
        let fits = self.rows.len() <= self.limits.row_count_max + HEADER_SEARCH_ROWS_MAX;
        self.rows.last_mut().filter(|_| fits).ok_or(Error::TooLarge(self.limits))
    }

    pub(super) fn push_cell(
        &mut self,
        row: usize,
        column: usize,
        kind: CellKind,
        text: &str,
    ) -> Result<(), Error> {
        self.byte_count += text.len();
        let text = text.trim_matches(is_padding);
        if self.byte_count > self.limits.expanded_bytes_max || self.cell_count >= self.limits.cell_count_max {
            return Err(Error::TooLarge(self.limits));
        }
        if !text.is_empty() || kind != CellKind::Text {
            self.cell_count += 1;
            self.get_or_add_row(row)?.cells.push(Cell { column, kind, text: text::to_nfc(text).into() });
        }
        Ok(())
    }

    /// Takes the collected rows as a sheet. It drops the rows above the header and any repetitions of the
    /// header. If there is no header, returns the first of the widest rows, which is likely to be one.
    pub(super) fn take_sheet(&mut self, options: &ParseOptions) -> Result<Sheet, Row> {
        let mut rows = std::mem::take(&mut self.rows);
        let is_header = |row: &Row| {
            row.cells.len() <= COLUMNS_MAX && column_layout::detect_layout(row, options).is_some()
        };
        let Some(position) = rows.iter().take(HEADER_SEARCH_ROWS_MAX).position(is_header) else {
            rows.truncate(HEADER_SEARCH_ROWS_MAX);
            return Err(widest(rows));
        };
        // A title row, such as `ID, 7, Location, Berlin`, can resemble a header.
        let mut later_rows = rows.iter().take(HEADER_SEARCH_ROWS_MAX).skip(position);
        let basic = later_rows.position(|row| column_layout::is_basic_header_row(row) && is_header(row));
        let position = position + basic.unwrap_or(0);
        let header = rows.drain(..=position).next_back().unwrap_or_default();
        rows.retain(|row| {
            !row.cells.iter().map(|cell| &cell.text).eq(header.cells.iter().map(|cell| &cell.text))
        });
        Ok(Sheet { header, rows, is_json: false })
    }
}

pub(super) fn widest(rows: Vec<Row>) -> Row {
    rows.into_iter().rev().max_by_key(|row| row.cells.len()).unwrap_or_default()
}
