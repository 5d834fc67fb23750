//! Writes rows as an Excel workbook. They wait in a temporary file, so memory does not grow with their number.

use std::io::{self, Write};
use std::path::Path;

use jiff::tz::TimeZone;
use rust_xlsxwriter::{Format, Workbook, XlsxError};

use super::columns::Cell;

/// Excel's limit, including the header.
const SHEET_ROWS_MAX: u32 = 1_048_576;
/// Excel's limit, in UTF-16 code units.
const CELL_LEN_MAX: usize = 32_767;
const TRUNCATION_MARK: &str = " [truncated; export as CSV for the whole text]";
const DAYS_FROM_EXCEL_EPOCH_TO_UNIX_EPOCH: f64 = 25_569.0;

pub struct XlsxWriter {
    workbook: Workbook,
    headings: Vec<String>,
    time_zone: TimeZone,
    sheet_rows_max: u32,
    next_row: u32,
}

impl XlsxWriter {
    pub fn start(headings: Vec<String>, time_zone: TimeZone, temp_dir: &Path) -> io::Result<XlsxWriter> {
        let mut workbook = Workbook::new();
        workbook.set_tempdir(temp_dir).map_err(io::Error::other)?;
        let mut writer =
            XlsxWriter { workbook, headings, time_zone, sheet_rows_max: SHEET_ROWS_MAX, next_row: 0 };
        writer.add_sheet().map_err(io::Error::other)?;
        Ok(writer)
    }

    fn add_sheet(&mut self) -> Result<(), XlsxError> {
        let sheet = self.workbook.add_worksheet_with_constant_memory()?.set_freeze_panes(1, 0)?;
        for (column, heading) in (0..).zip(&self.headings) {
            sheet.set_column_width(
                column,
                if heading.ends_with("id") || heading.ends_with("name") { 38 } else { 21 },
            )?;
            sheet.write_string_with_format(0, column, heading, &Format::new().set_bold())?;
        }
        self.next_row = 1;
        Ok(())
    }

    pub fn write_row(&mut self, cells: Vec<Cell>) -> io::Result<()> {
        self.write_cells(cells).map_err(io::Error::other)
    }

    fn write_cells(&mut self, cells: Vec<Cell>) -> Result<(), XlsxError> {
        if self.next_row == self.sheet_rows_max {
            self.add_sheet()?;
        }

        let row = self.next_row;
        let last_sheet = self.workbook.worksheets().len() - 1;
        let sheet = self.workbook.worksheet_from_index(last_sheet)?;
        let format = |pattern: &str| Format::new().set_num_format(pattern);
        for (column, cell) in (0..).zip(cells) {
            match cell {
                Cell::Text(text) if text.is_empty() => continue,
                // The text format keeps a leading zero when someone edits the cell.
                Cell::Text(text) => {
                    sheet.write_string_with_format(row, column, fit_cell(text), &format("@"))?
                }
                Cell::Number(digits) => {
                    let decimals = digits
                        .split_once('.')
                        .map(|(_, decimals)| ".".to_owned() + &"0".repeat(decimals.len()));
                    let pattern = format!("0{}", decimals.unwrap_or_default());
                    sheet.write_number_with_format(
                        row,
                        column,
                        digits.parse().unwrap_or(f64::NAN),
                        &format(&pattern),
                    )?
                }
                Cell::Time(time) => {
                    let local_secs = time.as_duration().as_secs_f64()
                        + f64::from(self.time_zone.to_offset(time).seconds());
                    let days = local_secs / 86_400.0 + DAYS_FROM_EXCEL_EPOCH_TO_UNIX_EPOCH;
                    sheet.write_number_with_format(row, column, days, &format("yyyy-mm-dd hh:mm:ss"))?
                }
            };
        }

        self.next_row += 1;
        Ok(())
    }

    pub fn finish(mut self, mut out: impl Write + Send) -> io::Result<()> {
        self.workbook.save_to_writer(&mut out).map_err(io::Error::other)?;
        out.flush()
    }
}

/// Truncates and marks a text that is too long, so that one order cannot prevent the export of all others.
fn fit_cell(mut text: String) -> String {
    if text.len() <= CELL_LEN_MAX || text.encode_utf16().count() <= CELL_LEN_MAX {
        return text;
    }
    let mut len = TRUNCATION_MARK.len();
    let end = text.find(|c: char| {
        len += c.len_utf16();
        len > CELL_LEN_MAX
    });
    text.truncate(end.unwrap_or(text.len()));
    text + TRUNCATION_MARK
}

#[cfg(test)]
mod tests {
    use calamine::{Data, Reader, Xlsx};

    use super::*;

    #[test]
    fn only_a_cell_beyond_excels_limit_is_truncated_and_marked() {
        let headings = ["a", "b", "c"].map(String::from).into();
        let mut writer =
            XlsxWriter::start(headings, TimeZone::UTC, &std::env::temp_dir()).expect("a temporary file");
        let metadata = format!(r#"{{"note":"{}"}}"#, r#"\""#.repeat(18_000));
        let texts = [metadata, "😀".repeat(16_384), "é".repeat(CELL_LEN_MAX)];
        writer.write_row(texts.clone().map(Cell::Text).into()).expect("written");
        let mut bytes = Vec::new();
        writer.finish(&mut bytes).expect("written");
        let sheets = Xlsx::new(io::Cursor::new(bytes)).expect("a workbook").worksheets();
        let row = &sheets[0].1[1];
        for (cell, text) in row.iter().zip(&texts).take(2) {
            let cell = cell.to_string();
            let start = cell.strip_suffix(TRUNCATION_MARK).expect("a mark");
            assert!(text.starts_with(start) && start.encode_utf16().count() > 32_700);
        }
        assert_eq!(row[2], Data::from(&*texts[2]));
    }

    #[test]
    fn cells_keep_their_types_and_a_full_sheet_continues_in_the_next() {
        let zone = TimeZone::fixed(jiff::tz::offset(1));
        let writer = XlsxWriter::start(["a", "b", "c"].map(String::from).into(), zone, &std::env::temp_dir())
            .expect("a temporary file");
        let (mut writer, mut bytes) = (XlsxWriter { sheet_rows_max: 2, ..writer }, Vec::new());
        let texts = ["01067", "=1+1 <&\"é"];
        for text in texts {
            let time = "2030-11-27T11:00:00Z".parse().expect("a time");
            let cells = vec![Cell::Text(text.to_owned()), Cell::Number("19.90".to_owned()), Cell::Time(time)];
            writer.write_row(cells).expect("written");
        }
        writer.finish(&mut bytes).expect("written");
        let sheets = Xlsx::new(io::Cursor::new(bytes)).expect("a workbook").worksheets();
        assert_eq!(sheets.len(), 2);
        for ((_, sheet), text) in sheets.iter().zip(texts) {
            assert_eq!((&sheet[0][0], &sheet[1][0]), (&Data::from("a"), &Data::from(text)));
            assert_eq!(sheet[1][1], Data::Float(19.9));
            assert!(
                matches!(sheet[1][2], Data::DateTime(time) if time.to_ymd_hms_milli() == (2030, 11, 27, 12, 0, 0, 0))
            );
        }
    }
}
