//! Parser for the tables in `docs/metrics.md`.

use std::collections::{BTreeMap, BTreeSet};

const REFERENCE: &str = include_str!("../../docs/metrics.md");
const HEAD: &str = "| name | type | labels | unit | what it is | what to do with it |";

/// The documentation of one metric.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    pub(crate) kind: String,
    /// The labels, each with its allowed values if the table enumerates them.
    pub(crate) labels: BTreeMap<String, Option<BTreeSet<String>>>,
}

/// Returns all rows by metric name.
pub(crate) fn rows() -> BTreeMap<String, Row> {
    let mut rows = BTreeMap::new();
    for table in REFERENCE.split(HEAD).skip(1) {
        for line in table.lines().skip(2).take_while(|line| line.starts_with('|')) {
            let cells: Vec<&str> = line.trim_matches('|').split(" | ").map(str::trim).collect();
            let [name, kind, labels, _unit, is, _does] = cells[..] else {
                panic!("expected six cells: {line}")
            };
            assert!(!is.is_empty(), "{line}");
            let row = Row { kind: kind.to_owned(), labels: read_labels(labels) };
            assert_eq!(
                rows.insert(word(name).expect("metric name is a code span").to_owned(), row),
                None,
                "{name} is listed twice"
            );
        }
    }
    rows
}

/// Parses a labels cell. Labels are separated by semicolons, or by commas if none has a description. The text
/// after a colon counts as a list of values only if every item is a code span.
fn read_labels(cell: &str) -> BTreeMap<String, Option<BTreeSet<String>>> {
    if cell == "–" {
        return BTreeMap::new();
    }
    let has_values = cell.contains(':');
    let labels = cell.split(if has_values { ';' } else { ',' });
    let label = |text: &str| {
        let (name, values) = text.split_once(':').unwrap_or((text, ""));
        let values: Option<BTreeSet<String>> =
            values.split(',').map(|value| word(value).map(str::to_owned)).collect();
        (word(name).unwrap_or_else(|| panic!("{text} has no name")).to_owned(), values)
    };
    labels.map(label).collect()
}

/// Returns the content of `text` if it is exactly one code span.
fn word(text: &str) -> Option<&str> {
    let inner = text.trim().strip_prefix('`')?.strip_suffix('`')?;
    (!inner.contains('`')).then_some(inner)
}
