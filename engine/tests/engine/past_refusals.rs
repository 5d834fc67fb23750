//! Which changes keep an attempt that waited through an election from being granted. The model test checks that no
//! change is missed; these tests also check that harmless ones are not counted.

use engine::access::{AccessCommand, AccessListName, AccessMode, JoinRequest};
use engine::access_code::{CodeAction, CodeCommand, CodeTerms};
use engine::cart::ReserveExtras;
use engine::command::{Checkout, PutProduct, Reserve, SaveProduct};
use engine::limits::{IDEMPOTENCY_KEYS_PER_BUYER, RECORD_RETENTION};
use engine::sale::{SaleSettings, SetSale};
use engine::{
    Command, DurationMillis, MAX_STATE_MACHINE_VERSION, OmittedIfDefault, ProductDetails, Proposal,
    SaleTerms, Shard, UnixMillis,
};

use crate::fixtures::*;

const ARRIVED_AT_MS: u64 = 10_000;
const CHANGED_AT_MS: u64 = 20_000;
const LATER: UnixMillis = UnixMillis(START_TIME.0 + 600_000);
const CODE: [u8; 16] = [1; 16];

/// Returns a shard that has applied `before` before the attempts arrived, and `after` at the log time `now` since.
fn shard_with(before: Vec<Command>, now: UnixMillis, after: Vec<Command>) -> Shard {
    let mut shard = shard_after(MAX_STATE_MACHINE_VERSION, before);
    shard.set_local_time(ARRIVED_AT_MS - 1);

    shard.set_local_time(CHANGED_AT_MS);
    apply(&mut shard, now, after.into_iter().map(Proposal::new)).assert_all_succeeded();
    shard.set_local_time(CHANGED_AT_MS + 1_000);
    shard
}

/// Returns whether an attempt that the present state accepts may be granted, although it arrived before the changes.
#[track_caller]
fn may_pass(shard: &Shard, attempt: &Reserve) -> bool {
    assert!(shard.has_accepted_since(attempt.into(), CHANGED_AT_MS + 2_000), "a later copy is granted");
    shard.has_accepted_since(attempt.into(), ARRIVED_AT_MS)
}

fn attempt(product: &str, buyer: &str, quantity: u32) -> Reserve {
    Reserve { quantity, ..reserve_one_unit(99, product, buyer) }
}

fn with_extras(reserve: Reserve, extras: ReserveExtras) -> Reserve {
    Reserve { extras: OmittedIfDefault(Some(Box::new(extras))), ..reserve }
}

fn with_code(reserve: Reserve) -> Reserve {
    with_extras(reserve, ReserveExtras { code: Some(CODE), ..Default::default() })
}

fn hold(number: u64, product: &str) -> Command {
    Command::Reserve(reserve_one_unit(number, product, "ann"))
}

fn hidden_product_with_code(terms: CodeTerms) -> Vec<Command> {
    let code = |action| Command::Code(Box::new(CodeCommand { group: parse_valid("vip"), action }));
    let put = PutProduct { product: parse_valid("vip"), terms: sale_terms(9, 9), if_revision: None };
    let details = ProductDetails { requires_code: OmittedIfDefault(true), ..Default::default() };
    vec![
        Command::SaveProduct(Box::new(SaveProduct {
            put,
            details,
            inherited: Default::default(),
            paused: None,
        })),
        code(CodeAction::PutSet(
            parse_valid("press"),
            CodeTerms { unlocks: vec![parse_valid("vip")], ..terms },
        )),
        code(CodeAction::Add(parse_valid("press"), vec![CODE])),
    ]
}

#[test]
fn holds_and_payments_of_others_change_nothing() {
    let checkout = Command::Checkout(Checkout { reservation: reservation_id(1), buyer: None });
    let shard =
        shard_with(vec![put_product("x", sale_terms(2, 9))], START_TIME, vec![hold(1, "x"), checkout]);

    assert!(may_pass(&shard, &attempt("x", "bob", 1)));
    assert!(!shard.has_accepted_since((&attempt("x", "bob", 2)).into(), ARRIVED_AT_MS), "it is refused now");
}

#[test]
fn freed_unit_counts_only_against_a_quantity_that_did_not_fit() {
    for (now, changes) in [(START_TIME, vec![cancel_reservation_command(1)]), (LATER, vec![])] {
        let before =
            vec![put_product("x", sale_terms(3, 9)), put_product("y", sale_terms(3, 9)), hold(1, "x")];
        let shard = shard_with(before, now, changes);

        assert!(may_pass(&shard, &attempt("x", "bob", 2)));
        assert!(!may_pass(&shard, &attempt("x", "bob", 3)));
        assert!(may_pass(&shard, &attempt("y", "bob", 3)));
    }
}

