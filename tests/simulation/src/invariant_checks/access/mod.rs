//! Checks the three kinds of access list: queues, waitlists and draws. No buyer may lose a place or be
//! overtaken, only buyers whose turn it is may get units, and each draw must happen only once.
//!
//! A model derives the expected lists from the commands in the Raft log and the events that they emit. The
//! model is compared with the shard after each command. [`AccessHistory`] checks the clients' responses
//! against the same log. Together, the two checks show that a buyer whose join was acknowledged is served
//! before any buyer who starts to join later.

mod draw;
mod history;
mod list;
mod model;
mod product_group;
mod queue;
#[cfg(test)]
mod tests;

use ::draw::LocalRandomnessBeacon;
use engine::access::{AccessCommand, AccessListName, AccessMode, DrawSettings, EntryStatus};
use engine::sale::DrawClosing;
use engine::{
    ApplyOutcome, Batch, BuyerId, Command, Event, GroupId, INITIAL_STATE_MACHINE_VERSION, ProductId,
    Proposal, Shard, ShardId,
};

use self::history::AccessHistory;
use self::model::AccessModel;
use self::product_group::ProductGroupModel;

pub(crate) struct AccessCheck {
    /// A copy of the shard. It applies one command at a time, so that each event can be attributed to its
    /// command.
    shard_copy: Shard,
    model: AccessModel,
    pub(super) history: AccessHistory,
}

impl AccessCheck {
    pub(super) fn new(shard: ShardId, randomness_beacon: LocalRandomnessBeacon) -> AccessCheck {
        AccessCheck {
            shard_copy: Shard::new(shard),
            model: AccessModel::new(randomness_beacon),
            history: AccessHistory::default(),
        }
    }

    /// Checks the batch in the Raft log entry at `index`. Returns the names of the situations that occurred,
    /// for the simulation's coverage counters.
    pub(super) fn on_batch(&mut self, index: u64, batch: &Batch) -> Result<Vec<&'static str>, String> {
        // The first iteration has no proposal. It only advances the shard's clock.
        for proposal in [None].into_iter().chain(batch.proposals.iter().map(Some)) {
            let draw_move =
                proposal.and_then(|proposal| as_change_of_mode(&self.shard_copy, &proposal.command));
            let (outcome, events) = apply_one_proposal(&mut self.shard_copy, batch, proposal);
            let command = match (proposal.map(|proposal| &proposal.command), &outcome) {
                (Some(Command::Access(command)), Some(ApplyOutcome::Done(done))) => Some((&**command, done)),
                (_, Some(ApplyOutcome::Done(done))) if draw_move.is_some() => {
                    draw_move.as_ref().zip(Some(done))
                }
                // Newer rules change a queue's view without an event.
                (Some(Command::UpgradeStateMachine(_)), _) => None,
                (Some(_), _) if events.is_empty() => continue,
                _ => None,
            };
            if command.is_some() && batch.state_machine_version == INITIAL_STATE_MACHINE_VERSION {
                return Err(format!("{command:?} was applied under the initial rules version"));
            }
            let checked = self.model.on_step(index, command, &events, &self.shard_copy);
            checked.map_err(|reason| format!("{reason}, after {command:?}"))?;
            self.history.commands.extend(command.map(|(command, _)| (index, command.clone())));
            for (name, list) in self.model.product_groups.values_mut().flat_map(ProductGroupModel::lists) {
                list.entries.keys().for_each(|buyer| self.history.track(&name, buyer));
            }
            self.history.record(index, &self.shard_copy, self.model.product_groups.keys());
        }
        Ok(std::mem::take(&mut self.model.coverage_counter_names))
    }

    /// Returns whether every draw is over, and no queue or waitlist has anything more to do.
    pub(super) fn is_idle(&self) -> bool {
        self.model.product_groups.values().all(|group| group.is_idle(&self.shard_copy))
    }
}

/// If `command` moves a draw's closing, returns the change of mode that must have the same effect on its entries.
fn as_change_of_mode(state: &Shard, command: &Command) -> Option<AccessCommand> {
    let Command::ChangeGroup(change) = command else { return None };
    let &DrawClosing { closes_at, beacon_round } = change.extension.draw.as_deref()?;
    let old = state.group_access(&change.group).ok()?.draw?.settings;
    let mode = AccessMode::Draw(DrawSettings { closes_at, beacon_round, ..old });
    Some(AccessCommand::SetMode { group: change.group.clone(), mode, force: false })
}

/// Applies one proposal of `batch`. If `proposal` is `None`, only advances the shard's clock to the batch's
/// time.
fn apply_one_proposal(
    state: &mut Shard,
    batch: &Batch,
    proposal: Option<&Proposal>,
) -> (Option<ApplyOutcome>, Vec<Event>) {
    let (mut outcomes, mut events) = (Vec::new(), Vec::new());
    let step = Batch { proposals: proposal.into_iter().cloned().collect(), ..*batch };
    state.apply(&step, &mut outcomes, &mut events);
    drop((state.take_changed_tasks(), state.take_event_blocks()));
    (outcomes.pop(), events)
}

fn product_group_of(product: &ProductId) -> GroupId {
    product.group().parse().expect("valid group")
}

fn entry_status_in_shard(state: &Shard, list: &AccessListName, buyer: &BuyerId) -> Option<EntryStatus> {
    state.buyer_entry(list, buyer).ok().map(|entry| entry.status)
}
