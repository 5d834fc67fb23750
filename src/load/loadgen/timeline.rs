//! The timeline of a run: its faults, the sale's leaders, and what the buyers noticed.
//!
//! The cluster's status says what changed, but only between two polls. The buyers' silences say exactly when.

use std::cell::RefCell;
use std::fmt;
use std::ops::Range;
use std::pin::pin;
use std::time::{Duration, Instant, SystemTime};

use cli::cluster_watch::{Change, ChangeFinder, ClusterWatch, NewLeader, Observation};
use engine::ProductId;
use serde::Serialize;
use tokio::time::timeout;

use super::stats::ClientStats;

/// Shorter silences are not recorded.
const SILENCE_MIN: Duration = Duration::from_millis(5);
/// A planned handover is followed by a line about the buyers only if they waited this long.
const NOTABLE_SILENCE: Duration = Duration::from_millis(100);
/// How long the end of a run waits for one more status.
const LAST_STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const PRINTED_EVENTS_MAX: usize = 200;

/// The periods in which an attempt was waiting, and none was granted or refused. They do not overlap, which limits their
/// number.
#[derive(Debug, Default)]
pub(super) struct Silences {
    periods: Vec<Range<Instant>>,
    answered_at: Option<Instant>,
    /// When the first attempt since then started. It may be stuck at a failed node, while a later one ends the silence.
    waiting_since: Option<Instant>,
}

impl Silences {
    pub(super) fn record_start(&mut self, now: impl FnOnce() -> Instant) {
        self.waiting_since.get_or_insert_with(now);
    }

    pub(super) fn record_answer(&mut self, started_at: Instant, now: Instant) {
        let waiting_since = self.waiting_since.take().map_or(started_at, |since| since.min(started_at));
        let start = self.answered_at.replace(now).map_or(waiting_since, |at| at.max(waiting_since));
        if now.saturating_duration_since(start) >= SILENCE_MIN {
            self.periods.push(start..now);
        }
    }

