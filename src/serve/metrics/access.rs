//! Metrics of queues, waitlists and draws. They cover only the shards that this node leads, so that one node
//! reports each product group.

use std::cmp::Reverse;
use std::ops::Add;
use std::sync::atomic::Ordering;

use engine::UnixMillis;
use engine::access::{AccessView, DrawPhase, DrawView, QueueView};
use node::Node;
use node::base::randomness_beacon::BeaconFetchStats;

use super::sale::{DISTINCT_LABELS_MAX, overflow_label};
use super::writer::{MetricWriter, WriteResult};

const DRAW_PHASE_LABELS: [(&str, DrawPhase); 6] = [
    ("scheduled", DrawPhase::Scheduled),
    ("open", DrawPhase::Open),
    ("closed", DrawPhase::Closed),
    ("committed", DrawPhase::Committed),
    ("allocating", DrawPhase::Allocating),
    ("done", DrawPhase::Done),
];

type Labels = Vec<(&'static str, String)>;

pub(super) fn write_access_metrics(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let led_shards = node.replicas.raft_group_statuses().filter(|(_, raft_status)| raft_status.is_leader);
    let views_and_times: Vec<_> = led_shards
        .map(|(shard, _)| (node.remote_cache.access_views(shard), node.replicas.log_clock_time(shard)))
        .collect();
    let groups = views_and_times
        .iter()
        .flat_map(|(views, now)| views.iter().map(|view| GroupAccess { view, now: *now }));
    let groups = RankedProductGroups::new(groups.collect(), overflow_label(node));

    write_queues(writer, &groups)?;
    let waitlisted = groups.series(|group| Some(group.view.waitlisted_count), u64::add);
    writer.write_labeled_gauge(
        "flashsale_waitlist_entries",
        "Entries that wait on the waitlists of a group",
        waitlisted,
    )?;
    write_draws(writer, &groups)?;

    let BeaconFetchStats { verified, failed, invalid } = &*node.beacon_fetch_stats;
    let fetches = [("verified", verified), ("failed", failed), ("invalid", invalid)]
        .map(|(outcome, count)| ([("outcome", outcome)], count.load(Ordering::Relaxed)));
    writer.write_labeled_counter("flashsale_beacon_fetches", "Requests to beacon relays by outcome", fetches)
}

fn write_queues(writer: &mut MetricWriter<'_, '_>, groups: &RankedProductGroups<'_>) -> WriteResult {
    let sum_by_group =
        |value: fn(&QueueView) -> u64| groups.series(|group| group.queue().map(value), u64::add);
    let waiting = sum_by_group(|queue| queue.waiting_count.into());
    writer.write_labeled_gauge("flashsale_queue_waiting_buyers", "Buyers who wait in a queue", waiting)?;
    let active = sum_by_group(|queue| queue.active_count.into());
    writer.write_labeled_gauge(
        "flashsale_queue_active_buyers",
        "Admitted buyers who have a slot of a queue",
        active,
    )?;

    let admissions = sum_by_group(|queue| queue.admitted_total);
    writer.write_labeled_gauge(
        "flashsale_queue_admissions",
        "Buyers admitted from a queue so far",
        admissions,
    )?;
    let no_shows = sum_by_group(|queue| queue.no_show_total);
    writer.write_labeled_gauge(
        "flashsale_queue_no_shows",
        "Admissions that ended without a hold or an order",
        no_shows,
    )?;

    let fill_ratio =
        |queue: &QueueView| f64::from(queue.waiting_count) / f64::from(queue.settings.max_waiting);
    let fill_ratios = groups.series(|group| group.queue().map(fill_ratio), f64::max);
    writer.write_labeled_gauge(
        "flashsale_queue_fill_ratio",
        "Waiting buyers as a share of the queue's limit",
        fill_ratios,
    )
}

fn write_draws(writer: &mut MetricWriter<'_, '_>, groups: &RankedProductGroups<'_>) -> WriteResult {
    let entries = groups.series(|group| Some(u64::from(group.draw()?.entry_count)), u64::add);
    writer.write_labeled_gauge("flashsale_draw_entries", "Entries of a group's latest draw", entries)?;

    let phases = DRAW_PHASE_LABELS.into_iter().flat_map(|(name, phase)| {
        let counts = groups.series(|group| Some(u64::from(group.draw()?.progress.phase == phase)), u64::add);
        with_label(counts, "phase", name)
    });
    writer.write_labeled_gauge("flashsale_draw_phase", "1 for the phase of a group's latest draw", phases)?;

    let waits = [("commitment", DrawPhase::Closed), ("beacon", DrawPhase::Committed)];
    let waits = waits.into_iter().flat_map(|(name, phase)| {
        with_label(groups.series(|group| group.wait_seconds(phase), u64::max), "step", name)
    });
    let help = "Time for which a draw has waited for its commitment, or for a beacon round that is due";
    writer.write_labeled_gauge("flashsale_draw_wait_seconds", help, waits)?;

    let late = groups.series(|group| Some(u64::from(group.draw()?.is_committed_late())), u64::add);
    writer.write_labeled_gauge(
        "flashsale_draw_late",
        "1 if a draw was committed after its beacon round was due",
        late,
    )
}

fn with_label(mut series: Vec<(Labels, u64)>, name: &'static str, value: &str) -> Vec<(Labels, u64)> {
    for (labels, _) in series.iter_mut() {
        labels.push((name, value.to_owned()));
    }
    series
}

struct GroupAccess<'a> {
    view: &'a AccessView,
    /// The current time on the clock of the shard that stores this product group.
    now: UnixMillis,
}

