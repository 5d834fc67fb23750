//! Checks that the duration of `product import` grows linearly with the number of rows.
//!
//! Imports Shopify CSV files of 10,000 and 100,000 rows, each into a new three-node cluster. Each file is
//! then imported again with new prices. With linear growth, the larger file takes 10 times as long.
//!
//! Run with `cargo bench --bench import`. Append `-- --quick` to use a hundredth of the rows, or `-- --json`
//! to print one JSON object.

#![allow(clippy::print_stdout, reason = "benchmarks print results")]

use std::time::Instant;

use clap::Parser;
use harness::{RunOptions, RunningDeployment, binary_under_test, min_median_max};
use serde_json::json;

/// The two imports of each file. Each pair is the word that `product import` prints in its summary, and the
/// price to import.
const IMPORT_PHASES: [(&str, &str); 2] = [("created", "19.99"), ("updated", "17.99")];

fn main() {
    let options = RunOptions::parse();
    let row_counts = if options.quick { [100, 1_000] } else { [10_000, 100_000] };
    let rounds: Vec<_> = (0..options.round_count()).map(|_| row_counts.map(measure_import_seconds)).collect();
    let mut result = json!({"rows": row_counts});
    for (phase_index, (phase_name, _)) in IMPORT_PHASES.into_iter().enumerate() {
        let [small, large] = [0, 1].map(|size| min_median_max(&rounds, |round| round[size][phase_index])[1]);
        let [min, median, max] =
            min_median_max(&rounds, |[small, large]| large[phase_index] / small[phase_index]);
        result[phase_name] = json!({"seconds": [small, large], "ratio": [min, median, max]});
        if !options.json {
            println!(
                "{phase_name}: {row_counts:?} rows in {small:.1} s and {large:.1} s, ratio {median:.1} ({min:.1} to {max:.1})"
            );
        }
    }
    if options.json {
        println!("{result}");
    }
}

/// Returns the duration of each phase in seconds.
fn measure_import_seconds(row_count: usize) -> [f64; 2] {
    let binary = binary_under_test(env!("CARGO_BIN_EXE_flashsale"));
    let cluster = RunningDeployment::start_cluster(&binary, &[]);
    let file = tempfile::NamedTempFile::new().expect("failed to create a temporary file");
    IMPORT_PHASES.map(|(phase_name, price)| {
        let mut csv =
            "Handle,Title,Body (HTML),Option1 Value,Variant SKU,Variant Price,Variant Inventory Qty\n"
                .to_owned();
        for row in 0..row_count {
            let title_and_body = if row % 4 == 0 { "Shirt,<p>Soft &amp; warm.</p>" } else { "," };
            csv += &format!("shirt-{},{title_and_body},Size {},SKU {row},{price},10\n", row / 4, row % 4);
        }
        std::fs::write(&file, csv).expect("failed to write the CSV file");
        let started_at = Instant::now();
        let mut import = cluster.admin_command(&binary, &["product", "import", "--currency", "eur"]);
        let output = import.arg(file.path()).output().expect("failed to run flashsale");
        assert!(
            String::from_utf8_lossy(&output.stdout).contains(&format!("{row_count} {phase_name}")),
            "{output:?}"
        );
        started_at.elapsed().as_secs_f64()
    })
}
