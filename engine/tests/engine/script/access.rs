//! Parses test script commands for queues, waitlists and draws, and formats the results. These access lists
//! decide which buyers may reserve.

use engine::access::{
    AccessCommand, AccessConflict, AccessEvent, AccessListName, AccessMode, AccessTask, AccessView,
    BeaconRound, DrawContents, DrawSettings, DrawSettingsExtension, DrawView, EntryView, JoinRequest,
    ListedEntry, QueuePatch, QueueSettings, QueueView,
};
use engine::types::gate::{
    Entrance, GateAction, GatePutExtension, GateReport, GateSettings, GateStock, GateView, Visit,
    VisitorAddress,
};
use engine::types::gate_options::GateOption;
use engine::{BuyerId, DurationMillis, Query, Shard, UnixMillis, limits};

use super::carts::parse_hash;
use super::print::{format_optional, variant_to_words};
use super::tokenizer::Tokenizer;
use super::{clock, id_names};

pub(super) const DRAW_DELAY: DurationMillis = DurationMillis::from_secs(300);

pub(super) fn beacon_round(due_at: UnixMillis) -> BeaconRound {
    BeaconRound { chain_hash: [4; 32], round: due_at.0 / 1_000, due_at }
}

/// Parses a queue, waitlist or draw command. Returns `None` if `verb` starts another kind of command.
pub(crate) fn parse_command(verb: &str, words: &mut Tokenizer<'_>) -> Option<AccessCommand> {
    Some(match verb {
        "mode" => parse_set_access_mode(words),
        "gate" => AccessCommand::Gate(words.parse("a name"), parse_gate_action(words)),
        "change-queue" => {
            let (group, mut patch) = (words.parse("a group"), QueuePatch::default());
            while let Some(word) = words.next_word() {
                parse_queue_setting(word, words, &mut patch);
            }
            AccessCommand::ChangeQueue(group, patch)
        }
        "admit" => AccessCommand::Admit {
            group: words.parse("a group"),
            buyers: words.parse_with("buyers like alice,bob or 50*b", parse_buyers),
            expires_at: (words.next_word() == Some("expires")).then(|| words.parse_time()),
        },
        "exclude" => AccessCommand::ExcludeEntrants {
            group: words.parse("a group"),
            extension: Default::default(),
            buyers: words.parse_with("buyers like alice,bob or 50*b", parse_buyers),
        },
        "exclude-domain" => AccessCommand::ExcludeEntrants {
            group: words.parse("a group"),
            extension: engine::access::ExclusionExtension { domains: vec![words.parse("a domain")] },
            buyers: Vec::new(),
        },
        "clear-waitlist" => AccessCommand::ClearWaitlist(words.parse("a product")),
        "join" => AccessCommand::Join(words.parse("a buyer"), parse_join_request(words)),
        "leave" => AccessCommand::Leave(words.parse("a buyer"), parse_list_name(words)),
        "shuffle" => AccessCommand::Shuffle { queue: words.parse("a list id"), seed: [1; 16] },
        "commit" => AccessCommand::CommitDraw { draw: words.parse("a list id"), commitment: [2; 32] },
        "reveal" => AccessCommand::RevealDraw { draw: words.parse("a list id"), signature: [3; 48] },
        "allocate" => AccessCommand::AllocateDraw {
            draw: words.parse("a list id"),
            entries: words.parse_with("entry numbers like 2,0,1", |word| {
                word.split(',').map(|number| number.parse().ok()).collect()
            }),
            start: if words.next_word() == Some("after") { words.parse("a number") } else { 0 },
        },
        _ => return None,
    })
}

