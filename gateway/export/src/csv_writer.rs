//! Writes rows as CSV, escaping cells so that spreadsheets do not evaluate them as formulas.

use std::io::{self, Write};

use jiff::tz::TimeZone;

use super::columns::Cell;

/// Makes text safe to print on a terminal.
type TerminalEscape = Option<fn(&str) -> String>;

#[derive(Debug, Default, PartialEq, clap::Args)]
pub struct CsvOptions {
    /// CSV field separator: ',', ';', '|' or tab [default: ,].
    #[arg(long, value_name = "CHAR", value_parser = parse_delimiter)]
    pub delimiter: Option<u8>,
    /// Start the CSV with a byte order mark, so that Excel reads it as UTF-8.
    #[arg(long)]
    pub bom: bool,
}

pub fn parse_delimiter(text: &str) -> Result<u8, &'static str> {
    match text {
        "," | ";" | "|" | "\t" => Ok(text.as_bytes()[0]),
        "tab" | "\\t" => Ok(b'\t'),
        _ => Err("use ',', ';', '|' or tab"),
    }
}

pub struct CsvWriter<W: Write> {
    writer: csv::Writer<W>,
    terminal_escape: TerminalEscape,
    time_zone: Option<TimeZone>,
}

impl<W: Write> CsvWriter<W> {
    /// Creates the writer and writes the header row.
    pub fn start(
        mut out: W,
        terminal_escape: TerminalEscape,
        headings: &[String],
        options: &CsvOptions,
        time_zone: Option<TimeZone>,
    ) -> io::Result<Self> {
        if options.bom {
            write!(out, "\u{feff}")?;
        }
        // Quote every cell. Some spreadsheets split at both `,` and `;`, so the second half of an unquoted
        // `a;=1` would become a formula.
        let mut writer = csv::WriterBuilder::new()
            .quote_style(csv::QuoteStyle::Always)
            .delimiter(options.delimiter.unwrap_or(b','))
            .from_writer(out);
        writer.write_record(headings.iter().map(|name| escape_cell(name, terminal_escape)))?;
        Ok(CsvWriter { writer, terminal_escape, time_zone })
    }

    pub fn write_row(&mut self, cells: Vec<Cell>) -> io::Result<()> {
        let cells = cells.into_iter().map(|cell| match (cell, &self.time_zone) {
            (Cell::Text(text), _) => escape_cell(&text, self.terminal_escape),
            (Cell::Number(digits), _) => digits,
            (Cell::Time(time), Some(zone)) => {
                format!("{:.3}", time.display_with_offset(zone.to_offset(time)))
            }
            (Cell::Time(time), None) => format!("{time:.3}"),
        });
        Ok(self.writer.write_record(cells)?)
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

/// Prefixes an apostrophe to text that a spreadsheet could evaluate as a formula. The check skips leading
/// whitespace and also matches full-width signs, because some spreadsheets trim the text or convert those
/// signs to ASCII.
fn escape_cell(text: &str, terminal_escape: TerminalEscape) -> String {
    let trimmed = text.trim_start_matches(|c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}');
    let is_formula = trimmed.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    let text = if is_formula { format!("'{text}") } else { text.to_owned() };
    if let Some(escape) = terminal_escape { escape(&text) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formula_cells_are_prefixed_with_an_apostrophe() {
        for text in ["=1+1", "+49 30", "-2", "@SUM(A1)", " \t\r\n=1", "\0=1", "＝1"] {
            assert_eq!(escape_cell(text, None), format!("'{text}"));
        }
        assert_eq!(escape_cell("a@shop.example", None), "a@shop.example");
    }

    #[test]
    fn control_characters_are_escaped_only_on_a_terminal() {
        let escape: fn(&str) -> String = |text| text.escape_debug().to_string();
        for (terminal_escape, expected) in [(Some(escape), r"a\u{1b}\n"), (None, "a\x1b\n")] {
            let (mut out, headings) = (Vec::new(), ["a\x1b\n".to_owned()]);
            let writer = CsvWriter::start(&mut out, terminal_escape, &headings, &CsvOptions::default(), None);
            writer.and_then(CsvWriter::finish).expect("writes to memory");
            assert_eq!(String::from_utf8_lossy(&out), format!("\"{expected}\"\n"));
        }
    }
}
