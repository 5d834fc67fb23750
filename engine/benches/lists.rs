//! Measures the cost of building the index that lists a shard's reservations, updating it during a sale, and
//! reading a page.
//!
//! Runs with 10^5 to 10^7 live holds (unpaid reservations) across eight products. The update cost is reported
//! per new hold.

mod harness;

use engine::lists::{self, Filter, ShardLists};
use engine::view::ReservationStatus;
use harness::{BATCH, Buyers, DAY, Options, ROUNDS, Report, Shop, Timing};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const BATCHES_PER_UPDATE: u64 = 20;
/// The number of page reads per measurement.
const PAGES: u64 = 100;

fn main() {
    let options = Options::from_args();
    let report = Report::new("lists", options);
    for live in [100_000, 1_000_000, 10_000_000].map(|live| options.scaled(live)) {
        let mut shop = Shop::new(DAY);
        shop.fill(live, true);
        let (build_time, mut index) = Timing::measure(|| ShardLists::new(shop.shard.snapshot()));
        report.per_item(&format!("index {live}, each"), build_time, live);
        let (mut update_times, mut reserve_times) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            reserve_times.push(
                (0..BATCHES_PER_UPDATE).map(|_| shop.reserve(BATCH, Buyers::New, false)).sum::<Timing>(),
            );
            update_times.push(Timing::measure(|| index.update(shop.shard.snapshot())).0);
        }
        report.median_per_item(
            &format!("reserve beside lists of {live}"),
            &reserve_times,
            BATCHES_PER_UPDATE * BATCH,
        );
        report.median_per_item(
            &format!("update lists of {live}, each new"),
            &update_times,
            BATCHES_PER_UPDATE * BATCH,
        );
        let held = Some(ReservationStatus::Held);
        let by_product = Filter { product: Some(shop.product(3).clone()), status: held, ..Filter::default() };
        let buyer = Some("buyer-00000077".parse().expect("well formed"));
        report_pages(&report, &format!("page of 100 by product, {live}"), &index, &by_product);
        let by_buyer = Filter { buyer, ..Filter::default() };
        report_pages(&report, &format!("page by buyer, {live}"), &index, &by_buyer);
    }
}

fn report_pages(report: &Report, case: &str, index: &ShardLists, filter: &Filter<ReservationStatus>) {
    let read =
        || (0..PAGES).map(|_| lists::reservations([index], filter, None, 100).items.len()).sum::<usize>();
    let (read_time, items) = Timing::measure(read);
    assert!(items > 0, "the page should not be empty");
    report.per_item(case, read_time, PAGES);
}
