//! Parses and formats the commands and views of "access": the queues, waitlists and draws (lotteries) that
//! decide which buyers may reserve.

use engine::access::{
    AccessCommand, AccessConflict, AccessEvent, AccessTask, AccessView, BeaconRound, DrawContents,
    DrawSettings, DrawView, EntryView, JoinRequest, ListName, Mode, QueuePatch, QueueSettings, QueueView,
};
use engine::{BuyerId, LogDuration, LogTime, Query, Shard, limits};

use super::print::{optional, to_words};
use super::words::Words;
use super::{clock, names};

/// Parses a queue, waitlist or draw command. Returns `None` if `verb` starts another kind of command.
pub(crate) fn command(verb: &str, words: &mut Words<'_>) -> Option<AccessCommand> {
    Some(match verb {
        "mode" => parse_set_mode(words),
        "change-queue" => {
            let (group, mut patch) = (words.parse("a group"), QueuePatch::default());
            while let Some(word) = words.next() {
                parse_queue_setting(word, words, &mut patch);
            }
            AccessCommand::ChangeQueue(group, patch)
        }
        "admit" => AccessCommand::Admit {
            group: words.parse("a group"),
            buyers: words.read("buyers like alice,bob or 50*b", buyers),
            expires_at: (words.next() == Some("expires")).then(|| words.time()),
        },
        "clear-waitlist" => AccessCommand::ClearWaitlist(words.parse("a product")),
        "join" => AccessCommand::Join(words.parse("a buyer"), join_request(words)),
        "leave" => AccessCommand::Leave(words.parse("a buyer"), list_name(words)),
        "shuffle" => AccessCommand::Shuffle { queue: words.parse("a list id"), seed: [1; 16] },
        "commit" => AccessCommand::CommitDraw { draw: words.parse("a list id"), commitment: [2; 32] },
        "reveal" => AccessCommand::RevealDraw { draw: words.parse("a list id"), signature: [3; 48] },
        "allocate" => AccessCommand::AllocateDraw {
            draw: words.parse("a list id"),
            entries: words.read("entry numbers like 2,0,1", |word| {
                word.split(',').map(|number| number.parse().ok()).collect()
            }),
            start: if words.next() == Some("after") { words.parse("a number") } else { 0 },
        },
        _ => return None,
    })
}

fn parse_set_mode(words: &mut Words<'_>) -> AccessCommand {
    let (group, kind) = (words.parse("a group"), words.next());
    let (mut patch, mut force) = (QueuePatch::default(), false);
    let (mut opens_at, mut closes_at, mut due_at, mut offer) = (None, LogTime(0), None, None);
    while let Some(word) = words.next() {
        match word {
            "force" => force = true,
            "opens" => opens_at = Some(words.time()),
            "closes" => closes_at = words.time(),
            "due" => due_at = Some(words.time()),
            "offer" => offer = Some(words.duration()),
            _ => parse_queue_setting(word, words, &mut patch),
        }
    }
    let (message, five_minutes) = (patch.message.flatten(), LogDuration::from_secs(300));
    let mode = match kind {
        Some("open") => Mode::Open,
        Some("queue") => Mode::Queue(QueueSettings {
            max_active: patch.max_active.unwrap_or(1),
            admit_per_minute: patch.admit_per_minute.flatten(),
            admission: patch.admission.unwrap_or(five_minutes),
            opens_at,
            max_waiting: patch.max_waiting.unwrap_or(limits::LIST_ENTRIES_MAX),
            paused: patch.paused.unwrap_or(false),
            message,
        }),
        Some("draw") => {
            let due_at = due_at.unwrap_or(closes_at.after(five_minutes));
            let beacon = BeaconRound { chain: [4; 32], round: due_at.0 / 1_000, due_at };
            Mode::Draw(DrawSettings { opens_at, closes_at, beacon, offer, message })
        }
        _ => words.fail("open, queue or draw"),
    };
    AccessCommand::SetMode { group, mode, force }
}

fn parse_queue_setting(word: &str, words: &mut Words<'_>, patch: &mut QueuePatch) {
    match word {
        "slots" => patch.max_active = Some(words.parse("a number")),
        "rate" => patch.admit_per_minute = Some(Some(words.parse("a number"))),
        "no-rate" => patch.admit_per_minute = Some(None),
        "admission" => patch.admission = Some(words.duration()),
        "max-waiting" => patch.max_waiting = Some(words.parse("a number")),
        "pause" | "resume" => patch.paused = Some(word == "pause"),
        "message" => patch.message = Some(Some(words.parse("a message"))),
        "no-message" => patch.message = Some(None),
        _ => words.option(word),
    }
}

/// Parses a list of buyers: `alice,bob`, or `50*b` for `b1` to `b50`.
fn buyers(word: &str) -> Option<Vec<BuyerId>> {
    match word.split_once('*') {
        Some((count, name)) => {
            (1..=count.parse::<u32>().ok()?).map(|number| format!("{name}{number}").parse().ok()).collect()
        }
        None => word.split(',').map(|name| name.parse().ok()).collect(),
    }
}

