//! Checks that the engine and the reference model agree on queues, waitlists and draws.
//!
//! Every buyer's status and position must match in every list, which detects a lost, duplicated or overtaken
//! entry. The events must match too, so each queue admission, waitlist offer of units, draw win and
//! draw loss happens once and in order.

use std::collections::BTreeSet;

use engine::access::{AccessEvent, AccessListName, EntryView};
use engine::{ApplyOutcome, Command, Event, EventPayload, GroupId, Query, Refusal, Shard, ShardResponse};

use super::fixtures::{self, BUYER_COUNT};
use super::reference::{ModelShard, Request};
use super::replicas::{CheckResult, check_eq};
use crate::fixtures::parse_valid;

/// Compares the events of each list in order. The order between lists is not specified.
pub(crate) fn compare_events(expected: Vec<AccessEvent>, events: &[Event]) -> CheckResult {
    let actual = events.iter().filter_map(|event| match &event.payload {
        EventPayload::Access(event) => Some((**event).clone()),
        _ => None,
    });
    let normalize = |mut events: Vec<AccessEvent>| {
        events.sort_by_cached_key(|event| format!("{:?}", event.list));
        // The engine's events omit the state of the queue, so do not compare that field.
        events.iter_mut().for_each(|event| event.entry.queue = None);
        events
    };
    check_eq("admissions, offers, wins and losses", &normalize(expected), &normalize(actual.collect()))
}

pub(crate) fn compare_access(model: &ModelShard, shard: &Shard) -> CheckResult {
    check_eq("leader's tasks", &model.access_tasks(), &shard.access_tasks())?;
    let product_groups: BTreeSet<GroupId> = model.products.keys().map(|id| parse_valid(id.group())).collect();
    let mut expected_views = Vec::new();
    for group in &product_groups {
        let view = model.access_view(group);
        let expected = view.clone().map(|view| ShardResponse::Access(Box::new(view)));
        check_eq("access", &expected, &shard.query(&Query::Access(group.clone())))?;
        if model.has_access_lists(group) {
            expected_views.extend(view);
            compare_entries(group, model, shard)?;
        }
        let contents = shard.draw_snapshot(group).map(|draw| draw.into_contents());
        check_eq("draw", &model.draw(group).map(|draw| draw.contents()), &contents)?;
    }
    let mut actual = shard.all_group_access();
    actual.sort_by(|a, b| a.group.cmp(&b.group));
    check_eq("groups with lists", &expected_views, &actual)
}

fn compare_entries(product_group: &GroupId, model: &ModelShard, shard: &Shard) -> CheckResult {
    let products = model.products.keys().filter(|id| id.group() == &**product_group);
    let lists = [AccessListName::Queue(product_group.clone()), AccessListName::Draw(product_group.clone())];
    let response = |entry: EntryView| ShardResponse::Entry(Box::new(entry));
    for list in lists.into_iter().chain(products.cloned().map(AccessListName::Waitlist)) {
        for buyer in (0..BUYER_COUNT).map(fixtures::buyer_id) {
            let (expected, query) =
                (model.entry(&list, &buyer).map(response), Query::Entry(list.clone(), buyer));
            check_eq("entry", &expected, &shard.query(&query))
                .map_err(|error| format!("{query:?}: {error}"))?;
        }
    }
    Ok(())
}

/// A leader can answer some queue, waitlist and draw commands without appending them to the log. This
/// struct holds such an answer, and the shard's state hash before the command.
pub(crate) struct AnswerWithoutLogEntry(Result<ShardResponse, Refusal>, u64);

impl AnswerWithoutLogEntry {
    /// Returns `None` if the request needs a log entry, or if applying it would advance the shard's clock.
    pub(crate) fn for_request(request: &Request, shard: &Shard) -> Option<AnswerWithoutLogEntry> {
        let Command::Access(command) = &request.command else { return None };
        let answer = shard.answer_without_log_entry(command).filter(|_| request.now <= shard.now())?;
        Some(AnswerWithoutLogEntry(answer, shard.state_hash()))
    }

    /// Checks that applying the command gave the same answer and changed nothing.
    pub(crate) fn compare(self, outcome: &ApplyOutcome, shard: &Shard) -> CheckResult {
        let applied = match outcome {
            ApplyOutcome::Refused(Refusal::NotReady | Refusal::TooLate) => return Ok(()),
            ApplyOutcome::Refused(refusal) => Err(refusal.clone()),
            ApplyOutcome::Done(done) | ApplyOutcome::Replayed(done) => Ok(shard.response(done)),
        };
        check_eq("answers with and without a log entry", &(applied, shard.state_hash()), &(self.0, self.1))
    }
}
