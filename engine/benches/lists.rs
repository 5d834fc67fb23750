//! Measures the cost of building a shard's list index, updating it during a sale, and reading a page.
//!
//! Runs with 10^5 to 10^7 live holds across eight products. The update cost is reported per new hold.

mod harness;

use engine::lists::{self, Filter, ShardLists};
use engine::view::ReservationStatus;
use engine::{ProductId, Span};
use harness::{BATCH, Buyers, Options, ROUNDS, Report, Shop, Spent};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const DAY: Span = Span::from_secs(86_400);
/// The number of batches between index updates.
const BATCHES: u64 = 20;
const PAGES: u64 = 100;

fn main() {
    let options = Options::from_args();
    let report = Report::new("lists", options);
    for live in [100_000, 1_000_000, 10_000_000].map(|live| options.scaled(live)) {
        let mut shop = Shop::new(DAY);
        shop.fill(live, true);
        let (building, mut shown) = Spent::on(|| ShardLists::of(shop.shard.capture()));
        report.each(&format!("index {live}, each"), building, live);
        let (mut renewing, mut under) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            under.push(reserve(&mut shop));
            renewing.push(Spent::on(|| shown.renew(shop.shard.capture())).0);
        }
        report.each(&format!("reserve beside lists of {live}"), Spent::median(&under), BATCHES * BATCH);
        report.each(&format!("update lists of {live}, each new"), Spent::median(&renewing), BATCHES * BATCH);
        let held = Some(ReservationStatus::Held);
        let of_product = Filter { product: Some(shop.product(3).clone()), status: held, ..Filter::default() };
        let buyer = Some("buyer-00000077".parse().expect("well formed"));
        pages(&report, &format!("page of 100 by product, {live}"), &shown, &of_product);
        pages(
            &report,
            &format!("page by buyer, {live}"),
            &shown,
            &Filter { product: None::<ProductId>, buyer, ..Filter::default() },
        );
    }
}

fn reserve(shop: &mut Shop) -> Spent {
    (0..BATCHES).fold(Spent::default(), |sum, _| {
        shop.now.0 += 1;
        let batch = shop.attempts(BATCH, Buyers::New, false);
        sum + shop.apply_all(&batch)
    })
}

fn pages(report: &Report, case: &str, shown: &ShardLists, filter: &Filter<ReservationStatus>) {
    let read =
        || (0..PAGES).map(|_| lists::reservations([shown], filter, None, 100).items.len()).sum::<usize>();
    let (reading, items) = Spent::on(read);
    assert!(items > 0, "the page should not be empty");
    report.each(case, reading, PAGES);
}