fn parse_set_access_mode(words: &mut Tokenizer<'_>) -> AccessCommand {
    let (group, mode_name) = (words.parse("a group"), words.next_word());
    let (mut patch, mut force) = (QueuePatch::default(), false);
    let (mut opens_at, mut closes_at, mut beacon_due_at, mut offer_duration) =
        (None, UnixMillis(0), None, None);
    let mut extension = DrawSettingsExtension::default();
    while let Some(word) = words.next_word() {
        match word {
            "force" => force = true,
            "opens" => opens_at = Some(words.parse_time()),
            "closes" => closes_at = words.parse_time(),
            "per-mailbox" => extension.one_entry_per_mailbox = true,
            "due" => beacon_due_at = Some(words.parse_time()),
            "offer" => offer_duration = Some(words.parse_duration()),
            _ => parse_queue_setting(word, words, &mut patch),
        }
    }

    let mode = match mode_name {
        Some("open") => AccessMode::Open,
        Some("queue") => AccessMode::Queue(queue_settings(patch, opens_at)),
        Some("draw") => {
            let due_at = beacon_due_at.unwrap_or(closes_at.after(DRAW_DELAY));
            let message = patch.message.flatten();
            let beacon_round = beacon_round(due_at);
            AccessMode::Draw(DrawSettings {
                opens_at,
                closes_at,
                beacon_round,
                extension,
                offer_duration,
                message,
            })
        }
        _ => words.panic_expected("open, queue or draw"),
    };
    AccessCommand::SetMode { group, mode, force }
}

fn parse_gate_action(words: &mut Tokenizer<'_>) -> GateAction {
    let mut report = GateReport::default();
    match words.next_word() {
        Some("put") => return parse_gate_settings(words),
        Some("delete") => return GateAction::Delete,
        Some(verb @ ("enter" | "join")) => {
            let visitor = words.parse("a visitor");
            let address = words.next_word().map(|_from| parse_address(words));
            return GateAction::join(
                visitor,
                address,
                if verb == "join" { Entrance::Queue } else { Entrance::IfRoom },
            );
        }
        Some("skip") => {
            return GateAction::join(words.parse("a visitor"), None, Entrance::Code(parse_hash(words)));
        }
        Some("evict") => return GateAction::Evict(parse_address(words)),
        Some("poll") => report.extension.polls.push((words.parse("a visitor"), words.parse_duration())),
        Some(verb @ ("visit" | "exit")) => report.visits.push(Visit {
            visitor: words.parse("a visitor"),
            number: words.next_word().and_then(|it| it.parse().ok()),
            age: words.parse_duration(),
            is_exit: verb == "exit",
        }),
        Some("stock") => {
            report.stock = Some(GateStock {
                group: words.parse("a group"),
                units: words.parse("units"),
                version: words.parse("a version"),
                is_sold_out: words.next_word() == Some("sold-out"),
            })
        }
        Some("failed-open") => report.failed_open_count = words.parse("a number"),
        _ => words.panic_expected("an action of a gate"),
    }
    GateAction::Report(report)
}

fn parse_address(words: &mut Tokenizer<'_>) -> VisitorAddress {
    words.parse::<std::net::IpAddr>("an address").into()
}

fn parse_gate_settings(words: &mut Tokenizer<'_>) -> GateAction {
    let mut settings = Box::new(GateSettings {
        pass_duration_max: DurationMillis::from_secs(600),
        visitors_per_unit: 2,
        ..GateSettings::default()
    });
    let (mut patch, mut opens_at, mut if_revision, mut force) = Default::default();
    let mut options = Vec::new();
    let mut skips_default_options = false;
    while let Some(word) = words.next_word() {
        match word {
            "force" => force = true,
            "opens" => opens_at = Some(words.parse_time()),
            "if-revision" => if_revision = Some(words.parse("a number")),
            "pinned" => skips_default_options = true,
            "per-address" => options.push(GateOption::VisitorsPerAddressMax(Some(words.parse("a number")))),
            "keep" => options.push(GateOption::KeepPlaceFor(Some(words.parse_duration()))),
            "grace" => options.push(GateOption::SilenceGrace(Some(words.parse_duration()))),
            "missed-turns" => options.push(GateOption::MissedTurnsMax(Some(words.parse("a number")))),
            "count-absent" => options.push(GateOption::CountsAbsent(true)),
            "follows" => settings.group = Some(words.parse("a group")),
            _ => parse_queue_setting(word, words, &mut patch),
        }
    }
    GateAction::Put {
        queue: queue_settings(patch, opens_at),
        settings,
        extension: GatePutExtension { options, skips_default_options },
        if_revision,
        force,
    }
}

fn queue_settings(patch: QueuePatch, opens_at: Option<UnixMillis>) -> QueueSettings {
    QueueSettings {
        max_active: patch.max_active.unwrap_or(1),
        admit_per_minute: patch.admit_per_minute.flatten(),
        admission_duration: patch.admission_duration.unwrap_or(DurationMillis::from_secs(300)),
        opens_at,
        max_waiting: patch.max_waiting.unwrap_or(limits::ACCESS_ENTRIES_MAX),
        paused: patch.paused.unwrap_or(false),
        message: patch.message.flatten(),
    }
}

