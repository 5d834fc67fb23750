//! Measures carts, quotas and access codes against their plain counterparts, in alternating rounds of new buyers.

use engine::access_code::{CodeAction, CodeCommand, CodeHash, CodeTerms};
use engine::command::{Reserve, SaveProduct};
use engine::quota::{QuotaTerms, SetQuota};
use engine::sale::{SaleSettings, SetSale};
use engine::{Command, OmittedIfDefault, PREFETCH_LOOKUP_COUNT, PaymentMode, ProductDetails, limits};

use crate::fixture::{fingerprint, parse_text, put_product_command};
use crate::{BATCH_SIZE, BuyerMix, DAY, Options, Reporter, ShardFixture, Timing};

const PRODUCTS: [&str; 3] = ["gig.adult", "gig.child", "gig.vip"];
const ROUND_COUNT: u64 = 11;

/// A shard, the change that it makes to a plain request, and whether it grants the request.
struct Case(ShardFixture, Box<dyn Fn(&mut Reserve)>, bool);

pub(crate) fn run(reporter: &Reporter, options: Options) {
    let buyer_count = options.scaled(1_000_000);
    let compare = |name, mut first: Case, mut second: Case| {
        let batch_count = (buyer_count / BATCH_SIZE).div_ceil(ROUND_COUNT);
        let round =
            |case: &mut Case| (0..batch_count).map(|_| time_batch(case)).sum::<Timing>().cpu_nanos as f64;
        let mut rounds: Vec<_> = (0..ROUND_COUNT).map(|_| (round(&mut first), round(&mut second))).collect();
        rounds.sort_by(|a, b| (a.0 / a.1).total_cmp(&(b.0 / b.1)));
        let [least, median, most] =
            [0, rounds.len() / 2, rounds.len() - 1].map(|index| rounds[index].0 / rounds[index].1);
        let nanos = rounds[rounds.len() / 2].0 / (batch_count * BATCH_SIZE) as f64;
        reporter
            .print_figures(name, &[("ratio", median), ("least", least), ("most", most), ("ns_cpu", nanos)]);
    };
    let plain = |fixture, is_granted| Case(fixture, Box::new(|_| {}), is_granted);
    let add_lines = |reserve: &mut Reserve| {
        let lines = PRODUCTS[1..].iter().map(|id| (parse_text(id), 1));
        reserve.extras.0.get_or_insert_default().more_lines = Some(lines.collect());
    };
    let cart = Case(sale(limits::STOCK_MAX), Box::new(add_lines), true);
    compare("a cart of three lines / a hold", cart, plain(sale(limits::STOCK_MAX), true));

    let mut full = sale(limits::STOCK_MAX);
    let terms = Some(QuotaTerms { capacity: 0, products: PRODUCTS.map(parse_text).into() });
    full.execute([Command::SetQuota(Box::new(SetQuota {
        group: parse_text("gig"),
        name: parse_text("room"),
        terms,
    }))]);
    compare("a refusal by a quota / by stock", plain(full, false), plain(sale(0), false));
    compare(&format!("a hold among {buyer_count} codes / 1000"), with_codes(buyer_count), with_codes(1_000));
}

fn sale(stock: u64) -> ShardFixture {
    let mut fixture = ShardFixture::new(DAY).with_latest_state_machine();
    fixture
        .execute(PRODUCTS.map(|id| put_product_command(parse_text(id), stock, DAY, PaymentMode::External)));
    let settings = SaleSettings { allows_carts: true, ..SaleSettings::default() };
    fixture.execute([Command::SetSale(Box::new(SetSale {
        group: parse_text("gig"),
        settings,
        if_revision: 0,
    }))]);
    fixture
}

fn with_codes(count: u64) -> Case {
    let (mut fixture, product) = (sale(limits::STOCK_MAX), parse_text(PRODUCTS[0]));
    let terms = CodeTerms { unlocks: vec![product], ..CodeTerms::default() };
    let Command::PutProduct(put) =
        put_product_command(terms.unlocks[0].clone(), limits::STOCK_MAX, DAY, PaymentMode::External)
    else {
        unreachable!("it builds that command");
    };
    let details = ProductDetails { requires_code: OmittedIfDefault(true), ..ProductDetails::default() };
    let command = |action| Command::Code(Box::new(CodeCommand { group: parse_text("gig"), action }));
    let hash = |number: u64| -> CodeHash { fingerprint(number).scope_hash };
    fixture.execute([
        Command::SaveProduct(Box::new(SaveProduct { put: *put, details, paused: None })),
        command(CodeAction::PutSet(parse_text("fans"), terms)),
    ]);
    for first in (0..count).step_by(1_000) {
        fixture.execute([command(CodeAction::Add(
            parse_text("fans"),
            (first..first + 1_000).map(hash).collect(),
        ))]);
    }
    let add_code = move |reserve: &mut Reserve| {
        reserve.extras.0.get_or_insert_default().code = Some(hash(reserve.reservation.random_bits() % count));
    };
    Case(fixture, Box::new(add_code), true)
}

/// Times what a leader does with a batch: it checks each request, and applies those that pass.
fn time_batch(Case(fixture, change, is_granted): &mut Case) -> Timing {
    let mut batch = fixture.next_reserve_batch(BATCH_SIZE, BuyerMix::New, true);
    for proposal in &mut batch.proposals {
        if let Command::Reserve(reserve) = &mut proposal.command {
            reserve.product = parse_text(PRODUCTS[0]);
            change(reserve);
        }
    }
    let (check, ()) = Timing::measure(|| {
        for proposals in batch.proposals.chunks(PREFETCH_LOOKUP_COUNT) {
            fixture.shard.prefetch(proposals.iter().map(|proposal| (&proposal.command, None)));
            for attempt in proposals.iter().filter_map(|proposal| proposal.command.reservation_attempt()) {
                assert_eq!(fixture.shard.check_reservation_attempt(attempt, false).is_ok(), *is_granted);
            }
        }
    });
    if *is_granted { check + fixture.apply_expecting_success(&batch) } else { check }
}
