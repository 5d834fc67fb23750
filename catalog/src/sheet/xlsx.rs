//! Reads Excel (XLSX) workbooks.

use std::fmt::Display;
use std::io::{self, Cursor, Read};

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx};

use super::builder::{SheetBuilder, widest};
use crate::column_layout::is_basic_header_row;
use crate::options::{ParseOptions, SizeLimits};
use crate::report::{Error, ImportReport};
use crate::values::cell::{CellKind, Row, Sheet};
use crate::values::{message, text};

/// How many worksheets are searched for products. The size limit does not bound this work, because many
/// worksheets can refer to the same entry of the archive.
const SEARCHED_SHEETS_MAX: usize = 256;

/// Reads the worksheet that `options` names, or else the only visible worksheet that has products.
pub(super) fn read(bytes: &[u8], options: &ParseOptions, report: &mut ImportReport) -> Result<Sheet, Error> {
    let sheet_name = options.sheet.as_deref();
    let limits = options.limits;
    check_size(bytes, limits)?;

    let mut workbook = Xlsx::new(Cursor::new(bytes)).map_err(unreadable_error)?;
    let mut candidates = workbook.sheets_metadata().to_vec();
    candidates.retain(|sheet| match sheet_name {
        Some(name) => sheet.name.eq_ignore_ascii_case(name),
        None => sheet.visible == SheetVisible::Visible && sheet.typ == SheetType::WorkSheet,
    });
    let choose = |cause: String| Error::InvalidOption(message::SHEET.after(cause));
    if candidates.is_empty() {
        let names = text::list(workbook.sheets_metadata().iter().map(|sheet| sheet.name.as_str()));
        return Err(choose(format!("no such worksheet; the workbook has {names}")));
    }
    if candidates.len() > SEARCHED_SHEETS_MAX {
        return Err(choose(format!("the workbook has more than {SEARCHED_SHEETS_MAX} worksheets")));
    }

    let mut builder = SheetBuilder::new(limits);
    let mut sheets = Vec::new();
    let mut likely_header = Row::default();
    for name in candidates.iter().map(|sheet| &sheet.name) {
        // Read cell by cell. Calamine's `worksheet_range` would allocate the whole used range, which one
        // stray cell can make huge.
        let mut cells = workbook.worksheet_cells_reader(name).map_err(unreadable_error)?;
        while let Some(cell) = cells.next_cell_with_formula().map_err(unreadable_error)? {
            // Count formula text towards the size limit. A shared formula is stored once in the file, but is
            // expanded for every cell that uses it.
            builder.byte_count += cell.formula.as_ref().map_or(0, String::len);
            let (kind, text) = match (cell.value, cell.formula) {
                (DataRef::Empty, Some(formula)) => (CellKind::Error, format!("={formula}")),
                (value, _) => kind_and_text(value),
            };
            builder.push_cell(cell.pos.0 as usize + 1, cell.pos.1 as usize, kind, &text)?;
        }

        match builder.take_sheet(options) {
            Ok(sheet) => sheets.push((name, sheet)),
            Err(row) => likely_header = widest(vec![likely_header, row]),
        }
    }

    // A worksheet such as `SKU, Location` beside the products is a merchant's own list.
    let is_basic = |sheet: &Sheet| is_basic_header_row(&sheet.header);
    if let Some(header_row) =
        sheets.iter().find(|(_, sheet)| is_basic(sheet)).map(|(_, sheet)| sheet.header.number)
    {
        for (name, _) in sheets.extract_if(.., |(_, sheet)| !is_basic(sheet)) {
            let cause = format!("the worksheet {name:?} is not imported, although it may have products");
            report.warn(header_row, message::SHEET.after(cause));
        }
    }

    if let [(first, _), (second, _), ..] = &sheets[..] {
        return Err(choose(format!("the worksheets {first:?} and {second:?} both have products")));
    }
    sheets.pop().map(|(_, sheet)| sheet).ok_or_else(|| Error::no_header(&likely_header))
}

/// Fails if the decompressed entries exceed the limit. Decompresses each ZIP entry, because the sizes that an
/// archive declares can be false.
fn check_size(bytes: &[u8], limits: SizeLimits) -> Result<(), Error> {
    let mut remaining_bytes = limits.expanded_bytes_max as u64;
    let mut archive = zip::ZipArchive::new(Cursor::new(bytes)).map_err(unreadable_error)?;
    for index in 0..archive.len() {
        let mut entry = archive.by_index(index).map_err(unreadable_error)?.take(remaining_bytes + 1);
        let size = io::copy(&mut entry, &mut io::sink()).map_err(unreadable_error)?;
        remaining_bytes = remaining_bytes.checked_sub(size).ok_or(Error::TooLarge(limits))?;
    }
    Ok(())
}

fn kind_and_text(value: DataRef<'_>) -> (CellKind, String) {
    match value {
        DataRef::Empty => (CellKind::Text, String::new()),
        DataRef::Int(number) => (CellKind::Number, number.to_string()),
        // Excel keeps 15 significant digits. Longer numbers have lost digits, so print them in scientific
        // notation. Round other numbers to 15 digits.
        DataRef::Float(number) if number >= 1e15 => {
            (CellKind::Number, format!("{number:.5E}").replace('E', "E+"))
        }
        DataRef::Float(number) => {
            (CellKind::Number, format!("{number:.14e}").parse().unwrap_or(number).to_string())
        }
        DataRef::Bool(value) => (CellKind::Text, value.to_string()),
        DataRef::SharedString(text) => (CellKind::Text, text.to_owned()),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            (CellKind::Text, text)
        }
        // Excel stores times as days. A value outside its calendar (1900 to 9999) is treated as a duration.
        DataRef::DateTime(time) if time.is_duration() || !(1.0..2_958_466.0).contains(&time.as_f64()) => {
            (CellKind::Text, format!("{:.0}s", time.as_f64() * 86_400.0))
        }
        DataRef::DateTime(time) => {
            let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
            let fraction = if milli == 0 { String::new() } else { format!(".{milli:03}") };
            (
                if time.as_f64().fract() == 0.0 { CellKind::Date } else { CellKind::Text },
                format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}{fraction}"),
            )
        }
        DataRef::Error(error) => (CellKind::Error, error.to_string()),
    }
}

fn unreadable_error(error: impl Display) -> Error {
    Error::Unreadable(format!(
        "not a readable XLSX workbook ({error}); save it as XLSX or CSV, or unpack it if it is a ZIP archive"
    ).into())
}