fn parse_queue_setting(word: &str, words: &mut Tokenizer<'_>, patch: &mut QueuePatch) {
    match word {
        "slots" => patch.max_active = Some(words.parse("a number")),
        "rate" => patch.admit_per_minute = Some(Some(words.parse("a number"))),
        "no-rate" => patch.admit_per_minute = Some(None),
        "admission" => patch.admission_duration = Some(words.parse_duration()),
        "max-waiting" => patch.max_waiting = Some(words.parse("a number")),
        "pause" | "resume" => patch.paused = Some(word == "pause"),
        "message" => patch.message = Some(Some(words.parse("a message"))),
        "no-message" => patch.message = Some(None),
        _ => words.parse_option(word),
    }
}

/// Parses a list of buyers: `alice,bob`, or `50*b` for `b1` to `b50`.
fn parse_buyers(word: &str) -> Option<Vec<BuyerId>> {
    match word.split_once('*') {
        Some((count, name)) => {
            (1..=count.parse::<u32>().ok()?).map(|number| format!("{name}{number}").parse().ok()).collect()
        }
        None => word.split(',').map(|name| name.parse().ok()).collect(),
    }
}

fn parse_join_request(words: &mut Tokenizer<'_>) -> JoinRequest {
    let (list_kind, name) = (words.next_word(), words.parse::<String>("a group or product"));
    let (mut quantity, mut ticket) = (1, [0; 32]);
    while let Some(word) = words.next_word() {
        match word {
            "quantity" => quantity = words.parse("units"),
            "ticket" => ticket = [words.parse("a number"); 32],
            _ => words.parse_option(word),
        }
    }
    let name = &mut Tokenizer::new(&name);
    match list_kind {
        Some("queue") => JoinRequest::Queue(name.parse("a group")),
        Some("waitlist") => JoinRequest::Waitlist { product: name.parse("a product"), quantity },
        Some("draw") => JoinRequest::Draw { product: name.parse("a product"), quantity, ticket },
        _ => words.panic_expected("queue, waitlist or draw"),
    }
}

fn parse_list_name(words: &mut Tokenizer<'_>) -> AccessListName {
    match words.next_word() {
        Some("queue") => AccessListName::Queue(words.parse("a group")),
        Some("waitlist") => AccessListName::Waitlist(words.parse("a product")),
        Some("draw") => AccessListName::Draw(words.parse("a group")),
        _ => words.panic_expected("queue, waitlist or draw"),
    }
}

pub(crate) fn parse_entry_query(words: &mut Tokenizer<'_>) -> Query {
    let buyer = words.parse("a buyer");
    Query::Entry(parse_list_name(words), buyer)
}

pub(crate) fn parse_entries_query(words: &mut Tokenizer<'_>) -> Query {
    Query::Entries { list: parse_list_name(words), after: None, limit: u8::MAX }
}

pub(crate) fn format_listed_entry(listed: &ListedEntry) -> String {
    format!("{} {}", listed.buyer, variant_to_words(listed.entry.status))
        + &format_optional(" and ", listed.extension.outcome.map(variant_to_words))
}

pub(crate) fn format_access(view: &AccessView) -> String {
    format!("{} in {} mode", view.group, variant_to_words(view.mode))
        + &format_optional("; ", view.queue.as_ref().map(format_queue))
        + &format_optional("; ", view.draw.as_ref().map(format_draw))
        + &format_optional("; waitlisted: ", Some(view.waitlisted_count).filter(|&count| count > 0))
}

pub(crate) fn format_gate(view: &GateView) -> String {
    let state = if view.is_deleted { "deleted".to_owned() } else { format_queue(&view.queue) };
    let nonzero = |count: u64| (count > 0).then_some(count);
    format!("{}, epoch {}: {state}", view.name, view.clock.epoch)
        + &format_optional(", slots for the stock: ", view.stock.as_ref().map(|_| view.slot_count))
        + &format_optional(", by code: ", nonzero(view.code_pass_total))
        + &format_optional(", failed open: ", nonzero(view.failed_open_total))
        + &format_optional(", absent: ", nonzero(view.extension.absent_count.into()))
        + &String::from_iter(view.extension.largest_addresses.iter().map(|(address, usage)| {
            format!(", {address}: {} and {} waiting", usage.pass_count, usage.waiting_count)
        }))
}

