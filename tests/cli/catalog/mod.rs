//! Tests importing, editing and selling a product catalog through the CLI, against real nodes.

mod counting;
mod editing;
mod importing;
mod previewing;
mod sales;
mod selling;

use cluster::{ADMIN_TOKEN, Cluster, ClusterSettings};
use serde_json::Value;

use crate::cli::cli_runner::{CliOutput, run_flashsale};

/// Command line that imports a file with seven valid products and one invalid row: row 10 has negative stock.
/// The path is relative to the package's directory, where tests run.
const IMPORT_COMMAND: &str = "product import examples/shopify-products.csv --currency EUR";

/// A cluster without a payment provider, and the CLI pointed at it.
pub(crate) struct CliFixture {
    pub(crate) cluster: Cluster,
    node_urls: String,
    token: String,
}

impl CliFixture {
    async fn start(storage_node_count: u64) -> CliFixture {
        CliFixture::start_with(ClusterSettings { storage_node_count, ..ClusterSettings::light_load() }).await
    }

    pub(crate) async fn start_with(settings: ClusterSettings) -> CliFixture {
        let cluster = Cluster::start(settings).await;
        let node_urls = cluster.nodes.iter().map(|node| format!("http://{} ", node.http_address)).collect();
        CliFixture { cluster, node_urls, token: ADMIN_TOKEN.to_owned() }
    }

    /// Runs `flashsale` with the arguments in `command_line`. Text in single quotes is one argument.
    pub(crate) fn run(&self, command_line: &str) -> CliOutput {
        let parts = command_line.split('\'').enumerate();
        let args: Vec<_> = parts
            .flat_map(|(n, part)| if n % 2 == 1 { vec![part] } else { part.split_whitespace().collect() })
            .collect();
        run_flashsale(&args, &[("FLASHSALE_URL", &self.node_urls), ("FLASHSALE_TOKEN", &self.token)])
    }

    /// Runs a command, and asserts its exit status and that stdout or stderr contains `expected`.
    #[track_caller]
    pub(crate) fn run_expecting(&self, command_line: &str, status: i32, expected: &str) -> CliOutput {
        let cli_output = self.run(command_line);
        let output = format!("{}{}", cli_output.stdout, cli_output.stderr);
        assert!(
            cli_output.status == status && output.contains(expected),
            "`{command_line}` exited with {}:\n{output}",
            cli_output.status
        );
        cli_output
    }

    #[track_caller]
    pub(crate) fn run_json(&self, command_line: &str) -> Value {
        self.run_expecting(&format!("{command_line} --json"), 0, "").json()
    }

    /// Writes a file and returns its quoted path.
    pub(crate) fn write_file(&self, content: impl AsRef<[u8]>) -> String {
        let path = self.cluster.file_path("input");
        std::fs::write(&path, content).expect("written");
        format!("'{}'", path.display())
    }
}
