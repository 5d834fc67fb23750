//! Builds a sample shard with a queue, waitlists and a draw, for fuzz and compatibility tests.

use engine::access::{AccessCommand, AccessListName, AccessMode, JoinRequest, QueuePatch, QueueSettings};
use engine::{Command, DurationMillis, Proposal, Query, SaleTerms, Shard, ShardResponse, UnixMillis};

use crate::fixtures::{
    INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, access_command, apply, draw_mode, parse_valid,
    put_product, put_product_with_waitlist, queue_settings, reserve_one_unit, sale_terms, set_access_mode,
};
use crate::sample_shards::SHARD;

/// When the queue opens and the draw closes.
pub(crate) const QUEUE_OPENS_AT: UnixMillis = UnixMillis(START_TIME.0 + 60_000);

/// Returns the commands to apply at [`START_TIME`], and those to apply at [`QUEUE_OPENS_AT`]. They use every
/// variant of [`AccessCommand`].
pub(crate) fn sample_commands() -> [Vec<Command>; 2] {
    let join = |buyer, request| access_command(AccessCommand::Join(parse_valid(buyer), request));
    let join_queue = |buyer| join(buyer, JoinRequest::Queue(parse_valid("queue")));
    let join_waitlist = |buyer, product, quantity| {
        join(buyer, JoinRequest::Waitlist { product: parse_valid(product), quantity })
    };
    let enter_draw = |buyer, ticket| {
        join(buyer, JoinRequest::Draw { product: parse_valid("draw"), quantity: 1, ticket: [ticket; 32] })
    };
    let leave = |buyer, list| access_command(AccessCommand::Leave(parse_valid(buyer), list));
    let settings = QueueSettings {
        opens_at: Some(QUEUE_OPENS_AT),
        message: Some(parse_valid("Soon")),
        ..queue_settings(1)
    };
    let patch = QueuePatch {
        max_active: Some(2),
        admit_per_minute: Some(Some(6_000)),
        admission_duration: Some(DurationMillis::from_secs(90)),
        max_waiting: Some(100),
        paused: Some(false),
        message: Some(Some(parse_valid("Now"))),
    };
    let expires_at = Some(QUEUE_OPENS_AT);
    let commands_before_opening = vec![
        Command::Subscribe(parse_valid("shop")),
        put_product("queue", sale_terms(5, 1)),
        put_product("draw", sale_terms(1, 1)),
        put_product_with_waitlist("waitlist", SaleTerms { opens_at: QUEUE_OPENS_AT, ..sale_terms(1, 2) }),
        put_product_with_waitlist("cleared", sale_terms(0, 1)),
        set_access_mode("queue", AccessMode::Queue(settings)),
        set_access_mode("draw", draw_mode(QUEUE_OPENS_AT)),
        set_access_mode("waitlist", AccessMode::Open),
        join_queue("alice"),
        join_queue("bob"),
        join_queue("carol"),
        join_queue("dora"),
        leave("dora", AccessListName::Queue(parse_valid("queue"))),
        access_command(AccessCommand::Admit {
            group: parse_valid("queue"),
            buyers: vec![parse_valid("erin")],
            expires_at,
        }),
        enter_draw("alice", 1),
        enter_draw("bob", 2),
        enter_draw("carol", 3),
        enter_draw("dora", 4),
        leave("dora", AccessListName::Draw(parse_valid("draw"))),
        join_waitlist("alice", "waitlist", 2),
        join_waitlist("bob", "waitlist", 1),
        join_waitlist("carol", "waitlist", 1),
        join_waitlist("alice", "cleared", 1),
    ];
    let commands_at_opening = vec![
        access_command(AccessCommand::Shuffle { queue: 0, seed: [6; 16] }),
        access_command(AccessCommand::ChangeQueue(parse_valid("queue"), patch)),
        access_command(AccessCommand::Admit {
            group: parse_valid("queue"),
            buyers: vec![parse_valid("fred")],
            expires_at: None,
        }),
        Command::Reserve(reserve_one_unit(1, "queue", "fred")),
        access_command(AccessCommand::CommitDraw { draw: 1, commitment: [7; 32] }),
        access_command(AccessCommand::RevealDraw { draw: 1, signature: [8; 48] }),
        access_command(AccessCommand::AllocateDraw { draw: 1, start: 0, entries: vec![2, 0] }),
        leave("bob", AccessListName::Waitlist(parse_valid("waitlist"))),
        access_command(AccessCommand::ClearWaitlist(parse_valid("cleared"))),
    ];
    [commands_before_opening, commands_at_opening]
}

/// Returns a shard in the middle of a sale. The shard still holds all the events that it has emitted.
pub(crate) fn build_sample_shard() -> Shard {
    let [commands_before_opening, commands_at_opening] = sample_commands();
    let mut shard = Shard::new(SHARD);
    for (now, commands) in [
        (START_TIME, vec![INIT_SHARD, UPGRADE_STATE_MACHINE_TO_V2]),
        (START_TIME, commands_before_opening),
        (QUEUE_OPENS_AT, commands_at_opening),
    ] {
        apply(&mut shard, now, commands.into_iter().map(Proposal::new)).assert_all_succeeded();
    }
    shard
}

/// Returns queries about each kind of list in [`shard`], with their responses.
pub(crate) fn queries_with_responses() -> Vec<(Query, ShardResponse)> {
    let queries = [
        Query::Access(parse_valid("queue")),
        Query::Access(parse_valid("draw")),
        Query::Entry(AccessListName::Queue(parse_valid("queue")), parse_valid("alice")),
        Query::Entry(AccessListName::Waitlist(parse_valid("waitlist")), parse_valid("alice")),
        Query::Entry(AccessListName::Draw(parse_valid("draw")), parse_valid("carol")),
    ];
    let shard = build_sample_shard();
    queries.map(|query| (query.clone(), shard.query(&query).expect("the sample has this list"))).into()
}