fn format_queue(view: &QueueView) -> String {
    let QueueView { settings, waiting_count, active_count, admitted_total, no_show_total, .. } = view;
    format!(
        "{}, {waiting_count} waiting, {active_count} of {} slots, {admitted_total} admitted, {no_show_total} no-shows",
        variant_to_words(view.state),
        settings.max_active
    ) + &format_optional(", rate ", settings.admit_per_minute)
        + &format_optional(", opens ", settings.opens_at.map(clock::format_time))
        + &format_optional(", message: ", settings.message.as_ref())
        + if view.seed.is_some() { ", shuffled" } else { "" }
}

fn format_draw(view: &DrawView) -> String {
    let progress = view.progress;
    let results = format!("{} decided, {} won", progress.decided_count, progress.winner_count);
    format!("draw {} {}, {} entries", view.id, variant_to_words(progress.phase), view.entry_count)
        + &format_optional(", excluded: ", Some(view.extension.excluded_count).filter(|&count| count > 0))
        + &format_optional(", ", progress.signature.map(|_| results))
        + &format_optional(", message: ", view.settings.message.as_ref())
        + &String::from_iter(
            view.earlier_closing_times
                .iter()
                .map(|&time| format!(", moved from {}", clock::format_time(time))),
        )
        + if view.is_committed_late() { ", late" } else { "" }
}

pub(crate) fn format_entry(view: &EntryView) -> String {
    let wait =
        view.queue.as_ref().zip(view.entries_ahead).and_then(|(queue, ahead)| queue.estimated_wait(ahead));
    variant_to_words(view.status)
        + &format_optional(
            ", ",
            view.product_and_quantity.as_ref().map(|(product, quantity)| format!("{quantity} x {product}")),
        )
        + &format_optional(", ticket ", view.ticket.map(|ticket| ticket[0]))
        + &format_optional(", ", view.entries_ahead.map(|ahead| format!("{ahead} ahead")))
        + &format_optional(", about ", wait.map(|wait| format!("{}s", wait.0 / 1_000)))
        + &format_optional(", ", view.reservation.map(id_names::reservation_name))
        + &format_optional(", until ", view.expires_at.map(clock::format_time))
        + &format_optional("; queue ", view.queue.as_ref().map(|queue| variant_to_words(queue.state)))
}

pub(crate) fn format_event(event: &AccessEvent) -> String {
    let list = match &event.list {
        AccessListName::Queue(group) => format!("queue {group}"),
        AccessListName::Waitlist(product) => format!("waitlist {product}"),
        AccessListName::Draw(group) => format!("draw {group}"),
    };
    format!("{} in {list}: {}", event.buyer, format_entry(&EntryView { queue: None, ..event.entry.clone() }))
}

pub(crate) fn format_conflict(conflict: AccessConflict) -> String {
    match conflict {
        AccessConflict::Mode(mode) => format!("the mode is {}", variant_to_words(mode)),
        AccessConflict::BuyersWaiting(count) => format!("buyers waiting: {count}"),
        AccessConflict::DrawPhase(phase) => format!("the draw is {}", variant_to_words(phase)),
        other => variant_to_words(other),
    }
}

pub(crate) fn format_leader_tasks(shard: &Shard) -> Vec<String> {
    let format_task = |task| match task {
        AccessTask::Shuffle { queue, group } => format!("shuffle queue {queue} of {group}"),
        AccessTask::Draw(view) => format!("advance {}", format_draw(&view)),
    };
    shard.access_tasks().into_iter().map(format_task).collect()
}

pub(crate) fn format_draw_contents(contents: DrawContents) -> Vec<String> {
    let stock = contents.stock.iter().map(|(product, units)| format!("{units} x {product} to win"));
    let entries = contents.entries.iter().map(|entry| {
        let (ticket, result) = (entry.ticket[0], if entry.has_won { ", won" } else { "" });
        format!("ticket {ticket}: entry {}, {} x {}{result}", entry.number, entry.quantity, entry.product)
    });
    [format_draw(&contents.view)].into_iter().chain(stock).chain(entries).collect()
}
