//! Plain-text tables.

use std::fmt::Display;

use crate::output::escape_for_terminal;

/// A table whose first row holds the headings.
pub(super) struct Table<const COLUMNS: usize> {
    rows: Vec<[String; COLUMNS]>,
}

impl<const COLUMNS: usize> Table<COLUMNS> {
    pub(super) fn new(headings: [&str; COLUMNS]) -> Table<COLUMNS> {
        Table { rows: vec![headings.map(str::to_owned)] }
    }

    /// Appends a row. Cells are escaped here so that column widths match what is printed.
    pub(super) fn push_row(&mut self, cells: [&dyn Display; COLUMNS]) {
        self.rows.push(cells.map(|cell| escape_for_terminal(&cell.to_string())));
    }

    /// Renders the table, fitting each column to its widest cell and right-aligning numeric columns.
    pub(super) fn render(&self) -> String {
        let column_width =
            |column: usize| self.rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let widths: [usize; COLUMNS] = std::array::from_fn(column_width);
        let is_numeric: [bool; COLUMNS] = std::array::from_fn(|column| {
            self.rows.len() > 1 && self.rows[1..].iter().all(|row| row[column].parse::<i64>().is_ok())
        });
        let lines = self.rows.iter().map(|row| {
            let cells = (0..COLUMNS).map(|column| {
                let cell = &row[column];
                let width = widths[column];
                if is_numeric[column] { format!("{cell:>width$}") } else { format!("{cell:<width$}") }
            });
            cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
        });
        lines.collect::<Vec<_>>().join("\n")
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
