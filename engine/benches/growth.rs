//! Measures the slowest batch of 1,000 attempts while a shard grows from empty to 10^7 live holds.
//!
//! Table resizes, array reallocations and tree splits show up here, but so does other load on the machine.
//! The report therefore includes CPU time next to wall time, and the tenth slowest batch.

mod harness;

use engine::Span;
use harness::{BATCH, Buyers, Options, Report, Shop, Spent};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const DAY: Span = Span::from_secs(86_400);

fn main() {
    let options = Options::from_args();
    let report = Report::new("growth", options);
    for keyed in [false, true] {
        let with = if keyed { "with keys" } else { "without keys" };
        let mut shop = Shop::new(DAY);
        let mut all = Vec::new();
        for _ in 0..options.scaled(10_000_000) / BATCH {
            shop.now.0 += 1;
            let batch = shop.attempts(BATCH, Buyers::New, keyed);
            all.push(shop.apply_all(&batch));
        }
        report.once(&format!("median, {with}"), Spent::median(&all));
        all.sort_by_key(|spent| std::cmp::Reverse(spent.cpu));
        report.once(&format!("tenth slowest, {with}"), all[all.len().min(10) - 1]);
        report.once(&format!("slowest, {with}"), all[0]);
        // Freeing gigabytes of memory would disturb the measurement of the next case.
        std::mem::forget(shop);
    }
}