impl GroupAccess<'_> {
    fn queue(&self) -> Option<&QueueView> {
        self.view.queue.as_ref()
    }

    fn draw(&self) -> Option<&DrawView> {
        self.view.draw.as_ref().filter(|draw| draw.progress.phase != DrawPhase::Purged)
    }

    /// Returns how long the draw has waited in `phase`, or 0 if it is in another phase. A `Closed` draw waits
    /// from its closing time until the hash of its entries is recorded. A `Committed` draw waits for the
    /// randomness beacon's value, from the time when that is due. Returns `None` if there is no draw.
    fn wait_seconds(&self, phase: DrawPhase) -> Option<u64> {
        let DrawView { settings, progress, .. } = self.draw()?;
        let since =
            if phase == DrawPhase::Closed { settings.closes_at } else { settings.beacon_round.due_at };
        Some(if progress.phase == phase { self.now.since(since).0 / 1_000 } else { 0 })
    }
}

/// Product groups in order of priority for a metric label. The first [`DISTINCT_LABELS_MAX`] get their own
/// label, and the rest share `overflow_label`. Groups with an undecided draw come first, then the groups with
/// the most waiting buyers.
struct RankedProductGroups<'a> {
    groups: Vec<GroupAccess<'a>>,
    overflow_label: String,
}

impl<'a> RankedProductGroups<'a> {
    fn new(mut groups: Vec<GroupAccess<'a>>, overflow_label: String) -> RankedProductGroups<'a> {
        groups.sort_unstable_by_key(|group| {
            let has_undecided_draw = group.draw().is_some_and(|draw| draw.progress.phase < DrawPhase::Done);
            let waiting =
                group.view.waitlisted_count + group.queue().map_or(0, |queue| queue.waiting_count.into());
            (Reverse((has_undecided_draw, waiting)), &group.view.group)
        });
        RankedProductGroups { groups, overflow_label }
    }

    /// Returns a series for each labeled group that has a `value`, and one series that combines the other
    /// groups.
    fn series<V>(
        &self,
        value: impl Fn(&GroupAccess<'a>) -> Option<V>,
        combine: fn(V, V) -> V,
    ) -> Vec<(Labels, V)> {
        let (labeled, others) = self.groups.split_at(self.groups.len().min(DISTINCT_LABELS_MAX));
        let labeled = labeled.iter().filter_map(|group| Some((group.view.group.to_string(), value(group)?)));
        let other = others
            .iter()
            .filter_map(&value)
            .reduce(combine)
            .map(|value| (self.overflow_label.clone(), value));
        labeled.chain(other).map(|(group, value)| (vec![("group", group)], value)).collect()
    }
}

#[cfg(test)]
mod tests {
    use engine::access::AccessModeKind;

    use super::*;

    #[test]
    fn groups_with_the_most_waiting_buyers_get_labels() {
        let view = |waitlisted_count| {
            let group = format!("g{waitlisted_count}").parse().expect("valid id");
            AccessView { group, mode: AccessModeKind::Open, queue: None, draw: None, waitlisted_count }
        };
        let views: Vec<_> = (1..).take(DISTINCT_LABELS_MAX + 3).map(view).collect();
        let groups = views.iter().map(|view| GroupAccess { view, now: UnixMillis(0) }).collect();
        let series = RankedProductGroups::new(groups, "other".to_owned())
            .series(|group| Some(group.view.waitlisted_count), u64::add);
        let row = |group: &str, value| (vec![("group", group.to_owned())], value);
        assert_eq!(series[DISTINCT_LABELS_MAX - 1..], [row("g4", 4), row("other", 1 + 2 + 3)]);
    }
}
