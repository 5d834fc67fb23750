//! Parser for the tables in `docs/reference/metrics.md`.

use std::collections::{BTreeMap, BTreeSet};

const METRICS_DOC: &str = include_str!("../../../docs/reference/metrics.md");
const TABLE_HEADER: &str = "| Name | Type | Labels | Unit | Description | Use |";

/// The documentation of one metric.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DocumentedMetric {
    pub(crate) metric_type: String,
    /// The labels, each with its allowed values if the table enumerates them.
    pub(crate) labels: BTreeMap<String, Option<BTreeSet<String>>>,
}

/// Returns the documentation of every metric, keyed by metric name.
pub(crate) fn documented_metrics() -> BTreeMap<String, DocumentedMetric> {
    let mut rows = BTreeMap::new();
    for table in METRICS_DOC.split(TABLE_HEADER).skip(1) {
        for line in table.lines().skip(2).take_while(|line| line.starts_with('|')) {
            let cells: Vec<&str> = line.trim_matches('|').split(" | ").map(str::trim).collect();
            let [name, kind, labels, _unit, description, _advice] = cells[..] else {
                panic!("expected six cells: {line}")
            };
            assert!(!description.is_empty(), "{line}");
            let row = DocumentedMetric { metric_type: kind.to_owned(), labels: parse_labels(labels) };
            assert_eq!(
                rows.insert(strip_backticks(name).expect("metric name is a code span").to_owned(), row),
                None,
                "{name} is listed twice"
            );
        }
    }
    rows
}

/// Parses a cell of the Labels column. Labels are separated by semicolons, or by commas if the cell has no
/// colon. The text after a label's colon lists its allowed values only if every item is in backticks.
fn parse_labels(cell: &str) -> BTreeMap<String, Option<BTreeSet<String>>> {
    if cell == "–" {
        return BTreeMap::new();
    }
    let has_values = cell.contains(':');
    let labels = cell.split(if has_values { ';' } else { ',' });
    let parse_label = |text: &str| {
        let (name, values) = text.split_once(':').unwrap_or((text, ""));
        let values: Option<BTreeSet<String>> =
            values.split(',').map(|value| strip_backticks(value).map(str::to_owned)).collect();
        (strip_backticks(name).unwrap_or_else(|| panic!("{text} has no name")).to_owned(), values)
    };
    labels.map(parse_label).collect()
}

/// Returns the content of `text` if it is exactly one code span.
fn strip_backticks(text: &str) -> Option<&str> {
    let inner = text.trim().strip_prefix('`')?.strip_suffix('`')?;
    (!inner.contains('`')).then_some(inner)
}
