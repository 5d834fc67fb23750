//! Plain-text tables.

use crate::output::escape;

/// A table whose first row holds the headings.
pub(super) struct Table<const COLUMNS: usize> {
    rows: Vec<[String; COLUMNS]>,
}

impl<const COLUMNS: usize> Table<COLUMNS> {
    pub(super) fn new(headings: [&str; COLUMNS]) -> Table<COLUMNS> {
        Table { rows: vec![headings.map(str::to_owned)] }
    }

    /// Appends rows. Cells are escaped here so that column widths match what is printed.
    pub(super) fn rows(mut self, rows: impl IntoIterator<Item = [String; COLUMNS]>) -> Table<COLUMNS> {
        self.rows.extend(rows.into_iter().map(|row| row.map(|cell| escape(&cell))));
        self
    }

    /// Renders the table, fitting each column to its widest cell and right-aligning numeric columns.
    pub(super) fn render(&self) -> String {
        let width =
            |column: usize| self.rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let widths: [usize; COLUMNS] = std::array::from_fn(width);
        let numeric: [bool; COLUMNS] = std::array::from_fn(|column| {
            self.rows.len() > 1 && self.rows[1..].iter().all(|row| row[column].parse::<i64>().is_ok())
        });
        let lines = self.rows.iter().map(|row| {
            let cells = row.iter().zip(widths.iter().zip(numeric));
            let cells = cells.map(
                |(cell, (&width, right))| {
                    if right { format!("{cell:>width$}") } else { format!("{cell:<width$}") }
                },
            );
            cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Appends the `--after` hint for the next page, if there is one.
pub(super) fn with_cursor(table: String, cursor: Option<String>) -> String {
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
        let rows = [["a", "7"], ["longer", "1234"]].map(|row| row.map(str::to_owned));
        let table = Table::new(["id", "sold"]).rows(rows);
        assert_eq!(table.render(), "id      sold\na          7\nlonger  1234");
    }

    #[test]
    fn a_cell_cannot_add_a_row() {
        let table = Table::new(["id", "n"]).rows([["a\nb", "7"].map(str::to_owned)]);
        assert_eq!(table.render(), "id    n\na\\nb  7");
    }

    #[test]
    fn empty_table_renders_headings() {
        assert_eq!(Table::new(["id", "sold"]).render(), "id  sold");
    }
}
