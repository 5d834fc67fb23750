//! Command-line options, as in `cargo bench -p engine --bench reserve -- --quick --json`.

/// The options shared by all benchmarks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Divides all sizes by 100, for a smoke test that runs in seconds.
    pub(crate) quick: bool,
    /// Prints one JSON object per line instead of text.
    pub(crate) json: bool,
}

impl Options {
    /// Parses the command line, ignoring unknown arguments because cargo adds its own. Also disables
    /// transparent huge pages, as the server does.
    pub(crate) fn from_args() -> Options {
        rustix::thread::disable_transparent_huge_pages(true)
            .expect("failed to disable transparent huge pages");
        let has = |name: &str| std::env::args().any(|arg| arg == name);
        Options { quick: has("--quick"), json: has("--json") }
    }

    /// Returns `size`, divided by 100 in quick mode.
    pub(crate) fn scaled(&self, size: u64) -> u64 {
        if self.quick { (size / 100).max(1) } else { size }
    }
}