    fn longest_during(&self, window: &Range<Instant>) -> Option<Range<Instant>> {
        let overlapping = self.periods.iter().filter(|it| it.start <= window.end && window.start <= it.end);
        overlapping.max_by_key(|it| it.end - it.start).cloned()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EventKind {
    Opening,
    Fault,
    NoLeader,
    NewLeader,
    SellingAgain,
    FaultEnded,
    Healthy,
    SoldOut,
}

#[derive(Debug)]
struct Event {
    at: Instant,
    kind: EventKind,
    node: Option<u64>,
    text: String,
}

#[derive(Debug)]
struct Succession {
    /// From the last status that confirmed the old leader to the first that has the new one.
    window: Range<Instant>,
    old_leader: Option<u64>,
    new_leader: NewLeader,
}

/// Collects the events of a sale while it runs.
pub(crate) struct TimelineRecorder {
    product: Option<ProductId>,
    /// Whether faults are taken from the status. The demo records its own instead, with their exact times.
    detects_faults: bool,
    state: RefCell<Recording>,
}

#[derive(Default)]
struct Recording {
    finder: ChangeFinder,
    events: Vec<Event>,
    successions: Vec<Succession>,
    first_leader: Option<u64>,
    /// The latest leader, and when it was last confirmed.
    leader: Option<(u64, Instant)>,
    leaderless_since: Option<Instant>,
}

impl TimelineRecorder {
    pub(crate) fn new(product: &str, detects_faults: bool) -> TimelineRecorder {
        TimelineRecorder { product: product.parse().ok(), detects_faults, state: RefCell::default() }
    }

    pub(crate) fn record(&self, kind: EventKind, node: Option<u64>, text: String) {
        self.state.borrow_mut().events.push(Event { at: Instant::now(), kind, node, text });
    }

    /// Follows the cluster until `sale` is over.
    pub(crate) async fn follow<T>(&self, mut watch: ClusterWatch, sale: impl Future<Output = T>) -> T {
        let mut sale = pin!(sale);
        let output = loop {
            tokio::select! {
                biased;
                observation = watch.next() => self.observe(&observation),
                output = &mut sale => break output,
            }
        };

        // A short sale can end before any status has shown its last change of leader.
        if let Ok(observation) = timeout(LAST_STATUS_TIMEOUT, watch.next()).await {
            self.observe(&observation);
        }
        output
    }

    fn observe(&self, Observation { asked_at, answered_at, status }: &Observation) {
        let state = &mut *self.state.borrow_mut();
        let shard_count = u16::try_from(status.shards.len()).unwrap_or(u16::MAX);
        let shard = self.product.as_ref().map(|product| product.shard(shard_count).0);

        for change in state.finder.changes_in(status) {
            let event = |kind, node, text| Event { at: *asked_at, kind, node: Some(node), text };
            match change {
                Change::NodeDown(node) if self.detects_faults => {
                    state.events.push(event(EventKind::Fault, node, format!("node {node} is unreachable")));
                }
                Change::NodeBack(node) if self.detects_faults => {
                    state.events.push(event(EventKind::FaultEnded, node, format!("node {node} is back")));
                }
                Change::NoLeader { shard: id } if Some(id) == shard => {
                    state.leaderless_since = Some(*asked_at)
                }
                Change::NewLeader(new_leader) if Some(new_leader.shard) == shard => {
                    let confirmed_at = state.leader.map(|(_, at)| at).or(state.leaderless_since);
                    let window = confirmed_at.unwrap_or(*asked_at)..*answered_at;
                    let old_leader = state.leader.map(|(node, _)| node);
                    state.successions.push(Succession { window, old_leader, new_leader });
                }
                _ => {}
            }
        }

        if let Some(leader) = status.shards.iter().find(|it| Some(it.id) == shard).and_then(|it| it.leader) {
            if state.successions.is_empty() {
                state.first_leader = Some(leader);
            }
            state.leader = Some((leader, *asked_at));
            state.leaderless_since = None;
        }
    }

    /// `is_all_paid` says whether every unit was sold.
    pub(crate) fn finish(self, stats: &ClientStats, is_all_paid: bool) -> Timeline {
        let Recording { mut events, successions, first_leader, leaderless_since, .. } =
            self.state.into_inner();
        let leader = first_leader.map(|node| format!(", and node {node} leads the sale")).unwrap_or_default();
        let text = format!("the buyers arrive{leader}");
        events.insert(0, Event { at: stats.started_at, kind: EventKind::Opening, node: first_leader, text });

        for succession in successions {
            add_succession(&mut events, succession, &stats.silences, self.detects_faults);
        }

        let sold_out = match is_all_paid {
            true => stats.last_sale_at.map(|at| (at, "sold out")),
            false => stats.first_sold_out_at.map(|at| (at, "sold out: no unit is free")),
        };
        let event = |kind, (at, text): (Instant, &str)| Event { at, kind, node: None, text: text.to_owned() };
        events.extend(sold_out.map(|it| event(EventKind::SoldOut, it)));
        events.extend(leaderless_since.map(|at| event(EventKind::NoLeader, (at, "the sale has no leader"))));

        // The sort is stable, so an effect stays behind a cause with the same time.
        events.sort_by_key(|event| event.at.max(stats.started_at));
        let entry = |Event { at, kind, node, text }| {
            let ms = u64::try_from(at.saturating_duration_since(stats.started_at).as_millis());
            TimelineEntry { ms: ms.unwrap_or(u64::MAX), event: kind, node, text }
        };
        Timeline(events.into_iter().map(entry).collect())
    }
}

/// Adds the new leader and the buyers' wait. If the fault that caused them `is_dated_late`, moves it to the start of that wait.
fn add_succession(events: &mut Vec<Event>, succession: Succession, silences: &Silences, is_dated_late: bool) {
    let Succession { mut window, old_leader, new_leader } = succession;

    // The node's clock may be wrong, so its time counts only within the window.
    let age = new_leader.elected_at.and_then(|at| SystemTime::now().duration_since(at).ok());
    let elected_at = age.and_then(|age| Instant::now().checked_sub(age)).filter(|at| window.contains(at));

    let is_cause = |event: &&mut Event| {
        event.kind == EventKind::Fault && event.node == old_leader && window.contains(&event.at)
    };
    let fault = events.iter_mut().find(is_cause);
    let has_fault = fault.is_some();

    window.end = elected_at.unwrap_or(window.end);
    if let Some(fault) = fault {
        if is_dated_late && let Some(silence) = silences.longest_during(&window) {
            fault.at = fault.at.min(silence.start.max(window.start));
        }
        window = fault.at..window.end.max(fault.at);
    }
    let silence = silences.longest_during(&window);
    if let Some(silence) = &silence {
        window.end = window.end.min(silence.end).max(window.start);
    }

    let at = window.end;
    let cause = new_leader.cause.map(|cause| format!(": {cause}")).unwrap_or_default();
    let text = format!("node {} leads{cause}", new_leader.node);
    events.push(Event { at, kind: EventKind::NewLeader, node: Some(new_leader.node), text });

    let wait = silence.as_ref().map_or(Duration::ZERO, |silence| silence.end - silence.start);
    if has_fault || wait >= NOTABLE_SILENCE {
        let text = match wait.as_millis() {
            0 => "selling again; no buyer had to wait".to_owned(),
            millis => format!("selling again, after {millis} ms without an answer"),
        };
        let at = silence.map_or(at, |silence| silence.end.max(at));

        // One silence can span several leaders.
        events.retain(|event| (event.kind, event.at) != (EventKind::SellingAgain, at));
        events.push(Event { at, kind: EventKind::SellingAgain, node: None, text });
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct Timeline(Vec<TimelineEntry>);

#[derive(Debug, Serialize)]
struct TimelineEntry {
    /// The time since the first buyer.
    ms: u64,
    event: EventKind,
    node: Option<u64>,
    text: String,
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "timeline")?;
        for TimelineEntry { ms, text, .. } in self.0.iter().take(PRINTED_EVENTS_MAX) {
            write!(f, "\n{:>7.2} s  {text}", Duration::from_millis(*ms).as_secs_f64())?;
        }
        match self.0.len().saturating_sub(PRINTED_EVENTS_MAX) {
            0 => Ok(()),
            omitted => write!(f, "\n           and {omitted} more events"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn late_status_is_ordered_by_the_silence_that_buyers_saw() {
        let mut stats = ClientStats::new();
        let start = stats.started_at;
        let at = |millis| start + Duration::from_millis(millis);
        let recorder = TimelineRecorder::new("shoe", true);
        for (millis, leader, is_first_reachable) in
            [(0, 1, true), (200, 1, true), (400, 2, false), (600, 2, true)]
        {
            let status = json!({
                "name": "shop", "answered_by": 2, "problems": [],
                "nodes": [{"id": 1, "http": "", "peer": "", "reachable": is_first_reachable}],
                "shards": [{"id": 0, "leader": leader, "term": leader, "members": [], "replicas": []}],
            });
            let status = serde_json::from_value(status).expect("a valid status");
            recorder.observe(&Observation { asked_at: at(millis), answered_at: at(millis + 1), status });
        }

        stats.silences.record_answer(at(249), at(250));
        stats.silences.record_start(|| at(260));
        stats.silences.record_answer(at(299), at(300));
        stats.silences.record_answer(at(700), at(900));
        stats.last_sale_at = Some(at(950));

        let expected = "timeline
   0.00 s  the buyers arrive, and node 1 leads the sale
   0.26 s  node 1 is unreachable
   0.30 s  node 2 leads
   0.30 s  selling again, after 40 ms without an answer
   0.60 s  node 1 is back
   0.95 s  sold out";
        assert_eq!(recorder.finish(&stats, true).to_string(), expected);
    }
}
