//! Measures queues, waitlists and draws (lotteries) with 10^6 buyers: memory, the cost of a join and of a
//! poll, and the longest batch of each job that spans many batches, such as a shuffle. The `abandonment`
//! benchmark simulates a sale in which most buyers never return.

mod harness;

use std::ops::Range;

use engine::access::{AccessCommand, BeaconRound, DrawSettings, JoinRequest, ListName, Mode, QueueSettings};
use engine::command::{AdjustStock, PutProduct, SaveProduct};
use engine::{AdjustmentId, Command, Details, LogDuration, PaymentMode, Query, Refusal, limits};
use harness::queue::{GROUP, PRODUCT, access, buyer, join, queue_settings, set_mode};
use harness::shop::{scatter, text};
use harness::{BATCH, Buyers, DAY, Options, ROUNDS, Report, SHARD, Shop, Timing, resident_bytes};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let options = Options::from_args();
    let report = Report::new("access", options);
    let buyers = options.scaled(1_000_000);
    // The resident size is only meaningful before any memory has been freed, so this comes first.
    let queue = shuffled_queue(&report, buyers);
    compare_polls(&report, &queue, buyers);
    compare_joins(&report, queue, buyers);
    draw(&report, buyers);
    restock(&report, buyers);
}

fn shuffled_queue(report: &Report, buyers: u64) -> Shop {
    let mut shop = Shop::new(DAY).with_latest_rules();
    let opening = shop.now.after(DAY);
    shop.execute([set_mode(Mode::Queue(QueueSettings { opens_at: Some(opening), ..queue_settings(1) }))]);
    // The first batch includes the shard's fixed overhead.
    join_all(&mut shop, 0..BATCH, &JoinRequest::Queue(text(GROUP)));
    let before = resident_bytes();
    let report_bytes =
        |case| report.figures(case, &[("bytes", (resident_bytes() - before) / (buyers - BATCH) as f64)]);
    join_all(&mut shop, BATCH..buyers, &JoinRequest::Queue(text(GROUP)));
    report_bytes("a waiting buyer, resident");
    shop.now = opening;
    let first = shop.execute([access(AccessCommand::Shuffle { queue: 0, seed: [7; 16] })]);
    report_job(report, &format!("shuffle {buyers}"), &finish_job(&mut shop, first));
    report_bytes("a waiting buyer after the shuffle, resident");
    shop
}

/// Compares reading a random buyer's place with the leader's refusal of a request for a sold-out product.
fn compare_polls(report: &Report, queue: &Shop, buyers: u64) {
    let mut sold_out = Shop::with(buyers / 8, DAY, PaymentMode::External);
    sold_out.fill(buyers / 8 * 8, false);
    let mut numbers = 0..;
    compare(report, ["poll", "refusal"], buyers / 10 / BATCH, || {
        let poll = |number| Query::Entry(ListName::Queue(text(GROUP)), buyer(scatter(number) % buyers));
        let polls: Vec<Query> =
            numbers.by_ref().take(BATCH.try_into().expect("a batch is small")).map(poll).collect();
        let (polled, found) = Timing::measure(|| polls.iter().all(|poll| queue.shard.query(poll).is_ok()));
        let batch = sold_out.attempts(BATCH, Buyers::Known(buyers), false);
        let mut attempts = batch.proposals.iter().filter_map(|proposal| proposal.command.attempt());
        let is_refused =
            |attempt| matches!(sold_out.shard.check_attempt(attempt, false), Err(Refusal::SoldOut { .. }));
        let (checked, refused) = Timing::measure(|| attempts.all(is_refused));
        assert!(found && refused);
        [polled, checked]
    });
}

/// Compares joining a queue with reserving a unit. A reservation request has an idempotency key, which a join
/// does not need.
fn compare_joins(report: &Report, mut queue: Shop, buyers: u64) {
    let mut holds = Shop::new(DAY);
    holds.fill(buyers, true);
    let mut next = buyers;
    compare(report, ["join", "hold"], (buyers / 50 / BATCH).max(1), || {
        next += BATCH;
        [
            join_all(&mut queue, next - BATCH..next, &JoinRequest::Queue(text(GROUP))),
            holds.reserve(BATCH, Buyers::New, true),
        ]
    });
}

