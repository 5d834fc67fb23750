//! The state of every queue, waitlist and draw (lottery) entry, and of every group's mode, at each log index.
//! The clients' results are checked against this history for linearizability (I9).

use std::collections::BTreeMap;

use engine::access::{
    AccessCommand, AccessConflict, AccessView, EntryStatus, EntryView, JoinRequest, ListName, ModeKind,
};
use engine::{BuyerId, Command, ConflictState, GroupId, LogDuration, Query, Refusal, Shard, ShardResponse};
use node::shard::request::ShardOp;

use super::group_of;
use crate::check::op_record::OpRecord;
use crate::check::versions::Versions;
use crate::check::write_id::reserve_of_op;

#[derive(Debug, Default)]
pub(crate) struct AccessHistory {
    entries: Vec<(ListName, BuyerId, Versions<Option<EntryView>>)>,
    groups: BTreeMap<GroupId, Versions<AccessView>>,
    /// The successful commands with their log indexes.
    pub(super) commands: Vec<(u64, AccessCommand)>,
}

impl AccessHistory {
    /// Includes the buyer's entry in later calls of [`AccessHistory::record`].
    pub(super) fn track(&mut self, list: &ListName, buyer: &BuyerId) {
        if self.versions(list, buyer).is_none() {
            let mut versions = Versions::default();
            versions.push(0, None);
            self.entries.push((list.clone(), buyer.clone(), versions));
        }
    }

    /// Records `state` at log index `index`. One index can have several states, one after each command of its
    /// batch.
    pub(super) fn record<'a>(
        &mut self,
        index: u64,
        state: &Shard,
        groups: impl Iterator<Item = &'a GroupId>,
    ) {
        for (list, buyer, versions) in &mut self.entries {
            versions.push(index, state.entry(list, buyer).ok().map(without_queue));
        }
        for view in groups.filter_map(|group| state.access(group).ok()) {
            self.groups.entry(view.group.clone()).or_default().push(index, without_slot_time(view));
        }
    }

    fn versions(&self, list: &ListName, buyer: &BuyerId) -> Option<&Versions<Option<EntryView>>> {
        self.entries.iter().find(|entry| (&entry.1, &entry.0) == (buyer, list)).map(|entry| &entry.2)
    }

    /// Returns the first index in `from..=to` that explains the operation's result, or `Some(None)` if none
    /// does. Returns `None` if the result does not depend on a list or is not checked.
    pub(in crate::check) fn first_match(&self, record: &OpRecord, from: u64, to: u64) -> Option<Option<u64>> {
        let find = |list: &ListName, buyer, predicate: &dyn Fn(&Option<EntryView>) -> bool| {
            Some(match self.versions(list, buyer) {
                Some(versions) => versions.first_match(from, to, predicate),
                None => predicate(&None).then_some(from),
            })
        };
        let find_observed = |list: &ListName, buyer| match (record.response(), record.refusal()) {
            (Some(ShardResponse::Entry(view)), _) => {
                let observed = Some(without_queue(EntryView::clone(view)));
                find(list, buyer, &|entry| *entry == observed)
            }
            (
                _,
                Some(Refusal::NotFound | Refusal::Conflict(ConflictState::Access(AccessConflict::Mode(_)))),
            ) => find(list, buyer, &Option::is_none),
            _ => None,
        };
        match (&record.op, record.response()) {
            (ShardOp::Query(Query::Entry(list, buyer)), _) => find_observed(list, buyer),
            (ShardOp::Query(Query::Access(group)), Some(ShardResponse::Access(view))) => {
                let observed = without_slot_time(AccessView::clone(view));
                Some(
                    self.groups
                        .get(group)
                        .and_then(|all| all.first_match(from, to, |view| *view == observed)),
                )
            }
            (ShardOp::Command(Command::Access(command), _), response) => match (&**command, response) {
                (AccessCommand::Join(buyer, request), Some(_)) => find_observed(&list_of(request), buyer),
                (AccessCommand::Leave(buyer, list), None) => find_observed(list, buyer),
                (command, Some(_)) => {
                    let mut logged = self.commands.iter().filter(|(index, _)| from < *index && *index <= to);
                    Some(logged.find(|(_, other)| other == command).map(|(index, _)| *index))
                }
                (_, None) => None,
            },
            (op, _) if record.refusal() == Some(&Refusal::NotAdmitted(ModeKind::Queue)) => {
                let reserve = reserve_of_op(op)?;
                let is_not_admitted = |place: &Option<EntryView>| {
                    place.as_ref().is_none_or(|place| place.status != EntryStatus::Admitted)
                };
                find(&ListName::Queue(group_of(&reserve.product)), &reserve.buyer, &is_not_admitted)
            }
            _ => None,
        }
    }
}

pub(super) fn list_of(request: &JoinRequest) -> ListName {
    match request {
        JoinRequest::Queue(group) => ListName::Queue(group.clone()),
        JoinRequest::Waitlist { product, .. } => ListName::Waitlist(product.clone()),
        JoinRequest::Draw { product, .. } => ListName::Draw(group_of(product)),
    }
}

fn without_queue(entry: EntryView) -> EntryView {
    EntryView { queue: None, ..entry }
}

/// Clears `slot_time`, the mean duration of an admission, because it changes with every batch.
fn without_slot_time(mut view: AccessView) -> AccessView {
    view.queue.iter_mut().for_each(|queue| queue.slot_time = LogDuration(0));
    view
}
