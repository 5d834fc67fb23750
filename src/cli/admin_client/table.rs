//! Plain-text tables.

use std::fmt::Display;

use comfy_table::{CellAlignment, presets};

use crate::output::escape_for_terminal;

pub(super) struct Table<const COLUMNS: usize> {
    table: comfy_table::Table,
    is_numeric: [bool; COLUMNS],
}

impl<const COLUMNS: usize> Table<COLUMNS> {
    pub(super) fn new(headings: [&str; COLUMNS]) -> Table<COLUMNS> {
        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING).set_header(headings);
        Table { table, is_numeric: [true; COLUMNS] }
    }

    pub(super) fn push_row(&mut self, cells: [&dyn Display; COLUMNS]) {
        let cells = cells.map(|cell| escape_for_terminal(&cell.to_string()));
        for (is_numeric, cell) in self.is_numeric.iter_mut().zip(&cells) {
            *is_numeric &= cell.parse::<i64>().is_ok();
        }
        self.table.add_row(cells);
    }

    pub(super) fn render(mut self) -> String {
        for (column, is_numeric) in self.table.column_iter_mut().zip(self.is_numeric) {
            column.set_padding((0, 2));
            column.set_cell_alignment(if is_numeric { CellAlignment::Right } else { CellAlignment::Left });
        }
        self.table.trim_fmt()
    }
}

/// Renders one line per label and value, with the values aligned.
pub(super) fn render_labeled_values(rows: impl Iterator<Item = (&'static str, String)>) -> String {
    let rows: Vec<_> = rows.collect();
    let width = rows.iter().map(|(label, _)| label.len()).max().unwrap_or(0);
    let lines = rows.iter().map(|(label, value)| format!("{label:<width$}  {}", escape_for_terminal(value)));
    lines.collect::<Vec<_>>().join("\n")
}

/// If there is a next page, appends a line with the `--after CURSOR` flag that fetches it.
pub(super) fn with_next_page_hint(table: String, cursor: Option<String>) -> String {
    match cursor {
        Some(cursor) => format!("{table}\nmore: --after {cursor}"),
        None => table,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_columns_are_right_aligned() {
        let mut table = Table::new(["id", "sold"]);
        table.push_row([&"a", &7]);
        table.push_row([&"longer", &1234]);
        assert_eq!(table.render(), "id      sold\na          7\nlonger  1234");
    }

    #[test]
    fn wide_characters_are_aligned() {
        let mut table = Table::new(["name", "n"]);
        table.push_row([&"山田太郎", &7]);
        assert_eq!(table.render(), "name      n\n山田太郎  7");
    }

    #[test]
    fn a_cell_cannot_add_a_row() {
        let mut table = Table::new(["id", "n"]);
        table.push_row([&"a\nb", &7]);
        assert_eq!(table.render(), "id    n\na\\nb  7");
    }

    #[test]
    fn empty_table_renders_headings() {
        assert_eq!(Table::new(["id", "sold"]).render(), "id  sold");
    }
}
