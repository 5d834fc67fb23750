//! Tests that the checks of queues, waitlists and draws detect violations. The tests run a real shard and
//! give the checks a falsified version of its events or results.

use std::collections::BTreeMap;

use ::draw::{Manifest, Proof};
use engine::access::{
    AccessCommand, AccessListName, AccessMode, BeaconRound, DrawSettings, EntryStatus, JoinRequest,
    QueueSettings,
};
use engine::command::{InitShard, SaveProduct, UpgradeStateMachine};
use engine::view::{ReservationStatus, ReservationView};
use engine::{
    BuyerId, CommandResult, DurationMillis, EventPayload, MAX_STATE_MACHINE_VERSION, PaymentMode,
    ProductDetails, Query, Refusal, ShardResponse, UnixMillis,
};
use node::replica::shard::request::ShardOp;

use super::draw::DrawModel;
use super::list::{EntryRank, ExpectedEntry};
use super::*;
use crate::clients::SimCatalog;
use crate::invariant_checks::fixtures::{reservation_event, sample_reservation};
use crate::invariant_checks::op_record::OpRecord;
use crate::machine::ClientResult;
use crate::rng::SimRng;

fn parse_id<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("valid id")
}

fn randomness_beacon() -> LocalRandomnessBeacon {
    LocalRandomnessBeacon::new([1; 32], 0, 1)
}

fn access_command(command: AccessCommand) -> Command {
    Command::Access(Box::new(command))
}

fn join_queue(buyer: &str) -> AccessCommand {
    AccessCommand::Join(parse_id(buyer), JoinRequest::Queue(parse_id("thing0")))
}

fn queue_name() -> AccessListName {
    AccessListName::Queue(parse_id("thing0"))
}

/// A shard with two units of the product `thing0.a` (in product group `thing0`), which go on sale at time
/// 100.
struct SaleFixture {
    check: AccessCheck,
    now: u64,
    log_index: u64,
}

impl SaleFixture {
    fn new() -> SaleFixture {
        let mut put = SimCatalog::random(&SimRng::new(1), 1, false).products[0].put_command.clone();
        (put.terms.stock, put.terms.opens_at, put.terms.payment_mode) =
            (2, UnixMillis(100), PaymentMode::External);
        let details = ProductDetails { has_waitlist: true, ..ProductDetails::default() };
        let mut sale =
            SaleFixture { check: AccessCheck::new(ShardId(0), randomness_beacon()), now: 1, log_index: 0 };
        sale.run(Command::InitShard(InitShard { secret: [7; 16] }));
        sale.run(Command::UpgradeStateMachine(UpgradeStateMachine { version: MAX_STATE_MACHINE_VERSION }));
        sale.run(Command::SaveProduct(Box::new(SaveProduct {
            put,
            details,
            inherited: Default::default(),
            paused: None,
        })));
        sale
    }

    /// Returns a sale whose queue admits one buyer at a time. Ann joined before the sale opened and is
    /// admitted. Bob and Cat joined later, and wait.
    fn with_queue() -> SaleFixture {
        let mut sale = SaleFixture::with_unshuffled_queue();
        sale.run(access_command(AccessCommand::Shuffle { queue: sale.queue_id(), seed: [3; 16] }));
        sale
    }

    fn with_unshuffled_queue() -> SaleFixture {
        let mode = AccessMode::Queue(QueueSettings {
            max_active: 1,
            admit_per_minute: None,
            admission_duration: DurationMillis(1_000),
            opens_at: Some(UnixMillis(100)),
            max_waiting: 9,
            paused: false,
            message: None,
        });
        let mut sale = SaleFixture::new();
        sale.run(access_command(AccessCommand::SetMode { group: parse_id("thing0"), mode, force: false }));
        sale.run(access_command(join_queue("ann")));
        sale.now = 100;
        sale.run(access_command(join_queue("bob")));
        sale.run(access_command(join_queue("cat")));
        sale
    }

    fn queue_id(&self) -> u32 {
        match self.check.shard_copy.access_tasks()[..] {
            [engine::access::AccessTask::Shuffle { queue, .. }] => queue,
            _ => panic!("the queue does not wait for its shuffle"),
        }
    }

    fn batch(&self, proposals: Vec<Proposal>) -> Batch {
        Batch {
            now: UnixMillis(self.now),
            state_machine_version: self.check.shard_copy.state_machine_version(),
            proposals,
        }
    }

    fn run(&mut self, command: Command) {
        self.log_index += 1;
        let batch = self.batch(vec![Proposal::new(command)]);
        self.check.on_batch(self.log_index, &batch).expect("the real shard passes");
    }

