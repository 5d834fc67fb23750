//! Measures the cost of building the index that lists a shard's reservations, updating it during a sale, and
//! reading a page.
//!
//! Runs with 10^5 to 10^7 live holds across eight products. The update cost is reported per new hold.

use engine::record_lists::{self, ListFilter, ListKind, ShardListIndex};
use engine::view::ReservationStatus;

use crate::{BATCH_SIZE, BuyerMix, DAY, Options, ROUND_COUNT, Reporter, ShardFixture, Timing};

const BATCHES_PER_UPDATE: u64 = 20;
/// The number of page reads per measurement.
const PAGE_READ_COUNT: u64 = 100;

pub(crate) fn run(reporter: &Reporter, options: Options) {
    for live_hold_count in [100_000, 1_000_000, 10_000_000].map(|live| options.scaled(live)) {
        let mut fixture = ShardFixture::new(DAY);
        fixture.fill_with_holds(live_hold_count, true);
        let (build_time, mut index) = Timing::measure(|| {
            let index = ShardListIndex::new(fixture.shard.snapshot());
            index.build(ListKind::Reservations);
            index
        });
        reporter.print_per_item(&format!("index {live_hold_count}, each"), build_time, live_hold_count);
        let (mut update_times, mut reserve_times) = (Vec::new(), Vec::new());
        for _ in 0..ROUND_COUNT {
            reserve_times.push(
                (0..BATCHES_PER_UPDATE)
                    .map(|_| fixture.reserve(BATCH_SIZE, BuyerMix::New, false))
                    .sum::<Timing>(),
            );
            update_times.push(Timing::measure(|| index.update(fixture.shard.snapshot())).0);
        }
        reporter.print_median_per_item(
            &format!("reserve beside lists of {live_hold_count}"),
            &reserve_times,
            BATCHES_PER_UPDATE * BATCH_SIZE,
        );
        reporter.print_median_per_item(
            &format!("update lists of {live_hold_count}, each new"),
            &update_times,
            BATCHES_PER_UPDATE * BATCH_SIZE,
        );
        let held = Some(ReservationStatus::Held);
        let by_product = ListFilter {
            product: Some(fixture.product_id(3).clone()),
            status: held,
            ..ListFilter::default()
        };
        let buyer = Some("buyer-00000077".parse().expect("well formed"));
        report_page_read_time(
            reporter,
            &format!("page of 100 by product, {live_hold_count}"),
            &index,
            &by_product,
        );
        let by_buyer = ListFilter { buyer, ..ListFilter::default() };
        report_page_read_time(reporter, &format!("page by buyer, {live_hold_count}"), &index, &by_buyer);
    }
}

fn report_page_read_time(
    reporter: &Reporter,
    case: &str,
    index: &ShardListIndex,
    filter: &ListFilter<ReservationStatus>,
) {
    let read = || {
        (0..PAGE_READ_COUNT)
            .map(|_| record_lists::list_reservations([index], filter, None, 100).items.len())
            .sum::<usize>()
    };
    let (read_time, item_count) = Timing::measure(read);
    assert!(item_count > 0, "the page should not be empty");
    reporter.print_per_item(case, read_time, PAGE_READ_COUNT);
}
