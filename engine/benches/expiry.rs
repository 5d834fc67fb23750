//! Measures the total cost and the longest batch when 10^6 holds expire within one second.
//!
//! Like the leader, the benchmark advances log time in slices of about 5,000 timers (`Shard::due_cap`) and
//! applies an empty batch per slice. The holds expire at 1,000 or 100 distinct instants, and are purged a day
//! later.

mod harness;

use engine::{Batch, INITIAL_RULES, LogTime, Span, limits};
use harness::{BATCH, Buyers, Options, ROUNDS, Report, Shop, Spent};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const HOLD: Span = Span::from_secs(600);

fn main() {
    let options = Options::from_args();
    let report = Report::new("expiry", options);
    let holds = options.scaled(1_000_000);
    for instants in [1_000, 100] {
        let (mut ended, mut forgotten, mut longest) = (Vec::new(), Vec::new(), Spent::default());
        for _ in 0..ROUNDS {
            let mut shop = filled(holds, instants);
            let end = shop.now.after(HOLD);
            let (sum, most) = catch_up(&mut shop, end);
            assert_eq!(shop.shard.next_deadline(), None, "all holds should have expired");
            ended.push(sum);
            longest = longest.max(most);
            let (sum, most) = catch_up(&mut shop, end.after(limits::RETENTION));
            forgotten.push(sum);
            longest = longest.max(most);
        }
        report.each(&format!("{holds} holds expire at {instants} instants"), Spent::median(&ended), holds);
        report.each(&format!("{holds} holds purged, {instants} instants"), Spent::median(&forgotten), holds);
        report.once(&format!("longest slice of {instants} instants"), longest);
    }
}

/// Creates holds for new buyers that expire at `instants` distinct times, one millisecond apart.
fn filled(holds: u64, instants: u64) -> Shop {
    let mut shop = Shop::new(HOLD);
    let per_instant = (holds / instants).max(1);
    while shop.next() < holds {
        shop.now.0 += u64::from(shop.next().is_multiple_of(per_instant));
        let batch = shop.attempts(BATCH.min(per_instant).min(holds - shop.next()), Buyers::New, false);
        shop.apply_all(&batch);
    }
    shop
}

/// Advances time to `end` in slices. Returns the total time and the time of the longest slice.
fn catch_up(shop: &mut Shop, end: LogTime) -> (Spent, Spent) {
    let (mut sum, mut longest) = (Spent::default(), Spent::default());
    while shop.now < end {
        let now = shop.shard.due_cap(end, limits::DUE_MAX);
        let spent = shop.apply(&Batch { now, rules: INITIAL_RULES, proposals: Vec::new() });
        sum = sum + spent;
        longest = longest.max(spent);
    }
    (sum, longest)
}
