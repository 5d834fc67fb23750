//! Tests of rounds for a product that some buyers can reserve, or that is off sale. A follower that lags is modelled
//! by drafting first, and changing the leader's state afterwards.

use engine::access::{AccessCommand, AccessListName, AccessMode, AccessModeKind, QueueSettings};
use engine::cart::ReserveExtras;
use engine::command::{AdjustStock, PutProduct, SaveProduct};
use engine::sale::{SaleSettings, SetSale};
use engine::{
    AdjustmentId, Command, DurationMillis, LineRefusal, OmittedIfDefault, ProductDetails, Refusal, UnixMillis,
};
use node::replica::shard::refusals::candidates::Refusals;
use node::replica::shard::refusals::round::{DraftPosition, RefusalRound, draft_refusals};
use node::replica::shard::request::{LeaderRequest, NotExecutedReason, ShardOp};

use super::harness::ShardHarness;
use super::{is_done, is_not_executed};

const NOT_ADMITTED: Option<Refusal> = Some(Refusal::NotAdmitted(AccessModeKind::Queue));

struct Round(RefusalRound, Vec<Option<DraftPosition>>);

impl Round {
    fn draft(shard: &ShardHarness, requests: &[LeaderRequest]) -> Round {
        let (drafts, positions) = draft_refusals(shard.core.engine(), requests);
        let round = RefusalRound {
            leader_term: shard.leader_term,
            applied_index: shard.core.last_applied().unwrap().index,
            sender_votes_for_leader: true,
            round_trip_us: 0,
            drafts,
        };
        Round(round, positions)
    }

    fn confirm(&self, shard: &mut ShardHarness) -> Refusals {
        shard.core.confirm_round(shard.clock_reading, &self.0).refusals(&self.0.drafts, &self.1)
    }
}

fn propose(shard: &mut ShardHarness, command: Command) {
    shard.submit_op("operator", ShardOp::Command(command, None));
    shard.flush();
}

fn run(shard: &mut ShardHarness, command: Command) {
    propose(shard, command);
    shard.commit_all();
    let reply = shard.replies.remove("operator");
    assert!(is_done(reply.as_ref(), false), "{reply:?}");
}

fn set_mode(mode: AccessMode) -> Command {
    Command::Access(Box::new(AccessCommand::SetMode { group: "shoe".parse().unwrap(), mode, force: true }))
}

fn open_queue() -> Command {
    set_mode(AccessMode::Queue(QueueSettings {
        max_active: 1,
        admit_per_minute: None,
        admission_duration: DurationMillis::from_secs(60),
        opens_at: None,
        max_waiting: 10,
        paused: false,
        message: None,
    }))
}

fn admit(buyer: &str) -> Command {
    let buyers = vec![buyer.parse().unwrap()];
    Command::Access(Box::new(AccessCommand::Admit {
        group: "shoe".parse().unwrap(),
        buyers,
        expires_at: None,
    }))
}

fn save(shard: &ShardHarness, change: fn(&mut SaveProduct)) -> Command {
    let view = shard.core.engine().product(&"shoe".parse().unwrap()).unwrap();
    let put = PutProduct { product: view.id, terms: view.terms, if_revision: None };
    let mut save = SaveProduct {
        put,
        details: ProductDetails::default(),
        inherited: Default::default(),
        paused: Some(false),
    };
    change(&mut save);
    Command::SaveProduct(Box::new(save))
}

fn leader() -> ShardHarness {
    ShardHarness::leader_with_stock(10)
}

fn leader_with_queue() -> ShardHarness {
    let mut shard = leader();
    run(&mut shard, open_queue());
    shard
}

fn attempts<const N: usize>(shard: &mut ShardHarness, buyers: [&str; N]) -> [LeaderRequest; N] {
    buyers.map(|buyer| {
        let op = shard.reserve_op(buyer, "k", 1);
        shard.build_request(op)
    })
}

fn attempt_with(shard: &mut ShardHarness, extras: ReserveExtras) -> [LeaderRequest; 1] {
    let mut op = shard.reserve_op("ann", "k", 1);
    let ShardOp::Command(Command::Reserve(reserve), _) = &mut op else { panic!("no attempt") };
    reserve.extras = OmittedIfDefault(Some(Box::new(extras)));
    [shard.build_request(op)]
}

#[test]
fn buyer_who_was_just_admitted_is_neither_refused_nor_fenced() {
    let mut shard = leader_with_queue();
    let requests = attempts(&mut shard, ["ann", "ben", "cat"]);
    let round = Round::draft(&shard, &requests);
    run(&mut shard, admit("ben"));
    assert_eq!(round.confirm(&mut shard), [NOT_ADMITTED, None, NOT_ADMITTED]);

    run(&mut shard, admit("ann"));
    let [delayed, forwarded, _] = requests;
    shard.deliver_request(delayed, "delayed");
    shard.deliver_request(forwarded, "forwarded");
    shard.flush();
    shard.finish_leadership_check(true);
    shard.commit_all();
    assert!(is_not_executed(shard.replies.get("delayed"), NotExecutedReason::KeyFenced));
    assert!(is_done(shard.replies.get("forwarded"), false));
}