/// Reports the median time per item of two operations, and their ratio. `measure` times one batch of each.
fn compare(report: &Report, names: [&str; 2], batches: u64, mut measure: impl FnMut() -> [Timing; 2]) {
    let add = |sums: [Timing; 2], next: [Timing; 2]| [sums[0] + next[0], sums[1] + next[1]];
    let rounds = [(); ROUNDS].map(|()| (0..batches).map(|_| measure()).fold(Default::default(), add));
    let [first, second] = [0, 1].map(|index| Timing::median(&rounds.map(|round| round[index])));
    report.per_item(names[0], first, batches * BATCH);
    report.per_item(names[1], second, batches * BATCH);
    report.figures(&names.join(" against "), &[("ratio", first.cpu as f64 / second.cpu as f64)]);
}

fn draw(report: &Report, buyers: u64) {
    let mut shop = Shop::with(buyers / 100, DAY, PaymentMode::External).with_latest_rules();
    let closes_at = shop.now.after(DAY);
    let beacon =
        BeaconRound { chain: [1; 32], round: 1, due_at: closes_at.after(LogDuration::from_secs(60)) };
    shop.execute([set_mode(Mode::Draw(DrawSettings {
        opens_at: None,
        closes_at,
        beacon,
        offer: None,
        message: None,
    }))]);
    // The shard does not read tickets, so they need not differ.
    join_all(
        &mut shop,
        0..buyers,
        &JoinRequest::Draw { product: text(PRODUCT), quantity: 1, ticket: [2; 32] },
    );
    shop.now = closes_at;
    shop.execute([
        access(AccessCommand::CommitDraw { draw: 0, commitment: [3; 32] }),
        access(AccessCommand::RevealDraw { draw: 0, signature: [4; 48] }),
    ]);
    let mut ranking: Vec<u32> =
        (0..buyers.try_into().expect("a draw has at most two million entries")).collect();
    ranking.sort_by_key(|&number| scatter(number.into()));
    let parts = (0..).step_by(limits::ALLOCATE_ENTRIES_MAX).zip(ranking.chunks(limits::ALLOCATE_ENTRIES_MAX));
    let allocate = |(start, part): (u32, &[u32])| {
        shop.execute([access(AccessCommand::AllocateDraw { draw: 0, start, entries: part.into() })])
    };
    report_job(report, &format!("allocate a draw of {buyers}"), &parts.map(allocate).collect::<Vec<_>>());
}

fn restock(report: &Report, buyers: u64) {
    let mut shop = Shop::with(0, DAY, PaymentMode::External).with_latest_rules();
    let (product, units) = (text(PRODUCT), buyers / 10);
    let terms = shop.shard.product(&product).expect("the product exists").terms;
    let put = PutProduct { product: product.clone(), terms, if_revision: None };
    let details = Details { waitlist: true, ..Details::default() };
    shop.execute([Command::SaveProduct(Box::new(SaveProduct { put, details, paused: None }))]);
    join_all(&mut shop, 0..buyers, &JoinRequest::Waitlist { product: product.clone(), quantity: 1 });
    let (id, reason) = (AdjustmentId::new(SHARD, 0, 1), text("a delivery"));
    let first =
        shop.execute([Command::AdjustStock(AdjustStock { id, product, delta: units.cast_signed(), reason })]);
    report_job(report, &format!("offer {units} units"), &finish_job(&mut shop, first));
    assert_eq!(shop.shard.product(&text(PRODUCT)).map(|view| view.stock.held), Some(units));
}

fn join_all(shop: &mut Shop, buyers: Range<u64>, request: &JoinRequest) -> Timing {
    let firsts = (buyers.start / BATCH..buyers.end / BATCH).map(|batch| batch * BATCH);
    firsts.map(|first| shop.execute((first..first + BATCH).map(|number| join(number, request.clone())))).sum()
}

/// Applies empty batches while the job has work due, as the leader does. Returns the time of each batch of
/// the job.
fn finish_job(shop: &mut Shop, first: Timing) -> Vec<Timing> {
    let mut batches = vec![first];
    while shop.shard.next_deadline().is_some_and(|deadline| deadline <= shop.now) {
        // A batch's budget of steps grows with the time since the previous batch. 20 ms gives the maximum.
        shop.now.0 += 20;
        batches.push(shop.execute([]));
    }
    batches
}

fn report_job(report: &Report, case: &str, batches: &[Timing]) {
    let millis = |timing: Timing| timing.cpu as f64 / 1e6;
    let figures = [
        ("batches", batches.len() as f64),
        ("median_ms_cpu", millis(Timing::median(batches))),
        ("longest_ms_cpu", millis(batches.iter().copied().fold(Timing::default(), Timing::max))),
        ("total_ms_cpu", millis(batches.iter().copied().sum())),
    ];
    report.figures(case, &figures);
}