    /// Applies `command` to the shard but not to the checker's model of the expected state. Returns the
    /// events.
    fn apply_bypassing_model(&mut self, command: Option<AccessCommand>) -> Vec<Event> {
        let (batch, proposal) = (self.batch(Vec::new()), command.map(access_command).map(Proposal::new));
        apply_one_proposal(&mut self.check.shard_copy, &batch, proposal.as_ref()).1
    }

    #[track_caller]
    fn assert_violation(&mut self, events: &[Event], expected: &str) {
        let result = self.check.model.on_step(self.log_index, None, events, &self.check.shard_copy);
        assert!(result.as_ref().is_err_and(|reason| reason.contains(expected)), "{result:?}");
    }
}

/// Returns `events` with the buyer in each access list or reservation event replaced by `buyer`.
fn with_buyer_replaced(mut events: Vec<Event>, buyer: &str) -> Vec<Event> {
    for event in &mut events {
        match &mut event.payload {
            EventPayload::Access(list_event) => list_event.buyer = parse_id(buyer),
            EventPayload::Reservation(view) => view.buyer = parse_id(buyer),
            _ => {}
        }
    }
    events
}

/// Returns a sale in which Ann's admission has just expired, and the events that admit Bob next.
fn sale_with_next_admission() -> (SaleFixture, Vec<Event>) {
    let mut sale = SaleFixture::with_queue();
    sale.now = 1_100;
    let events = sale.apply_bypassing_model(None);
    (sale, events)
}

#[test]
fn detects_out_of_order_and_repeated_queue_admissions() {
    let (mut sale, events) = sale_with_next_admission();
    sale.assert_violation(&with_buyer_replaced(events, "cat"), "overtook bob");
    let (mut sale, events) = sale_with_next_admission();
    sale.assert_violation(&with_buyer_replaced(events, "ann"), "without waiting");
    let (_, events) = sale_with_next_admission();
    SaleFixture::with_unshuffled_queue().assert_violation(&events, "overtook ann");
    SaleFixture::with_unshuffled_queue()
        .assert_violation(&with_buyer_replaced(events, "ann"), "before the shuffle");
}

#[test]
fn detects_admission_without_a_free_slot() {
    SaleFixture::with_queue().assert_violation(&sale_with_next_admission().1, "1 slots in use");
}

#[test]
fn detects_missing_and_unexpected_queue_entries() {
    let mut sale = SaleFixture::with_queue();
    sale.apply_bypassing_model(Some(AccessCommand::Leave(parse_id("cat"), queue_name())));
    sale.assert_violation(&[], "for cat, found None");
    let mut sale = SaleFixture::with_queue();
    sale.apply_bypassing_model(Some(join_queue("dan")));
    sale.assert_violation(&[], "expected Some(2) queued");
}

#[test]
fn detects_units_for_a_buyer_who_was_not_admitted() {
    let hold = ReservationView { buyer: parse_id("bob"), ..sample_reservation(1, ReservationStatus::Held) };
    SaleFixture::with_queue()
        .assert_violation(&[reservation_event(100, hold)], "bob got units without an admission");
}

#[test]
fn detects_overtaken_waitlist_entry() {
    let mut sale = SaleFixture::new();
    for buyer in ["ann", "bob"] {
        let request = JoinRequest::Waitlist { product: parse_id("thing0.a"), quantity: 2 };
        sale.run(access_command(AccessCommand::Join(parse_id(buyer), request)));
    }
    sale.now = 100;
    let events = sale.apply_bypassing_model(None);
    sale.assert_violation(&with_buyer_replaced(events, "bob"), "overtook ann");
}

#[test]
fn detects_response_that_matches_no_state_in_the_log_range() {
    // In this fixture, Bob joins at log index 6, and Ann is admitted at log index 8.
    let sale = SaleFixture::with_queue();
    let first_match = |op, result, from, to| {
        sale.check.history.first_match(&OpRecord::completed(op, ClientResult::Answered(result)), from, to)
    };
    let read = |buyer| ShardOp::Query(Query::Entry(queue_name(), parse_id(buyer)));
    let entry_response_of = |buyer| {
        let entry = sale
            .check
            .shard_copy
            .buyer_entry(&queue_name(), &parse_id(buyer))
            .expect("the buyer has a place");
        CommandResult::Done { response: ShardResponse::Entry(Box::new(entry)), replayed: false }
    };
    let not_found = || CommandResult::Refused(Refusal::NotFound);
    assert_eq!(first_match(read("bob"), not_found(), 5, 8), Some(Some(5)));
    assert_eq!(first_match(read("bob"), not_found(), 6, 8), Some(None), "a stale read");
    assert_eq!(first_match(read("ann"), entry_response_of("ann"), 5, 8), Some(Some(8)));
    assert_eq!(
        first_match(read("ann"), entry_response_of("ann"), 5, 7),
        Some(None),
        "an uncommitted admission"
    );
    let join = ShardOp::Command(access_command(join_queue("dan")), None);
    assert_eq!(
        first_match(join, entry_response_of("cat"), 0, 8),
        Some(None),
        "an acknowledged join was lost"
    );
    let leave = ShardOp::Command(access_command(AccessCommand::Leave(parse_id("bob"), queue_name())), None);
    let done = CommandResult::Done { response: ShardResponse::Empty, replayed: false };
    assert_eq!(first_match(leave, done, 0, 8), Some(None), "an acknowledged leave was lost");
}

