//! Formats a product group's access mode, queue status and draw status as text.

use std::time::Duration;

use api_model::{AccessModeJson, DrawClustersJson, DrawJson, QueueJson, QueueStatusJson};
use engine::access::QueueState;

use crate::admin_client::table;

/// The label and value of one output line. The line is omitted if the value is `None`.
type LabeledLine = (&'static str, Option<String>);

pub(super) fn format_access_mode(
    AccessModeJson { group, mode, queue, draw, waitlisted, mail_warning }: AccessModeJson,
) -> String {
    let mut lines = vec![
        ("group", Some(group)),
        ("mode", Some(mode.to_string())),
        ("waitlisted", Some(waitlisted.to_string())),
    ];
    lines.extend(queue.into_iter().flat_map(queue_lines));
    lines.extend(draw.into_iter().flat_map(draw_lines));
    lines.push(("warning", mail_warning));
    render_lines(lines)
}

pub(super) fn format_queue_status(status: QueueStatusJson) -> String {
    render_lines([
        ("group", Some(status.group)),
        ("mode", Some(status.mode.to_string())),
        ("queue", status.state.map(|state| state.to_string())),
        ("waiting", status.waiting.map(|count| count.to_string())),
        ("admitted", status.admitted_total.map(|count| format!("{count} so far"))),
        (
            "wait",
            status
                .estimated_wait_seconds
                .map(|wait| format!("about {} for a new buyer", format_seconds(wait))),
        ),
        (
            "stock",
            status
                .stock_unlikely_to_last
                .filter(|&is| is)
                .map(|_| "unlikely to last for a new buyer".to_owned()),
        ),
        ("opens", status.opens_at),
        ("message", status.message),
    ])
}

pub(super) fn format_draw(draw: DrawJson) -> String {
    render_lines([("group", Some(draw.group.clone()))].into_iter().chain(draw_lines(draw)))
}

pub(super) fn format_clusters(found: DrawClustersJson) -> String {
    let mut table = table::Table::new(["kind", "name", "entries"]);
    for (kind, clusters) in [("mailbox", found.mailboxes), ("domain", found.domains)] {
        for cluster in clusters {
            table.push_row([&kind, &cluster.name, &cluster.entries]);
        }
    }

    let note =
        if found.complete { "" } else { "\nonly the first entries were compared; `draw export` has all" };
    let excluded = match &found.excluded_domains[..] {
        [] => String::new(),
        domains => format!("\nexcluded domains: {}", domains.join(", ")),
    };
    table.render() + note + &excluded
}

fn queue_lines(queue: QueueJson) -> [LabeledLine; 9] {
    let QueueJson { state, waiting, max_waiting, active, max_active, admitted_total, no_show_total, .. } =
        queue;
    // Another state, such as `sold_out`, can take precedence over `paused` in `state`. Then show both.
    let state = if queue.paused && state != QueueState::Paused {
        format!("{state}, paused")
    } else {
        state.to_string()
    };
    let rate = queue.admit_per_minute.map_or("unlimited".to_owned(), |rate| format!("{rate} per minute"));
    [
        ("queue", Some(state)),
        ("waiting", Some(format!("{waiting} of at most {max_waiting}"))),
        ("active", Some(format!("{active} of at most {max_active}"))),
        ("admitted", Some(format!("{admitted_total} so far, {no_show_total} no-shows"))),
        ("rate", Some(rate)),
        ("admission", Some(format_seconds(queue.admission_seconds))),
        ("opens", queue.opens_at),
        ("message", queue.message),
        ("seed", queue.seed),
    ]
}

fn draw_lines(draw: DrawJson) -> [LabeledLine; 16] {
    let late_note = if draw.late { ", after the round was due: the draw is unproven" } else { "" };
    [
        ("draw", Some(draw.status.to_string())),
        ("entries", Some(draw.entries.to_string())),
        ("excluded", (draw.excluded > 0).then(|| draw.excluded.to_string())),
        ("limit", draw.one_entry_per_mailbox.then(|| "one entry per mailbox".to_owned())),
        ("winners", draw.signature.as_ref().map(|_| draw.winners.to_string())),
        ("opens", draw.opens_at),
        ("closes", Some(draw.closes_at)),
        ("moved from", Some(draw.earlier_closing_times.join(", ")).filter(|times| !times.is_empty())),
        // Show plain seconds, so that the value can be passed to the `--draw-delay-seconds` option.
        ("delay", Some(format!("{} seconds", draw.draw_delay_seconds))),
        ("chain", Some(draw.chain)),
        ("round", Some(format!("{}, due at {}", draw.round, draw.round_due_at))),
        ("commitment", draw.commitment),
        ("committed", draw.committed_at.map(|time| format!("{time}{late_note}"))),
        ("signature", draw.signature),
        ("offer", draw.offer_seconds.map(format_seconds)),
        ("message", draw.message),
    ]
}

fn render_lines(lines: impl IntoIterator<Item = LabeledLine>) -> String {
    table::render_labeled_values(lines.into_iter().filter_map(|(label, value)| Some((label, value?))))
}

pub(super) fn format_seconds(seconds: u64) -> String {
    api_model::format_duration(Duration::from_secs(seconds))
}