#[test]
fn winner_is_not_refused_after_the_admission_has_ended() {
    let mut shard = leader_with_queue();
    let requests = attempts(&mut shard, ["ann", "ben"]);
    let round = Round::draft(&shard, &requests);
    run(&mut shard, admit("ann"));
    shard.reserve_and_commit("ann", "ann", "k");
    let leave = AccessCommand::Leave("ann".parse().unwrap(), AccessListName::Queue("shoe".parse().unwrap()));
    run(&mut shard, Command::Access(Box::new(leave)));

    assert!(!shard.core.engine().admitted_buyers().may_contain(engine::unkeyed_hash("ann")));
    assert_eq!(round.confirm(&mut shard), [None, NOT_ADMITTED]);
}

#[test]
fn undecided_attempt_holds_up_only_its_own_key() {
    let mut shard = leader();
    propose(&mut shard, open_queue());
    shard.reserve("ann", "ann", "k");
    shard.flush();
    shard.commit_oldest_proposal();

    let requests = attempts(&mut shard, ["ann", "ben"]);
    assert_eq!(Round::draft(&shard, &requests).confirm(&mut shard), [None, NOT_ADMITTED]);
}

#[test]
fn admitted_buyer_shares_no_result_with_the_crowd() {
    let mut shard = leader_with_queue();
    run(&mut shard, admit("ben"));
    let requests = attempts(&mut shard, ["ann", "ben", "cat"]);
    let expected = [NOT_ADMITTED, None, NOT_ADMITTED];
    assert_eq!(Round::draft(&shard, &requests).confirm(&mut shard), expected);
    assert_eq!(shard.core.refuse_candidates(shard.clock_reading, &requests), expected);
}

#[test]
fn each_new_kind_needs_its_rules_and_ends_with_its_cause() {
    let original = leader();
    let restore = save(&original, |_| ());
    let cases = [
        (open_queue(), NOT_ADMITTED, set_mode(AccessMode::Open)),
        (save(&original, |it| it.paused = Some(true)), Some(Refusal::SalePaused), restore.clone()),
        (save(&original, |it| it.details.requires_code.0 = true), Some(Refusal::NotFound), restore.clone()),
        (
            save(&original, |it| it.put.terms.closes_at = Some(UnixMillis(1))),
            Some(Refusal::SaleEnded),
            restore,
        ),
    ];
    for (cause, refusal, remedy) in cases {
        let mut shard = leader();
        run(&mut shard, cause);
        let requests = attempts(&mut shard, ["ann"]);
        let round = Round::draft(&shard, &requests);
        shard.put_product("boot", 1);
        assert_eq!(round.confirm(&mut shard), [refusal]);

        run(&mut shard, remedy);
        assert_eq!(round.confirm(&mut shard), [None]);
    }
}

#[test]
fn unknown_code_is_left_to_the_leader() {
    let mut shard = leader();
    let hide = save(&shard, |it| it.details.requires_code.0 = true);
    run(&mut shard, hide);
    let requests =
        attempt_with(&mut shard, ReserveExtras { code: Some([1; 16]), ..ReserveExtras::default() });
    assert_eq!(Round::draft(&shard, &requests).1, [None]);
}

#[test]
fn cart_is_refused_while_one_line_is_sold_out() {
    let mut shard = leader();
    shard.put_product("shoe.red", 0);
    let settings = SaleSettings { allows_carts: true, ..SaleSettings::default() };
    run(
        &mut shard,
        Command::SetSale(Box::new(SetSale { group: "shoe".parse().unwrap(), settings, if_revision: 0 })),
    );
    let more_lines = Some(vec![("shoe.red".parse().unwrap(), 1)]);
    let requests = attempt_with(&mut shard, ReserveExtras { more_lines, ..ReserveExtras::default() });
    let round = Round::draft(&shard, &requests);

    shard.put_product("boot", 1);
    let refusal = Refusal::SoldOut { available: 0, may_become_available: false };
    let line = LineRefusal { index: 1, product: "shoe.red".parse().unwrap(), refusal };
    assert_eq!(round.confirm(&mut shard), [Some(Refusal::Line(Box::new(line)))]);

    let restock = AdjustStock {
        id: AdjustmentId([1; 16]),
        product: "shoe.red".parse().unwrap(),
        delta: 1,
        reason: "delivery".parse().unwrap(),
    };
    run(&mut shard, Command::AdjustStock(restock));
    assert_eq!(round.confirm(&mut shard), [None]);
}

#[test]
fn round_covers_any_number_of_products_in_any_order() {
    let mut shard = leader();
    let mut requests = Vec::new();
    for product in (0..1_100).map(|number| format!("p{number}")) {
        shard.put_product(&product, 0);
        let mut op = shard.reserve_op("ann", &product, 1);
        let ShardOp::Command(Command::Reserve(reserve), _) = &mut op else { panic!("no attempt") };
        reserve.product = product.parse().unwrap();
        requests.push(shard.build_request(op));
    }
    requests.extend_from_within(..);

    let round = Round::draft(&shard, &requests);
    shard.put_product("boot", 1);
    assert_eq!(round.0.drafts.len(), 1_100);
    assert!(round.confirm(&mut shard).iter().all(Option::is_some));
}
