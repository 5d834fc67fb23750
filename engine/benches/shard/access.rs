//! Benchmarks waiting-room queues, waitlists and draws with a million buyers.
//!
//! It measures the memory per buyer, and the time to join a queue and to poll a place in it. For jobs that
//! span many command batches, such as shuffling a queue, it measures the longest batch.

use std::ops::Range;

use engine::access::{
    AccessCommand, AccessListName, AccessMode, BeaconRound, DrawSettings, JoinRequest, QueueSettings,
};
use engine::command::{AdjustStock, PutProduct, SaveProduct};
use engine::types::gate::{Entrance, GateAction, GatePutExtension, GateSettings, VisitorAddress};
use engine::{
    AdjustmentId, BuyerId, Command, DurationMillis, PaymentMode, ProductDetails, Query, Refusal,
    ShardResponse, limits,
};

use crate::fixture::{parse_text, splitmix64};
use crate::{
    BATCH_SIZE, BuyerMix, DAY, Options, ROUND_COUNT, Reporter, SHARD_ID, ShardFixture, Timing, resident_bytes,
};

const PRODUCT_GROUP_ID: &str = "shoe-0";
const PRODUCT_ID: &str = "shoe-0.42";

pub(crate) fn run(reporter: &Reporter, options: Options) {
    let buyer_count = options.scaled(1_000_000);
    // These two run first, because resident memory is an accurate measure only until some memory has been freed.
    let queue_fixture = measure_shuffle(reporter, buyer_count);
    measure_gate(reporter, buyer_count);
    measure_entry_pages(reporter, &queue_fixture, buyer_count);
    compare_poll_with_refusal(reporter, &queue_fixture, buyer_count);
    compare_join_with_reservation(reporter, queue_fixture, buyer_count);
    measure_draw(reporter, buyer_count);
    measure_restock(reporter, buyer_count);
}

fn measure_shuffle(reporter: &Reporter, buyer_count: u64) -> ShardFixture {
    let mut fixture = ShardFixture::new(DAY).with_latest_state_machine();
    let opens_at = fixture.now.after(DAY);
    fixture.execute([set_access_mode_command(AccessMode::Queue(QueueSettings {
        opens_at: Some(opens_at),
        ..queue_settings(1)
    }))]);
    // Apply one batch before the baseline is read, so that the shard's fixed memory overhead is not counted.
    join_all(&mut fixture, 0..BATCH_SIZE, &JoinRequest::Queue(parse_text(PRODUCT_GROUP_ID)));
    let baseline_bytes = resident_bytes();
    let report_bytes = |case| {
        reporter.print_figures(
            case,
            &[("bytes", (resident_bytes() - baseline_bytes) / (buyer_count - BATCH_SIZE) as f64)],
        )
    };
    join_all(&mut fixture, BATCH_SIZE..buyer_count, &JoinRequest::Queue(parse_text(PRODUCT_GROUP_ID)));
    report_bytes("a waiting buyer, resident");
    fixture.now = opens_at;
    let first_batch_timing =
        fixture.execute([access_command(AccessCommand::Shuffle { queue: 0, seed: [7; 16] })]);
    report_job(reporter, &format!("shuffle {buyer_count}"), &finish_job(&mut fixture, first_batch_timing));
    report_bytes("a waiting buyer after the shuffle, resident");
    fixture
}

fn measure_gate(reporter: &Reporter, visitor_count: u64) {
    let mut fixture = ShardFixture::new(DAY).with_latest_state_machine();
    let command = |action| access_command(AccessCommand::Gate(parse_text("site"), action));
    let settings = Box::new(GateSettings { pass_duration_max: DAY, ..GateSettings::default() });
    fixture.execute([command(GateAction::Put {
        queue: queue_settings(1),
        settings,
        extension: GatePutExtension::default(),
        if_revision: None,
        force: false,
    })]);
    let baseline_bytes = resident_bytes();
    // The gateway's ids have 22 characters.
    let join = |number: u64| {
        let [a, b, c, d, ..] = number.to_le_bytes();
        let address = Some(VisitorAddress::V4([a, b, c, d]));
        command(GateAction::join(parse_text(&format!("{number:022}")), address, Entrance::Queue))
    };
    for batch in 0..visitor_count / BATCH_SIZE {
        fixture.execute((batch * BATCH_SIZE..(batch + 1) * BATCH_SIZE).map(join));
    }
    reporter.print_figures(
        "a waiting visitor, resident",
        &[("bytes", (resident_bytes() - baseline_bytes) / visitor_count as f64)],
    );
}

