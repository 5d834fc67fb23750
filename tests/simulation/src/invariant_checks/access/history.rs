//! Records the state of the access lists (queues, waitlists and draws) at each Raft log index. The history
//! covers each buyer's places in the lists and each product group's settings. The linearizability check
//! compares the clients' results with this history.

use std::collections::BTreeMap;

use engine::access::{
    AccessCommand, AccessConflict, AccessListName, AccessModeKind, AccessView, EntryStatus, EntryView,
    JoinRequest,
};
use engine::{
    BuyerId, Command, ConflictingStatus, DurationMillis, GroupId, Query, Refusal, Shard, ShardResponse,
};
use node::replica::shard::request::ShardOp;

use super::product_group_of;
use crate::invariant_checks::op_record::OpRecord;
use crate::invariant_checks::value_history::ValueHistory;
use crate::invariant_checks::write_id::reservation_request_of_op;

#[derive(Debug, Default)]
pub(crate) struct AccessHistory {
    entry_histories: Vec<(AccessListName, BuyerId, ValueHistory<Option<EntryView>>)>,
    group_histories: BTreeMap<GroupId, ValueHistory<AccessView>>,
    /// The successful commands with their log indexes.
    pub(super) commands: Vec<(u64, AccessCommand)>,
}

impl AccessHistory {
    /// Makes later calls of [`AccessHistory::record`] also record the buyer's place in `list`.
    pub(super) fn track(&mut self, list: &AccessListName, buyer: &BuyerId) {
        if self.entry_history(list, buyer).is_none() {
            let mut history = ValueHistory::default();
            history.push(0, None);
            self.entry_histories.push((list.clone(), buyer.clone(), history));
        }
    }

    /// Records `state` at log index `index`. A log entry holds a batch of commands, so one index can have
    /// several states, one after each command.
    pub(super) fn record<'a>(
        &mut self,
        index: u64,
        state: &Shard,
        groups: impl Iterator<Item = &'a GroupId>,
    ) {
        for (list, buyer, history) in &mut self.entry_histories {
            history.push(index, state.buyer_entry(list, buyer).ok().map(without_queue_view));
        }
        for view in groups.filter_map(|group| state.group_access(group).ok()) {
            self.group_histories
                .entry(view.group.clone())
                .or_default()
                .push(index, without_mean_slot_duration(view));
        }
    }

    fn entry_history(
        &self,
        list: &AccessListName,
        buyer: &BuyerId,
    ) -> Option<&ValueHistory<Option<EntryView>>> {
        self.entry_histories.iter().find(|entry| (&entry.1, &entry.0) == (buyer, list)).map(|entry| &entry.2)
    }

    /// Finds the first log index in `from..=to` at which the operation could have produced its result.
    /// Returns `Some(None)` if no index fits. Returns `None` if this history cannot check the result, for
    /// example because the result does not depend on an access list.
    pub(in crate::invariant_checks) fn first_match(
        &self,
        op_record: &OpRecord,
        from: u64,
        to: u64,
    ) -> Option<Option<u64>> {
        let find_matching_index =
            |list: &AccessListName, buyer, predicate: &dyn Fn(&Option<EntryView>) -> bool| {
                Some(match self.entry_history(list, buyer) {
                    Some(history) => history.first_matching_index(from, to, predicate),
                    None => predicate(&None).then_some(from),
                })
            };
        let find_index_of_result =
            |list: &AccessListName, buyer| match (op_record.response(), op_record.refusal()) {
                (Some(ShardResponse::Entry(view)), _) => {
                    let observed = Some(without_queue_view(EntryView::clone(view)));
                    find_matching_index(list, buyer, &|entry| *entry == observed)
                }
                (
                    _,
                    Some(
                        Refusal::NotFound
                        | Refusal::Conflict(ConflictingStatus::Access(AccessConflict::Mode(_))),
                    ),
                ) => find_matching_index(list, buyer, &Option::is_none),
                _ => None,
            };
        match (&op_record.op, op_record.response()) {
            (ShardOp::Query(Query::Entry(list, buyer)), _) => find_index_of_result(list, buyer),
            (ShardOp::Query(Query::Access(group)), Some(ShardResponse::Access(view))) => {
                let observed = without_mean_slot_duration(AccessView::clone(view));
                Some(
                    self.group_histories
                        .get(group)
                        .and_then(|all| all.first_matching_index(from, to, |view| *view == observed)),
                )
            }
            (ShardOp::Command(Command::Access(command), _), response) => match (&**command, response) {
                (AccessCommand::Join(buyer, request), Some(_)) => {
                    find_index_of_result(&list_name_of(request), buyer)
                }
                (AccessCommand::Gate(..), _) => None,
                (AccessCommand::Leave(buyer, list), None) => find_index_of_result(list, buyer),
                (command, Some(_)) => {
                    let mut logged = self.commands.iter().filter(|(index, _)| from < *index && *index <= to);
                    Some(logged.find(|(_, other)| other == command).map(|(index, _)| *index))
                }
                (_, None) => None,
            },
            (op, _) if op_record.refusal() == Some(&Refusal::NotAdmitted(AccessModeKind::Queue)) => {
                let reserve = reservation_request_of_op(op)?;
                let is_not_admitted = |place: &Option<EntryView>| {
                    place.as_ref().is_none_or(|place| place.status != EntryStatus::Admitted)
                };
                find_matching_index(
                    &AccessListName::Queue(product_group_of(&reserve.product)),
                    &reserve.buyer,
                    &is_not_admitted,
                )
            }
            _ => None,
        }
    }
}

pub(super) fn list_name_of(request: &JoinRequest) -> AccessListName {
    match request {
        JoinRequest::Queue(group) => AccessListName::Queue(group.clone()),
        JoinRequest::Waitlist { product, .. } => AccessListName::Waitlist(product.clone()),
        JoinRequest::Draw { product, .. } => AccessListName::Draw(product_group_of(product)),
    }
}

fn without_queue_view(entry: EntryView) -> EntryView {
    EntryView { queue: None, ..entry }
}

/// Clears the queue's `mean_slot_duration`, so that comparisons ignore it. That value changes with every
/// batch of commands.
fn without_mean_slot_duration(mut view: AccessView) -> AccessView {
    view.queue.iter_mut().for_each(|queue| queue.mean_slot_duration = DurationMillis(0));
    view
}
