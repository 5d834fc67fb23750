//! A sample shard with queues, waitlists and draws (lotteries).

use engine::access::{AccessCommand, JoinRequest, ListName, Mode, QueuePatch, QueueSettings};
use engine::{Command, LogDuration, LogTime, Proposal, Query, SaleTerms, Shard, ShardResponse};

use crate::fixtures::{
    ACTIVATE_RULES_2, INIT, START, access, apply, draw_mode, one_unit, put_product, put_with_waitlist,
    queue_settings, sale_terms, set_mode, text,
};
use crate::sample::SHARD;

/// When the queue opens and the draw closes.
pub(crate) const OPENING: LogTime = LogTime(START.0 + 60_000);

/// Returns the commands to apply at [`START`], and those to apply at [`OPENING`]. They use every variant of
/// [`AccessCommand`].
pub(crate) fn commands() -> [Vec<Command>; 2] {
    let join = |buyer, request| access(AccessCommand::Join(text(buyer), request));
    let place = |buyer| join(buyer, JoinRequest::Queue(text("queue")));
    let wait =
        |buyer, product, quantity| join(buyer, JoinRequest::Waitlist { product: text(product), quantity });
    let enter = |buyer, ticket| {
        join(buyer, JoinRequest::Draw { product: text("draw"), quantity: 1, ticket: [ticket; 32] })
    };
    let leave = |buyer, list| access(AccessCommand::Leave(text(buyer), list));
    let settings =
        QueueSettings { opens_at: Some(OPENING), message: Some(text("Soon")), ..queue_settings(1) };
    let patch = QueuePatch {
        max_active: Some(2),
        admit_per_minute: Some(Some(6_000)),
        admission: Some(LogDuration::from_secs(90)),
        max_waiting: Some(100),
        paused: Some(false),
        message: Some(Some(text("Now"))),
    };
    let expires_at = Some(OPENING);
    let before = vec![
        Command::Subscribe(text("shop")),
        put_product("queue", sale_terms(5, 1)),
        put_product("draw", sale_terms(1, 1)),
        put_with_waitlist("waitlist", SaleTerms { opens_at: OPENING, ..sale_terms(1, 2) }),
        put_with_waitlist("cleared", sale_terms(0, 1)),
        set_mode("queue", Mode::Queue(settings)),
        set_mode("draw", draw_mode(OPENING)),
        set_mode("waitlist", Mode::Open),
        place("alice"),
        place("bob"),
        place("carol"),
        place("dora"),
        leave("dora", ListName::Queue(text("queue"))),
        access(AccessCommand::Admit { group: text("queue"), buyers: vec![text("erin")], expires_at }),
        enter("alice", 1),
        enter("bob", 2),
        enter("carol", 3),
        enter("dora", 4),
        leave("dora", ListName::Draw(text("draw"))),
        wait("alice", "waitlist", 2),
        wait("bob", "waitlist", 1),
        wait("carol", "waitlist", 1),
        wait("alice", "cleared", 1),
    ];
    let after = vec![
        access(AccessCommand::Shuffle { queue: 0, seed: [6; 16] }),
        access(AccessCommand::ChangeQueue(text("queue"), patch)),
        access(AccessCommand::Admit { group: text("queue"), buyers: vec![text("fred")], expires_at: None }),
        Command::Reserve(one_unit(1, "queue", "fred")),
        access(AccessCommand::CommitDraw { draw: 1, commitment: [7; 32] }),
        access(AccessCommand::RevealDraw { draw: 1, signature: [8; 48] }),
        access(AccessCommand::AllocateDraw { draw: 1, start: 0, entries: vec![2, 0] }),
        leave("bob", ListName::Waitlist(text("waitlist"))),
        access(AccessCommand::ClearWaitlist(text("cleared"))),
    ];
    [before, after]
}

/// Returns a shard in the middle of a sale. `take_event_blocks` has not been called on it.
pub(crate) fn shard() -> Shard {
    let [before, after] = commands();
    let mut shard = Shard::new(SHARD);
    for (now, commands) in [(START, vec![INIT, ACTIVATE_RULES_2]), (START, before), (OPENING, after)] {
        apply(&mut shard, now, commands.into_iter().map(Proposal::new)).assert_done();
    }
    shard
}

/// Returns queries about each kind of list in [`shard`], with their responses.
pub(crate) fn reads() -> Vec<(Query, ShardResponse)> {
    let queries = [
        Query::Access(text("queue")),
        Query::Access(text("draw")),
        Query::Entry(ListName::Queue(text("queue")), text("alice")),
        Query::Entry(ListName::Waitlist(text("waitlist")), text("alice")),
        Query::Entry(ListName::Draw(text("draw")), text("carol")),
    ];
    let shard = shard();
    queries.map(|query| (query.clone(), shard.query(&query).expect("the sample has this list"))).into()
}
