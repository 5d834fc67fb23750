//! Compares the queues, waitlists and draws (lotteries) of the model and the engine.
//!
//! Every buyer's status and position must match in every list, so a lost, duplicated or overtaken place is a
//! mismatch. The events must match too, so each admission, offer, win and loss happens once and in order.

use std::collections::BTreeSet;

use engine::access::{AccessEvent, EntryView, ListName};
use engine::{Command, Event, EventPayload, GroupId, Outcome, Query, Refusal, Shard, ShardResponse};

use super::fixtures::{self, BUYER_COUNT};
use super::reference::{Request, Shop};
use super::replicas::{CheckResult, check_eq};
use crate::fixtures::text;

/// Compares the events of each list in order. The order between lists is not specified.
pub(crate) fn compare_events(expected: Vec<AccessEvent>, events: &[Event]) -> CheckResult {
    let actual = events.iter().filter_map(|event| match &event.payload {
        EventPayload::Access(event) => Some((**event).clone()),
        _ => None,
    });
    let normalize = |mut events: Vec<AccessEvent>| {
        events.sort_by_cached_key(|event| format!("{:?}", event.list));
        // Published events do not include the state of the queue.
        events.iter_mut().for_each(|event| event.entry.queue = None);
        events
    };
    check_eq("admissions, offers, wins and losses", &normalize(expected), &normalize(actual.collect()))
}

pub(crate) fn compare_lists(shop: &Shop, shard: &Shard) -> CheckResult {
    check_eq("leader's tasks", &shop.access_tasks(), &shard.access_tasks())?;
    let groups: BTreeSet<GroupId> = shop.products.keys().map(|id| text(id.group())).collect();
    let mut views = Vec::new();
    for group in &groups {
        let view = shop.access_view(group);
        let expected = view.clone().map(|view| ShardResponse::Access(Box::new(view)));
        check_eq("access", &expected, &shard.query(&Query::Access(group.clone())))?;
        if shop.has_lists(group) {
            views.extend(view);
            compare_entries(group, shop, shard)?;
        }
        let contents = shard.draw_snapshot(group).map(|draw| draw.read());
        check_eq("draw", &shop.draw(group).map(|draw| draw.contents()), &contents)?;
    }
    let mut actual = shard.access_views();
    actual.sort_by(|a, b| a.group.cmp(&b.group));
    check_eq("groups with lists", &views, &actual)
}

fn compare_entries(group: &GroupId, shop: &Shop, shard: &Shard) -> CheckResult {
    let products = shop.products.keys().filter(|id| id.group() == &**group);
    let lists = [ListName::Queue(group.clone()), ListName::Draw(group.clone())];
    let response = |entry: EntryView| ShardResponse::Entry(Box::new(entry));
    for list in lists.into_iter().chain(products.cloned().map(ListName::Waitlist)) {
        for buyer in (0..BUYER_COUNT).map(fixtures::buyer) {
            let (expected, query) =
                (shop.entry(&list, &buyer).map(response), Query::Entry(list.clone(), buyer));
            check_eq("entry", &expected, &shard.query(&query))
                .map_err(|error| format!("{query:?}: {error}"))?;
        }
    }
    Ok(())
}

/// The answer that a leader would give to a queue, waitlist or draw command without appending it to the log,
/// and the state hash before the command.
pub(crate) struct EarlyAnswer(Result<ShardResponse, Refusal>, u64);

impl EarlyAnswer {
    /// Returns `None` if the request's batch would also advance the time.
    pub(crate) fn of(request: &Request, shard: &Shard) -> Option<EarlyAnswer> {
        let Command::Access(command) = &request.command else { return None };
        let answer = shard.answer_access(command).filter(|_| request.now <= shard.now())?;
        Some(EarlyAnswer(answer, shard.hash()))
    }

    /// Checks that applying the command gave the same answer and changed nothing.
    pub(crate) fn compare(self, outcome: &Outcome, shard: &Shard) -> CheckResult {
        let applied = match outcome {
            Outcome::Refused(Refusal::NotReady | Refusal::TooLate) => return Ok(()),
            Outcome::Refused(refusal) => Err(refusal.clone()),
            Outcome::Done(done) | Outcome::Replayed(done) => Ok(shard.response(done)),
        };
        check_eq("answers with and without a log entry", &(applied, shard.hash()), &(self.0, self.1))
    }
}