fn join_request(words: &mut Words<'_>) -> JoinRequest {
    let (kind, name) = (words.next(), words.parse::<String>("a group or product"));
    let (mut quantity, mut ticket) = (1, [0; 32]);
    while let Some(word) = words.next() {
        match word {
            "quantity" => quantity = words.parse("units"),
            "ticket" => ticket = [words.parse("a number"); 32],
            _ => words.option(word),
        }
    }
    let name = &mut Words::new(&name);
    match kind {
        Some("queue") => JoinRequest::Queue(name.parse("a group")),
        Some("waitlist") => JoinRequest::Waitlist { product: name.parse("a product"), quantity },
        Some("draw") => JoinRequest::Draw { product: name.parse("a product"), quantity, ticket },
        _ => words.fail("queue, waitlist or draw"),
    }
}

fn list_name(words: &mut Words<'_>) -> ListName {
    match words.next() {
        Some("queue") => ListName::Queue(words.parse("a group")),
        Some("waitlist") => ListName::Waitlist(words.parse("a product")),
        Some("draw") => ListName::Draw(words.parse("a group")),
        _ => words.fail("queue, waitlist or draw"),
    }
}

pub(crate) fn entry_query(words: &mut Words<'_>) -> Query {
    let buyer = words.parse("a buyer");
    Query::Entry(list_name(words), buyer)
}

pub(crate) fn view(view: &AccessView) -> String {
    format!("{} in {} mode", view.group, to_words(view.mode))
        + &optional("; ", view.queue.as_ref().map(format_queue))
        + &optional("; ", view.draw.as_ref().map(format_draw))
        + &optional("; waitlisted: ", Some(view.waitlisted).filter(|&count| count > 0))
}

fn format_queue(view: &QueueView) -> String {
    let QueueView { settings, waiting, active, admitted_total, no_show_total, .. } = view;
    format!(
        "{}, {waiting} waiting, {active} of {} slots, {admitted_total} admitted, {no_show_total} no-shows",
        to_words(view.state),
        settings.max_active
    ) + &optional(", rate ", settings.admit_per_minute)
        + &optional(", message: ", settings.message.as_ref())
        + if view.seed.is_some() { ", shuffled" } else { "" }
}

fn format_draw(view: &DrawView) -> String {
    let progress = view.progress;
    let results = format!("{} decided, {} won", progress.decided, progress.winners);
    format!("draw {} {}, {} entries", view.id, to_words(progress.phase), view.entries)
        + &optional(", ", progress.signature.map(|_| results))
        + &optional(", message: ", view.settings.message.as_ref())
        + if view.is_late() { ", late" } else { "" }
}

pub(crate) fn entry(view: &EntryView) -> String {
    let wait = view.queue.as_ref().zip(view.ahead).and_then(|(queue, ahead)| queue.estimated_wait(ahead));
    to_words(view.status)
        + &optional(", ", view.units.as_ref().map(|(product, quantity)| format!("{quantity} x {product}")))
        + &optional(", ticket ", view.ticket.map(|ticket| ticket[0]))
        + &optional(", ", view.ahead.map(|ahead| format!("{ahead} ahead")))
        + &optional(", about ", wait.map(|wait| format!("{}s", wait.0 / 1_000)))
        + &optional(", ", view.reservation.map(names::reservation_name))
        + &optional(", until ", view.expires_at.map(clock::format_time))
        + &optional("; queue ", view.queue.as_ref().map(|queue| to_words(queue.state)))
}

pub(crate) fn event(event: &AccessEvent) -> String {
    let list = match &event.list {
        ListName::Queue(group) => format!("queue {group}"),
        ListName::Waitlist(product) => format!("waitlist {product}"),
        ListName::Draw(group) => format!("draw {group}"),
    };
    format!("{} in {list}: {}", event.buyer, entry(&EntryView { queue: None, ..event.entry.clone() }))
}

pub(crate) fn conflict(conflict: AccessConflict) -> String {
    match conflict {
        AccessConflict::Mode(mode) => format!("the mode is {}", to_words(mode)),
        AccessConflict::BuyersWaiting(count) => format!("buyers waiting: {count}"),
        AccessConflict::DrawPhase(phase) => format!("the draw is {}", to_words(phase)),
        other => to_words(other),
    }
}

pub(crate) fn leader_tasks(shard: &Shard) -> Vec<String> {
    let task = |task| match task {
        AccessTask::Shuffle { queue, group } => format!("shuffle queue {queue} of {group}"),
        AccessTask::Draw(view) => format!("advance {}", format_draw(&view)),
    };
    shard.access_tasks().into_iter().map(task).collect()
}

pub(crate) fn draw_contents(contents: DrawContents) -> Vec<String> {
    let stock = contents.stock.iter().map(|(product, units)| format!("{units} x {product} to win"));
    let entries = contents.entries.iter().map(|entry| {
        let (ticket, result) = (entry.ticket[0], if entry.has_won { ", won" } else { "" });
        format!("ticket {ticket}: entry {}, {} x {}{result}", entry.number, entry.quantity, entry.product)
    });
    [format_draw(&contents.view)].into_iter().chain(stock).chain(entries).collect()
}
