//! Parser for the OpenMetrics text served at `/metrics`.

use std::collections::{BTreeMap, BTreeSet};

/// A metric family, merged across nodes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct MetricFamily {
    pub(crate) kind: String,
    /// The values seen for each label.
    pub(crate) values_by_label: BTreeMap<String, BTreeSet<String>>,
    pub(crate) samples: Vec<Sample>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Sample {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) value: f64,
}

/// Parses and merges the output of several nodes. Each key is a metric's name as written in a Prometheus
/// query, including any `_total` or `_info` suffix. Only the `_count` series of a histogram is kept.
pub(crate) fn parse(node_outputs: &[String]) -> BTreeMap<String, MetricFamily> {
    let mut families = BTreeMap::new();
    for text in node_outputs {
        assert!(text.ends_with("# EOF\n"), "the exposition is truncated");
        let mut current_name_and_kind = (String::new(), String::new());
        for line in text.lines() {
            if let Some(declaration) = line.strip_prefix("# TYPE ") {
                let (family, kind) = declaration.split_once(' ').expect("TYPE line has a name and a type");
                let suffix = match kind {
                    "counter" => "_total",
                    "info" => "_info",
                    _ => "",
                };
                current_name_and_kind = (format!("{family}{suffix}"), kind.to_owned());
                families.entry(current_name_and_kind.0.clone()).or_insert_with(MetricFamily::default).kind =
                    kind.to_owned();
            } else if !line.starts_with('#') {
                let (name, kind) = &current_name_and_kind;
                let series_name = if kind == "histogram" { format!("{name}_count") } else { name.clone() };
                parse_and_add_sample(
                    families.get_mut(name).expect("TYPE line precedes its samples"),
                    &series_name,
                    line,
                );
            }
        }
    }
    families
}

fn parse_and_add_sample(family: &mut MetricFamily, series_name: &str, line: &str) {
    let Some(rest) = line.strip_prefix(series_name) else { return };
    let (labels, value) = rest.rsplit_once(' ').expect("sample has a value");
    let labels: BTreeMap<String, String> =
        match labels.strip_prefix('{').and_then(|pairs| pairs.strip_suffix("\"}")) {
            Some(pairs) => pairs.split("\",").map(parse_label).collect(),
            None => {
                assert!(labels.is_empty(), "{line}");
                BTreeMap::new()
            }
        };
    for (label, value) in &labels {
        family.values_by_label.entry(label.clone()).or_default().insert(value.clone());
    }
    family.samples.push(Sample { labels, value: value.parse().expect("valid number") });
}

fn parse_label(text: &str) -> (String, String) {
    let (name, value) = text.split_once("=\"").expect("label has a value");
    (name.to_owned(), value.to_owned())
}

impl MetricFamily {
    /// Returns the sum over all series that have these labels.
    pub(crate) fn sum(&self, labels: &[(&str, &str)]) -> f64 {
        let has_labels = |sample: &&Sample| {
            labels
                .iter()
                .all(|(label, value)| sample.labels.get(*label).is_some_and(|actual| actual == value))
        };
        self.samples.iter().filter(has_labels).map(|sample| sample.value).sum()
    }
}
