//! Tells a new leader whether its predecessors can have refused an attempt.
//!
//! A refusal comes from a committed state. If the present state accepts an attempt, and nothing has changed in its favor
//! since it arrived, every state since then has accepted it too. Each replica therefore notes when it applied such
//! changes. The notes are not replicated, and apply never reads them. ADR 44 has the argument.

use std::collections::{BTreeMap, VecDeque};

use super::Shard;
use super::shared::claims::{product_hash, quota_claims};
use crate::containers::{StorageSlot, hashing};
use crate::state::access::access_codes::index_hash;
use crate::types::UnixMillis;
use crate::types::access::AccessCommand;
use crate::types::access_code::CodeHash;
use crate::types::command::{Command, ReservationAttempt};

/// Larger rooms are noted as this one, so any freed unit counts against an attempt for more.
const ROOM_MAX: u64 = 16;
const SHORTAGES_MAX: usize = 4_096;
/// Buyers share these slots. That can only reject an attempt.
const BUYER_SLOT_COUNT: usize = 8_192;
const LOG_TIME_INTERVAL_MS: u64 = 1_000;
/// They cover longer than a request stays valid.
const LOG_TIMES_MAX: usize = 32;

/// When this replica last applied each kind of change that can turn a refusal into a grant. The times are those of
/// [`Shard::set_local_time`].
#[derive(Default)]
pub(crate) struct ChangeTimes {
    now_ms: u64,
    /// The last change that may help any attempt. `None` until the first local time, because the past is unknown.
    everything_ms: Option<u64>,
    /// When a limit last stopped having this room, by the hash of its claims.
    shortages_ms: BTreeMap<(u64, u64), u64>,
    /// The last change that may help one buyer, by their hash. Empty until there is one.
    buyers_ms: Vec<u64>,
    /// Pairs of a local time and the log time that the state had reached by then, oldest first.
    log_times: VecDeque<(u64, UnixMillis)>,
}

/// Returns whether the injected bug with this name is active.
macro_rules! overlooks {
    ($bug:ident) => {{
        #[cfg(feature = "injected-bugs")]
        let is_active = crate::injected_bugs::is_active(crate::injected_bugs::Bug::$bug);
        #[cfg(not(feature = "injected-bugs"))]
        let is_active = false;
        is_active
    }};
}

fn buyer_slot(buyer_hash: u64) -> usize {
    usize::try_from(buyer_hash % BUYER_SLOT_COUNT as u64).expect("it is below the count")
}

impl ChangeTimes {
    pub(crate) fn note_everything(&mut self) {
        self.everything_ms = self.everything_ms.and(Some(self.now_ms));
        self.shortages_ms.clear();
    }

    pub(crate) fn note_command(&mut self, command: &Command) {
        if command.may_help_any_attempt() && !overlooks!(MissedCommand) {
            self.note_everything();
        }
    }

    pub(crate) fn note_sale_timer(&mut self) {
        if !overlooks!(MissedOpening) {
            self.note_everything();
        }
    }

    pub(crate) fn note_buyer(&mut self, buyer_hash: u64) {
        self.buyers_ms.resize(BUYER_SLOT_COUNT, 0);
        self.buyers_ms[buyer_slot(buyer_hash)] = self.now_ms;
    }

    pub(crate) fn note_used_up_code(&mut self, code: &CodeHash) {
        if !overlooks!(MissedCodeUse) {
            self.note_shortage(index_hash(code), 0);
        }
    }

    fn note_shortage(&mut self, limit_hash: u64, room: u64) {
        self.shortages_ms.insert((limit_hash, room.min(ROOM_MAX)), self.now_ms);
        if self.shortages_ms.len() > SHORTAGES_MAX {
            self.note_everything();
        }
    }

    fn has_fitted_since(&self, limit_hash: u64, units: u32, since_ms: u64) -> bool {
        let mut too_small = self.shortages_ms.range((limit_hash, 0)..(limit_hash, units.into()));
        too_small.all(|(_, &ended_ms)| ended_ms < since_ms)
    }