/// Returns a closed draw in which two buyers compete for one unit. Also returns the draw's commitment, and
/// the buyers as `[winner, loser]`.
fn closed_draw() -> (DrawModel, [u8; 32], [BuyerId; 2]) {
    let (chain_hash, stock) =
        (randomness_beacon().chain().hash, BTreeMap::from([("thing0.a".to_owned(), 1)]));
    let round = BeaconRound { chain_hash, round: 9, due_at: UnixMillis(8_000) };
    let settings = DrawSettings {
        opens_at: None,
        closes_at: UnixMillis(5_000),
        beacon_round: round,
        extension: Default::default(),
        offer_duration: None,
        message: None,
    };
    let (mut draw, mut buyers, tickets) =
        (DrawModel::new(settings), [parse_id("ann"), parse_id("bob")], [[1; 32], [2; 32]]);
    draw.stock_at_close = Some(stock.clone());
    let entry = ExpectedEntry::waiting(EntryRank::Random, UnixMillis(0), Some((parse_id("thing0.a"), 1)));
    let entries = tickets.map(|ticket| ExpectedEntry { draw_ticket: Some(ticket), ..entry.clone() });
    draw.entries.entries.extend(buyers.clone().into_iter().zip(entries));
    let manifest = Manifest {
        product_group: "thing0".to_owned(),
        beacon_chain_hash: chain_hash,
        beacon_round: 9,
        closes_at_ms: 5_000,
        stock,
    };
    let entries =
        tickets.map(|ticket| ::draw::PublicEntry { ticket, product_id: "thing0.a".into(), quantity: 1 });
    let mut proof = Proof::commit(&manifest, entries.to_vec());
    if proof.draw_winners(randomness_beacon().sign(9)).expect("valid manifest") == [1, 0] {
        buyers.reverse();
    }
    (draw, proof.commitment, buyers)
}

#[test]
fn detects_wrong_or_repeated_commitment_and_signature() {
    let (group, (mut draw, commitment, _)) = (parse_id("thing0"), closed_draw());
    draw.entries.entries.pop_last();
    assert!(draw.on_commitment(&group, commitment).is_err(), "the commitment is for other entries");
    let (mut draw, ..) = closed_draw();
    assert!(
        draw.on_beacon_signature(&randomness_beacon(), randomness_beacon().sign(9)).is_err(),
        "there is no commitment yet"
    );
    assert_eq!(draw.on_commitment(&group, commitment), Ok(()));
    assert!(draw.on_commitment(&group, commitment).is_err());
    assert!(draw.on_beacon_signature(&randomness_beacon(), randomness_beacon().sign(10)).is_err());
    assert_eq!(draw.on_beacon_signature(&randomness_beacon(), randomness_beacon().sign(9)), Ok(()));
    assert!(draw.on_beacon_signature(&randomness_beacon(), randomness_beacon().sign(9)).is_err());
}

#[test]
fn detects_wrong_missing_or_repeated_draw_results() {
    let is_valid = |results: &[(usize, EntryStatus)]| {
        let (mut draw, commitment, buyers) = closed_draw();
        draw.on_commitment(&parse_id("thing0"), commitment).expect("valid commitment");
        draw.on_beacon_signature(&randomness_beacon(), randomness_beacon().sign(9)).expect("valid signature");
        results.iter().all(|&(rank, status)| draw.on_result(&buyers[rank], status).is_ok()) && draw.is_done()
    };
    let (won, lost) = (EntryStatus::Won, EntryStatus::Lost);
    assert!(is_valid(&[(0, won), (1, lost)]));
    assert!(!is_valid(&[(1, won), (0, lost)]) && !is_valid(&[(0, won), (1, won)]));
    assert!(!is_valid(&[(0, won)]) && !is_valid(&[(0, won), (1, lost), (1, lost)]));
}