#[test]
fn freed_unit_counts_against_the_lines_of_a_cart_together() {
    let settings = SaleSettings { allows_carts: true, ..SaleSettings::default() };
    let mut before = Vec::from(["x.a", "x.b", "x.c"].map(|product| put_product(product, sale_terms(9, 9))));
    before.extend([
        Command::SetSale(Box::new(SetSale { group: parse_valid("x"), settings, if_revision: 0 })),
        set_quota("x", "hall", 3, &["x.a", "x.b", "x.c"]),
        hold(1, "x.c"),
    ]);
    let shard = shard_with(before, START_TIME, vec![cancel_reservation_command(1)]);
    let cart = |units| {
        let more_lines = Some(vec![(parse_valid("x.b"), units)]);
        with_extras(attempt("x.a", "bob", 1), ReserveExtras { more_lines, ..Default::default() })
    };

    assert!(may_pass(&shard, &cart(1)));
    assert!(!may_pass(&shard, &cart(2)));
    assert!(!may_pass(&shard, &attempt("x.a", "bob", 3)));
}

#[test]
fn freed_unit_counts_against_its_own_buyer() {
    let before = vec![put_product("x", sale_terms(9, 1)), hold(1, "x")];
    let shard = shard_with(before, START_TIME, vec![cancel_reservation_command(1)]);

    assert!(!may_pass(&shard, &attempt("x", "ann", 1)));
    assert!(may_pass(&shard, &attempt("x", "bob", 1)));
}

#[test]
fn returned_use_counts_only_if_the_code_was_used_up() {
    for max_uses in [1, 2] {
        let mut before =
            hidden_product_with_code(CodeTerms { max_uses: Some(max_uses), ..Default::default() });
        before.push(Command::Reserve(with_code(reserve_one_unit(1, "vip", "ann"))));
        let shard = shard_with(before, START_TIME, vec![cancel_reservation_command(1)]);

        assert_eq!(may_pass(&shard, &with_code(attempt("vip", "bob", 1))), max_uses == 2);
    }
}

#[test]
fn opening_counts_from_when_it_was_applied() {
    for opens_at in [START_TIME, START_TIME.after(DurationMillis(1))] {
        let shard =
            shard_with(vec![put_product("x", SaleTerms { opens_at, ..sale_terms(9, 9) })], LATER, vec![]);
        assert_eq!(may_pass(&shard, &attempt("x", "bob", 1)), opens_at == START_TIME);

        let before = hidden_product_with_code(CodeTerms { valid_from: Some(opens_at), ..Default::default() });
        let shard = shard_with(before, LATER, vec![]);
        assert_eq!(may_pass(&shard, &with_code(attempt("vip", "bob", 1))), opens_at == START_TIME);
    }
}

#[test]
fn admission_counts_against_its_own_buyer() {
    let join =
        |buyer| access_command(AccessCommand::Join(parse_valid(buyer), JoinRequest::Queue(parse_valid("x"))));
    let before = vec![
        put_product("x", sale_terms(9, 9)),
        set_access_mode("x", AccessMode::Queue(queue_settings(5))),
        join("ann"),
    ];
    let shard = shard_with(before, START_TIME, vec![join("bob")]);

    assert!(may_pass(&shard, &attempt("x", "ann", 1)));
    assert!(!may_pass(&shard, &attempt("x", "bob", 1)));
}

#[test]
fn waitlist_must_have_been_empty_throughout() {
    let request = JoinRequest::Waitlist { product: parse_valid("x"), quantity: 2 };
    let join = access_command(AccessCommand::Join(parse_valid("ann"), request));
    let leave =
        access_command(AccessCommand::Leave(parse_valid("ann"), AccessListName::Waitlist(parse_valid("x"))));
    let before = vec![put_product_with_waitlist("x", sale_terms(1, 2)), join];

    let shard = shard_with(before.clone(), START_TIME, vec![]);
    assert!(!shard.has_accepted_since((&attempt("x", "bob", 1)).into(), ARRIVED_AT_MS));
    assert!(!may_pass(&shard_with(before, START_TIME, vec![leave]), &attempt("x", "bob", 1)));
}

#[test]
fn expired_keys_count_against_a_buyer_who_had_too_many() {
    let mut shard =
        shard_after(MAX_STATE_MACHINE_VERSION, [put_product("x", sale_terms(9, 9)), hold(1, "x")]);
    let cancels =
        (0..IDEMPOTENCY_KEYS_PER_BUYER).map(|key| proposal(Some(key), cancel_reservation_command(1)));
    apply(&mut shard, START_TIME, cancels);
    shard.set_local_time(ARRIVED_AT_MS - 1);

    shard.set_local_time(CHANGED_AT_MS);
    apply(&mut shard, LATER.after(RECORD_RETENTION), []);

    assert!(!may_pass(&shard, &attempt("x", "ann", 1)));
    assert!(may_pass(&shard, &attempt("x", "bob", 1)));
}

#[test]
fn operators_change_and_a_loaded_snapshot_count_against_everyone() {
    let before = vec![put_product("x", sale_terms(9, 9))];
    let shard = shard_with(before.clone(), START_TIME, vec![put_product("y", sale_terms(9, 9))]);
    assert!(!may_pass(&shard, &attempt("x", "bob", 1)));

    let mut loaded = reload_from_snapshot(&shard_with(before, START_TIME, vec![]));
    assert!(!loaded.has_accepted_since((&attempt("x", "bob", 1)).into(), ARRIVED_AT_MS));
    loaded.set_local_time(CHANGED_AT_MS);
    assert!(!may_pass(&loaded, &attempt("x", "bob", 1)));
}
