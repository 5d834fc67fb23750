//! Tests a shard that has more due holds than one batch expires.

use engine::access::{AccessCommand, JoinRequest};
use engine::access_code::{CodeAction, CodeCommand, CodeTerms};
use engine::cart::ReserveExtras;
use engine::command::{Checkout, Confirm, Pay, PutProduct, Reserve, SaveProduct};
use engine::limits::DUE_TIMERS_MAX;
use engine::{
    ApplyOutcome, Command, DurationMillis, EditReservation, PaymentMode, ProductDetails, Proposal, Refusal,
    SaleTerms, Shard, UnixMillis,
};

use crate::fixtures::*;

const DEADLINE: UnixMillis = UnixMillis(START_TIME.0 + 60_000);
const CROWD: u64 = 3 * DUE_TIMERS_MAX as u64;

fn move_deadline(number: u64, to: UnixMillis) -> Command {
    let edit =
        EditReservation { reservation: reservation_id(number), expires_at: Some(to), ..Default::default() };
    Command::EditReservation(Box::new(edit))
}

/// Gives the holds of a crowd, and then `last_holds`, one deadline.
fn crowded_shard(version: u16, setup: Vec<Command>, last_holds: Vec<Reserve>) -> Shard {
    let mut shard =
        shard_after(version, setup.into_iter().chain([put_product("crowd", sale_terms(CROWD, 1))]));
    let crowd = (100..100 + CROWD).map(|number| reserve_one_unit(number, "crowd", &format!("b{number}")));

    for holds in Vec::from_iter(crowd.chain(last_holds)).chunks(1_000) {
        let commands = holds.iter().flat_map(|hold| {
            [Command::Reserve(hold.clone()), move_deadline(hold.reservation.random_bits(), DEADLINE)]
        });
        let now = shard.now().after(DurationMillis(1));
        apply(&mut shard, now, commands.map(Proposal::new)).assert_all_succeeded();
    }
    shard
}

fn work_off(shard: &mut Shard) {
    for _ in 0..4 {
        apply(shard, DEADLINE, []);
    }
    assert!(!shard.has_overdue_holds());
}

#[test]
fn replicas_expire_the_same_bounded_share_in_each_batch() {
    let mut shard = crowded_shard(5, Vec::new(), Vec::new());
    let later = DEADLINE.after(DurationMillis(500));
    assert_eq!(shard.capped_batch_time(later, DUE_TIMERS_MAX), later);

    for is_last in [false, false, true] {
        let mut restarted = reload_from_snapshot(&shard);
        let applied = apply(&mut shard, later, []);

        assert_eq!(applied.events.len(), DUE_TIMERS_MAX);
        assert_eq!(apply(&mut restarted, later, []), applied);
        assert_eq!(shard.has_overdue_holds(), !is_last);
    }
}

#[test]
fn rules_4_expire_all_in_one_batch() {
    let mut shard = crowded_shard(4, Vec::new(), Vec::new());
    assert_eq!(apply(&mut shard, DEADLINE, []).events.len() as u64, CROWD);
}

#[test]
fn overdue_hold_cannot_be_paid_or_extended() {
    let card = SaleTerms { payment_mode: PaymentMode::Provider, ..sale_terms(9, 9) };
    let setup = vec![put_product("x", sale_terms(9, 9)), put_product("card", card)];
    let holds =
        (1..).zip(["x", "x", "x", "card"]).map(|(number, product)| reserve_one_unit(number, product, "ann"));
    let mut shard = crowded_shard(5, setup, holds.collect());

    let commands = [
        move_deadline(1, DEADLINE.after(DurationMillis(60_000))),
        Command::Checkout(Checkout { reservation: reservation_id(2), buyer: None }),
        Command::Confirm(Confirm {
            reservation: reservation_id(3),
            buyer: None,
            order: order_id(3),
            options: Default::default(),
            payment: parse_valid("pay-1"),
            paid: usd(100),
        }),
        Command::Pay(Box::new(Pay {
            reservation: reservation_id(4),
            buyer: None,
            order: order_id(4),
            params: payment_params("main", "pm_visa"),
        })),
    ];
    let outcomes = apply(&mut shard, DEADLINE, commands.map(Proposal::new)).outcomes;

    assert!(shard.has_overdue_holds());
    assert_eq!(outcomes, vec![ApplyOutcome::Refused(Refusal::ReservationExpired); 4]);
}