/// Reads the whole queue as an export does. The shard's actor runs other work between two pages.
fn measure_entry_pages(reporter: &Reporter, fixture: &ShardFixture, buyer_count: u64) {
    let (mut after, mut timings, mut entry_count) = (None, Vec::new(), 0);
    while entry_count < buyer_count {
        let query =
            Query::Entries { list: AccessListName::Queue(parse_text(PRODUCT_GROUP_ID)), after, limit: 250 };
        let (timing, page) = Timing::measure(|| fixture.shard.query(&query));
        let Ok(ShardResponse::Entries(entries)) = page else { panic!("the queue should be listed") };
        after = Some(entries.last().expect("every buyer should be listed").cursor);
        entry_count += entries.len() as u64;
        timings.push(timing);
    }
    reporter.print_duration("page of 250 entries, median", Timing::median(&timings));
    reporter.print_duration(
        "page of 250 entries, longest",
        timings.into_iter().fold(Timing::default(), Timing::max),
    );
}

/// Compares the time of two reads: looking up a random buyer's place in the queue, and refusing a reservation
/// request for a sold-out product.
fn compare_poll_with_refusal(reporter: &Reporter, queue_fixture: &ShardFixture, buyer_count: u64) {
    let mut sold_out_fixture = ShardFixture::with_terms(buyer_count / 8, DAY, PaymentMode::External);
    sold_out_fixture.fill_with_holds(buyer_count / 8 * 8, false);
    let mut poll_numbers = 0..;
    compare_operations(reporter, ["poll", "refusal"], buyer_count / 10 / BATCH_SIZE, || {
        let poll = |number| {
            Query::Entry(
                AccessListName::Queue(parse_text(PRODUCT_GROUP_ID)),
                buyer_id(splitmix64(number) % buyer_count),
            )
        };
        let polls: Vec<Query> =
            poll_numbers.by_ref().take(BATCH_SIZE.try_into().expect("a batch is small")).map(poll).collect();
        let (poll_timing, all_found) =
            Timing::measure(|| polls.iter().all(|poll| queue_fixture.shard.query(poll).is_ok()));
        let batch = sold_out_fixture.next_reserve_batch(BATCH_SIZE, BuyerMix::Existing(buyer_count), false);
        let mut attempts =
            batch.proposals.iter().filter_map(|proposal| proposal.command.reservation_attempt());
        let is_refused = |attempt| {
            matches!(
                sold_out_fixture.shard.check_reservation_attempt(attempt, false),
                Err(Refusal::SoldOut { .. })
            )
        };
        let (refusal_timing, all_refused) = Timing::measure(|| attempts.all(is_refused));
        assert!(all_found && all_refused);
        [poll_timing, refusal_timing]
    });
}

/// Compares joining a queue with reserving a unit. A reservation request has an idempotency key, which a join
/// does not need.
fn compare_join_with_reservation(reporter: &Reporter, mut queue_fixture: ShardFixture, buyer_count: u64) {
    let mut reservation_fixture = ShardFixture::new(DAY);
    reservation_fixture.fill_with_holds(buyer_count, true);
    let mut next_buyer = buyer_count;
    compare_operations(reporter, ["join", "hold"], (buyer_count / 50 / BATCH_SIZE).max(1), || {
        next_buyer += BATCH_SIZE;
        [
            join_all(
                &mut queue_fixture,
                next_buyer - BATCH_SIZE..next_buyer,
                &JoinRequest::Queue(parse_text(PRODUCT_GROUP_ID)),
            ),
            reservation_fixture.reserve(BATCH_SIZE, BuyerMix::New, true),
        ]
    });
}

/// Reports the median time per item of two operations, and their ratio. `measure` times one batch of each.
fn compare_operations(
    reporter: &Reporter,
    names: [&str; 2],
    batch_count: u64,
    mut measure: impl FnMut() -> [Timing; 2],
) {
    let add = |sums: [Timing; 2], next: [Timing; 2]| [sums[0] + next[0], sums[1] + next[1]];
    let rounds =
        [(); ROUND_COUNT].map(|()| (0..batch_count).map(|_| measure()).fold(Default::default(), add));
    let [first, second] = [0, 1].map(|index| Timing::median(&rounds.map(|round| round[index])));
    reporter.print_per_item(names[0], first, batch_count * BATCH_SIZE);
    reporter.print_per_item(names[1], second, batch_count * BATCH_SIZE);
    reporter.print_figures(
        &names.join(" against "),
        &[("ratio", first.cpu_nanos as f64 / second.cpu_nanos as f64)],
    );
}