    fn has_buyer_changed_since(&self, buyer_hash: u64, since_ms: u64) -> bool {
        self.buyers_ms.get(buyer_slot(buyer_hash)).is_some_and(|&at_ms| at_ms >= since_ms)
            && !overlooks!(MissedBuyer)
    }

    /// Returns a log time that the state had reached before `local_ms`.
    fn log_time_before(&self, local_ms: u64) -> Option<UnixMillis> {
        self.log_times.iter().rev().find(|&&(at_ms, _)| at_ms < local_ms).map(|&(_, time)| time)
    }
}

impl Shard {
    /// Dates the changes of the following batches. `now_ms` must be read from a monotonic clock after they were committed.
    pub fn set_local_time(&mut self, now_ms: u64) {
        let times = &mut self.change_times;
        times.now_ms = times.now_ms.max(now_ms);
        times.everything_ms.get_or_insert(if overlooks!(MissedSnapshot) { 0 } else { times.now_ms });

        if times.log_times.back().is_none_or(|&(at_ms, _)| at_ms + LOG_TIME_INTERVAL_MS <= times.now_ms) {
            if times.log_times.len() == LOG_TIMES_MAX {
                times.log_times.pop_front();
            }
            times.log_times.push_back((times.now_ms, self.now));
        }
    }

    /// Returns `true` only if [`Shard::check_reservation_attempt`] accepts an attempt with a new idempotency key, and
    /// has done so in every state that this replica was in at or after the local time `since_ms`.
    pub fn has_accepted_since(&self, attempt: ReservationAttempt<'_>, since_ms: u64) -> bool {
        let times = &self.change_times;
        let reserve = attempt.reserve;
        let (Ok(availability), Some(hash_key)) =
            (self.check_reservation_attempt(attempt, true), &self.hash_key)
        else {
            return false;
        };

        if times.everything_ms.is_none_or(|at_ms| at_ms >= since_ms)
            || times.has_buyer_changed_since(hashing::hash_text(hash_key, &reserve.buyer), since_ms)
        {
            return false;
        }

        // No timer marks the start of a code's validity.
        let code = reserve.code().and_then(|hash| self.find_code(reserve.product.group(), hash));
        if code.is_some_and(|(_, set)| set.terms.valid_from > times.log_time_before(since_ms))
            && !overlooks!(MissedCodeStart)
        {
            return false;
        }

        // Nor does one mark the opening of a queue, from which an attempt no longer needs its trial code.
        if code.is_some_and(|(_, set)| set.terms.extension.is_trial) {
            return false;
        }

        let is_covered = |slot| self.products.at(slot).lane.is_none() && !self.may_owe_units(slot);
        let claim = availability.claim;
        reserve.lines().all(|(product, _)| self.products.slot_of(product).is_some_and(is_covered))
            && times.has_fitted_since(claim.product_hash, claim.units, since_ms)
            && claim.more.iter().all(|limit| times.has_fitted_since(limit.hash, limit.units, since_ms))
    }

    /// Returns whether a waitlist can keep the product's free units from an attempt.
    fn may_owe_units(&self, product: StorageSlot) -> bool {
        let is_in_quota = self.products.at(product).quota_room.is_some();
        self.waitlist_length(product) > 0 || (is_in_quota && self.has_waitlisted(product))
    }

    /// Notes the room in a product's stock and quotas, just before it grows.
    pub(super) fn note_room(&mut self, product: StorageSlot) {
        if !overlooks!(MissedStock) {
            self.change_times.note_shortage(product_hash(product), self.products.at(product).stock.available);
        }
        for claim in quota_claims(&self.quotas, product, 0).filter(|_| !overlooks!(MissedQuota)) {
            self.change_times.note_shortage(claim.hash, claim.room);
        }
    }

