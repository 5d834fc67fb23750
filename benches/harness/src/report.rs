//! The results of one benchmark scenario, as text and as JSON.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::options::RunOptions;

pub(crate) struct ScenarioReport {
    pub(crate) text: String,
    /// The result as a JSON object.
    pub(crate) json: Value,
    pub(crate) ratio_rows: Vec<RatioRow>,
}

/// The ratio of one measurement to its baseline. The `compare table` command prints it as one row.
#[derive(Deserialize, Serialize)]
pub(crate) struct RatioRow {
    pub(crate) measurement: String,
    /// The medians of the ratio's numerator and denominator, with their units.
    pub(crate) figures: String,
    /// The minimum, median and maximum of the ratio over the benchmark's repeated runs.
    pub(crate) ratio: [f64; 3],
}

impl ScenarioReport {
    /// Joins the reports of a scenario's parts. Their JSON objects must not share a key.
    pub(crate) fn join(parts: impl IntoIterator<Item = ScenarioReport>) -> ScenarioReport {
        let mut joined = ScenarioReport { text: String::new(), json: json!({}), ratio_rows: Vec::new() };
        for mut part in parts {
            joined.text += &format!("{}\n\n", part.text.trim_end());
            joined.json.as_object_mut().unwrap().append(part.json.as_object_mut().unwrap());
            joined.ratio_rows.append(&mut part.ratio_rows);
        }
        joined
    }

    pub(crate) fn print(mut self, options: &RunOptions) {
        if options.json {
            self.json["rows"] = json!(self.ratio_rows);
            return println!("{}", self.json);
        }
        println!("{}", self.text.trim_end());
    }
}

/// Rounds `value`, which is not negative, and separates its thousands with commas.
pub(crate) fn format_thousands(value: f64) -> String {
    let digits = format!("{value:.0}");
    let groups = digits.as_bytes().rchunks(3).rev().map(|group| str::from_utf8(group).unwrap());
    groups.collect::<Vec<_>>().join(",")
}
