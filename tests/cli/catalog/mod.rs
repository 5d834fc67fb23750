//! Importing, editing and selling a catalog through the CLI, against real nodes.

mod editing;
mod importing;
mod previewing;
mod selling;

use cluster::{ADMIN_TOKEN, Cluster, Settings};
use serde_json::Value;

use crate::runner::{CliOutput, flashsale};

/// Command line that imports a file with seven valid products and a negative stock in row 10. The path is
/// relative to the package's directory, where tests run.
const IMPORT: &str = "product import examples/shopify-products.csv --currency EUR";

/// A cluster without a payment provider, and the CLI pointed at it.
pub(crate) struct Shop {
    pub(crate) cluster: Cluster,
    urls: String,
}

impl Shop {
    async fn start(nodes: u64) -> Shop {
        Shop::start_with(Settings { nodes, ..Settings::light() }).await
    }

    pub(crate) async fn start_with(settings: Settings) -> Shop {
        let cluster = Cluster::start(settings).await;
        let urls = cluster.nodes.iter().map(|node| format!("http://{} ", node.http)).collect();
        Shop { cluster, urls }
    }

    /// Runs a command line. Single quotes group words.
    pub(crate) fn run(&self, line: &str) -> CliOutput {
        let parts = line.split('\'').enumerate();
        let args: Vec<_> = parts
            .flat_map(|(n, part)| if n % 2 == 1 { vec![part] } else { part.split_whitespace().collect() })
            .collect();
        flashsale(&args, &[("FLASHSALE_URL", &self.urls), ("FLASHSALE_TOKEN", ADMIN_TOKEN)])
    }

    /// Runs a command, and asserts its exit status and that stdout or stderr contains `expected`.
    #[track_caller]
    pub(crate) fn expect(&self, line: &str, status: i32, expected: &str) -> CliOutput {
        let run = self.run(line);
        let output = format!("{}{}", run.stdout, run.stderr);
        assert!(
            run.status == status && output.contains(expected),
            "`{line}` exited with {}:\n{output}",
            run.status
        );
        run
    }

    #[track_caller]
    pub(crate) fn json(&self, line: &str) -> Value {
        self.expect(&format!("{line} --json"), 0, "").json()
    }

    /// Writes a file and returns its quoted path.
    pub(crate) fn write_file(&self, content: impl AsRef<[u8]>) -> String {
        let path = self.cluster.file("input");
        std::fs::write(&path, content).expect("written");
        format!("'{}'", path.display())
    }
}