    /// Notes that an entry stops waiting. Until then, all free units may have been owed to its waitlist.
    pub(super) fn note_waitlist(&mut self, product: StorageSlot) {
        let quotas = quota_claims(&self.quotas, product, 0).map(|claim| claim.hash);
        for hash in quotas.chain([product_hash(product)]).filter(|_| !overlooks!(MissedWaitlist)) {
            self.change_times.note_shortage(hash, 0);
        }
    }
}

impl Command {
    /// Returns `false` if the command can help an attempt only in ways that are noted where they happen: by freeing units
    /// or a code's use, by admitting a buyer, or by shortening a waitlist.
    fn may_help_any_attempt(&self) -> bool {
        match self {
            // These act on one hold or order.
            Command::Reserve(_)
            | Command::Purchase(_)
            | Command::Cancel(_)
            | Command::Checkout(_)
            | Command::Confirm(_)
            | Command::AbandonCheckout(_)
            | Command::Pay(_)
            | Command::AbandonPayment(_)
            | Command::EditReservation(_)
            | Command::ReportTask(_)
            | Command::ProviderEvent(_)
            | Command::Refund(_)
            | Command::AbandonRefund(..)
            | Command::ReturnUnits(_)
            | Command::ExchangeUnits(_)
            | Command::SyncOrder(_)
            | Command::PaymentChanged(_)
            | Command::CancelFreeOrder(_)
            | Command::RequestWithdrawal(..)
            | Command::EditOrder(..)
            | Command::SetOrderNote(..)
            | Command::ClearOrder(..)
            | Command::ResendConfirmation(_)
            // A link only refuses.
            | Command::LinkAccount(_)
            // These change only the stock of products with lanes.
            | Command::SendUnits(_)
            | Command::ReceiveUnits(_)
            | Command::SettleUnits(_)
            | Command::ReportLanes(..)
            // No check of an attempt reads what these change.
            | Command::Subscribe(_)
            | Command::AcknowledgeEvents(_)
            | Command::Unsubscribe(_)
            | Command::ReplayEvents(_)
            | Command::AdvanceProviderCursor(..)
            | Command::SetCasRegister(_)
            | Command::SignIn(_)
            | Command::RecordActivity(_)
            | Command::CountRefusals(_) => false,

            Command::Recorded(recorded) => recorded.command.may_help_any_attempt(),
            Command::Access(command) => command.may_help_any_attempt(),

            Command::InitShard(_)
            | Command::UpgradeStateMachine(_)
            | Command::PutProduct(_)
            | Command::SaveProduct(_)
            | Command::PauseProduct(_)
            | Command::ResumeProduct(_)
            | Command::ArchiveProduct(_)
            | Command::ChangeStatus(_)
            | Command::ChangeGroup(_)
            | Command::AdjustStock(_)
            | Command::ChangeStock(_)
            | Command::SyncLane(_)
            | Command::SetSale(_)
            | Command::CreateSale(_)
            | Command::SetQuota(_)
            | Command::Code(_)
            | Command::CancelSale(_)
            | Command::ArchiveOrders(_)
            | Command::RestoreOrder(_)
            | Command::RewriteArchiveFile(_)
            | Command::EraseBuyer(_)
            | Command::ForceEraseBuyer(_)
            | Command::ResumeShard
            | Command::RecordLoss(_)
            | Command::Revoke(..)
            | Command::CreateToken(_)
            | Command::Storefront(_) => true,
        }
    }
}

impl AccessCommand {
    fn may_help_any_attempt(&self) -> bool {
        match self {
            // A gate admits visitors to a site, which no attempt checks.
            AccessCommand::Join(..)
            | AccessCommand::Leave(..)
            | AccessCommand::Admit { .. }
            | AccessCommand::Shuffle { .. }
            | AccessCommand::Gate(..) => false,

            AccessCommand::SetMode { .. }
            | AccessCommand::ChangeQueue(..)
            | AccessCommand::ClearWaitlist(_)
            | AccessCommand::CommitDraw { .. }
            | AccessCommand::RevealDraw { .. }
            | AccessCommand::AllocateDraw { .. }
            | AccessCommand::ExcludeEntrants { .. } => true,
        }
    }
}