#[test]
fn overdue_hold_causes_no_refusal_by_stock_limit_quota_or_code() {
    let code = |action| Command::Code(Box::new(CodeCommand { group: parse_valid("vip"), action }));
    let put = PutProduct { product: parse_valid("vip"), terms: sale_terms(9, 9), if_revision: None };
    let details = ProductDetails { requires_code: engine::OmittedIfDefault(true), ..Default::default() };
    let terms = CodeTerms { max_uses: Some(1), unlocks: vec![parse_valid("vip")], ..Default::default() };
    let setup = vec![
        put_product("stock", sale_terms(1, 9)),
        put_product("limit", sale_terms(9, 1)),
        put_product("quota", sale_terms(9, 9)),
        set_quota("quota", "hall", 1, &["quota"]),
        Command::SaveProduct(Box::new(SaveProduct {
            put,
            details,
            inherited: Default::default(),
            paused: None,
        })),
        code(CodeAction::PutSet(parse_valid("press"), terms)),
        code(CodeAction::Add(parse_valid("press"), vec![[1; 16]])),
        put_product("empty", sale_terms(0, 9)),
    ];
    let holds = |first| {
        (first..).zip(["stock", "limit", "quota", "vip"]).map(|(number, product)| {
            let mut hold = reserve_one_unit(number, product, "ann");
            hold.extras.0 = (product == "vip")
                .then(|| Box::new(ReserveExtras { code: Some([1; 16]), ..Default::default() }));
            hold
        })
    };
    let propose = |hold| Proposal::new(Command::Reserve(hold));
    let mut shard = crowded_shard(5, setup, holds(1).collect());

    let unaffected = [reserve_one_unit(20, "limit", "bob"), reserve_one_unit(21, "empty", "bob")];
    let outcomes = apply(&mut shard, DEADLINE, holds(10).chain(unaffected).map(propose)).outcomes;
    assert_eq!(outcomes[..4], vec![ApplyOutcome::Refused(Refusal::NotReady); 4]);
    assert!(matches!(outcomes[4..], [ApplyOutcome::Done(_), ApplyOutcome::Refused(Refusal::SoldOut { .. })]));

    work_off(&mut shard);
    apply(&mut shard, DEADLINE, holds(10).map(propose)).assert_all_succeeded();
}

#[test]
fn unit_that_is_freed_meanwhile_stays_owed_to_a_waiting_buyer_who_needs_more() {
    let setup = vec![put_product_with_waitlist("x", sale_terms(2, 2))];
    let mut shard =
        crowded_shard(5, setup, vec![reserve_one_unit(1, "x", "ann"), reserve_one_unit(3, "x", "ann")]);
    let join = AccessCommand::Join(
        parse_valid("bob"),
        JoinRequest::Waitlist { product: parse_valid("x"), quantity: 2 },
    );
    apply(&mut shard, START_TIME, [Proposal::new(access_command(join))]).assert_all_succeeded();

    let commands = [cancel_reservation_command(1), Command::Reserve(reserve_one_unit(2, "x", "cid"))];
    let outcomes = apply(&mut shard, DEADLINE, commands.map(Proposal::new)).outcomes;
    assert_eq!(outcomes[1], ApplyOutcome::Refused(Refusal::NotReady));

    work_off(&mut shard);
    assert!(shard.has_units_in_group(&parse_valid("bob"), &parse_valid("x")));
}

#[test]
fn draw_freezes_its_products_on_time() {
    let setup = vec![put_product("x", sale_terms(1, 1)), set_access_mode("x", draw_mode(DEADLINE))];
    let mut shard = crowded_shard(5, setup, Vec::new());

    let outcomes = apply(&mut shard, DEADLINE, [Proposal::new(put_product("x", sale_terms(2, 1)))]).outcomes;
    assert!(matches!(outcomes[0], ApplyOutcome::Refused(Refusal::Conflict(_))), "{outcomes:?}");
}