fn measure_draw(reporter: &Reporter, buyer_count: u64) {
    let mut fixture =
        ShardFixture::with_terms(buyer_count / 100, DAY, PaymentMode::External).with_latest_state_machine();
    let closes_at = fixture.now.after(DAY);
    let beacon_round =
        BeaconRound { chain_hash: [1; 32], round: 1, due_at: closes_at.after(DurationMillis::from_secs(60)) };
    fixture.execute([set_access_mode_command(AccessMode::Draw(DrawSettings {
        opens_at: None,
        closes_at,
        beacon_round,
        extension: Default::default(),
        offer_duration: None,
        message: None,
    }))]);
    // A ticket identifies a draw entry to the public. The shard does not read it, so all entries share
    // one.
    join_all(
        &mut fixture,
        0..buyer_count,
        &JoinRequest::Draw { product: parse_text(PRODUCT_ID), quantity: 1, ticket: [2; 32] },
    );
    fixture.now = closes_at;
    fixture.execute([
        access_command(AccessCommand::CommitDraw { draw: 0, commitment: [3; 32] }),
        access_command(AccessCommand::RevealDraw { draw: 0, signature: [4; 48] }),
    ]);
    let mut ranking: Vec<u32> =
        (0..buyer_count.try_into().expect("a draw has at most two million entries")).collect();
    ranking.sort_by_key(|&number| splitmix64(number.into()));
    let ranking_chunks = (0..)
        .step_by(limits::DRAW_ALLOCATION_ENTRIES_MAX)
        .zip(ranking.chunks(limits::DRAW_ALLOCATION_ENTRIES_MAX));
    let allocate = |(start, part): (u32, &[u32])| {
        fixture.execute([access_command(AccessCommand::AllocateDraw {
            draw: 0,
            start,
            entries: part.into(),
        })])
    };
    report_job(
        reporter,
        &format!("allocate a draw of {buyer_count}"),
        &ranking_chunks.map(allocate).collect::<Vec<_>>(),
    );
}

fn measure_restock(reporter: &Reporter, buyer_count: u64) {
    let mut fixture = ShardFixture::with_terms(0, DAY, PaymentMode::External).with_latest_state_machine();
    let (product, units) = (parse_text(PRODUCT_ID), buyer_count / 10);
    let terms = fixture.shard.product(&product).expect("the product exists").terms;
    let put = PutProduct { product: product.clone(), terms, if_revision: None };
    let details = ProductDetails { has_waitlist: true, ..ProductDetails::default() };
    fixture.execute([Command::SaveProduct(Box::new(SaveProduct {
        inherited: Default::default(),
        put,
        details,
        paused: None,
    }))]);
    join_all(&mut fixture, 0..buyer_count, &JoinRequest::Waitlist { product: product.clone(), quantity: 1 });
    let (id, reason) = (AdjustmentId::new(SHARD_ID, 0, 1), parse_text("a delivery"));
    let first_batch_timing = fixture.execute([Command::AdjustStock(AdjustStock {
        id,
        product,
        delta: units.cast_signed(),
        reason,
    })]);
    report_job(reporter, &format!("offer {units} units"), &finish_job(&mut fixture, first_batch_timing));
    assert_eq!(fixture.shard.product(&parse_text(PRODUCT_ID)).map(|view| view.stock.held), Some(units));
}

fn join_all(fixture: &mut ShardFixture, buyer_numbers: Range<u64>, request: &JoinRequest) -> Timing {
    let batch_starts =
        (buyer_numbers.start / BATCH_SIZE..buyer_numbers.end / BATCH_SIZE).map(|batch| batch * BATCH_SIZE);
    batch_starts
        .map(|first| {
            fixture.execute((first..first + BATCH_SIZE).map(|number| join_command(number, request.clone())))
        })
        .sum()
}

/// Finishes a job that spans many batches, by applying empty batches while work is due, as a shard's leader
/// does. Returns the time of each batch, starting with `first_batch_timing`.
fn finish_job(fixture: &mut ShardFixture, first_batch_timing: Timing) -> Vec<Timing> {
    let mut batch_timings = vec![first_batch_timing];
    while fixture.shard.next_deadline().is_some_and(|deadline| deadline <= fixture.now) {
        // A batch may do more work the longer ago the previous batch was. A gap of 20 ms allows the most.
        fixture.now.0 += 20;
        batch_timings.push(fixture.execute([]));
    }
    batch_timings
}

fn report_job(reporter: &Reporter, case: &str, batch_timings: &[Timing]) {
    let millis = |timing: Timing| timing.cpu_nanos as f64 / 1e6;
    let figures = [
        ("batches", batch_timings.len() as f64),
        ("median_ms_cpu", millis(Timing::median(batch_timings))),
        ("longest_ms_cpu", millis(batch_timings.iter().copied().fold(Timing::default(), Timing::max))),
        ("total_ms_cpu", millis(batch_timings.iter().copied().sum())),
    ];
    reporter.print_figures(case, &figures);
}

/// Returns a 16-byte id.
fn buyer_id(number: u64) -> BuyerId {
    parse_text(&format!("{number:016}"))
}

fn access_command(command: AccessCommand) -> Command {
    Command::Access(Box::new(command))
}

fn join_command(buyer_number: u64, request: JoinRequest) -> Command {
    access_command(AccessCommand::Join(buyer_id(buyer_number), request))
}

fn set_access_mode_command(mode: AccessMode) -> Command {
    access_command(AccessCommand::SetMode { group: parse_text(PRODUCT_GROUP_ID), mode, force: false })
}

fn queue_settings(max_active: u32) -> QueueSettings {
    QueueSettings {
        max_active,
        admit_per_minute: None,
        admission_duration: DurationMillis::from_secs(300),
        opens_at: None,
        max_waiting: limits::ACCESS_ENTRIES_MAX,
        paused: false,
        message: None,
    }
}
