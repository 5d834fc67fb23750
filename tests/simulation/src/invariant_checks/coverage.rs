//! Counts rare commands and events, so that tests can require each of them to occur in a series of simulation
//! runs.

use std::collections::BTreeMap;

use engine::access::AccessCommand;
use engine::limits::DISPUTES_PER_ORDER_MAX;
use engine::saga::ProviderResult;
use engine::view::RefundStatus;
use engine::{ApplyOutcome, Command, CommandSuccess, Event, EventPayload};

use super::reference_shard::LogEntryEffects;
use crate::clients::HIDDEN_PRODUCT;

/// Counters that must be incremented at least once per 50 runs. They cover replica placement, cluster changes,
/// restores and stock lanes. A lane is one shard's share of a product's stock.
const COMMON_COUNTERS: [&str; 61] = [
    "waited attempts: fenced after freed stock",
    "waited attempts: fenced after a freed limit",
    "waited attempts: fenced after a command",
    "lines refunded",
    "gate commands",
    "late confirmations",
    "eleventh disputes observed",
    "follower refusals: sold out or not started",
    "follower refusals: not admitted",
    "follower refusals: paused or ended",
    "follower refusals: code required",
    "follower refusals: carts",
    "responses from nodes without a replica",
    "responses from gateways",
    "nodes added",
    "nodes removed",
    "nodes replaced",
    "replica counts changed",
    "replicas deleted",
    "upgrades from rules 2",
    "upgrades from rules 3",
    "upgrades from rules 4",
    "paused shards resumed",
    "holds expired by a resume",
    "sale settings changed",
    "sales created",
    "draws moved",
    "cart lines edited",
    "sign-in commands",
    "accounts linked",
    "carts reserved",
    "hidden products reserved",
    "quotas set",
    "code commands",
    "withdrawals requested",
    "orders corrected",
    "confirmations requested",
    "orders cleared",
    "units exchanged",
    "free orders cancelled",
    "forced erasures",
    "activities recorded",
    "revocations",
    "staff tokens",
    "storefront commands",
    "order notes",
    "refusal counts",
    "sales cancelled",
    "cancellations: orders refunded by the provider",
    "cancellations: orders listed",
    "cancellations: archived orders restored",
    "lanes: purchases",
    "lanes: holds expired",
    "lanes: restocks",
    "lanes: stock reductions",
    "lanes: edits synced",
    "lanes: refunds",
    "lanes: transfers",
    "lanes: sold-out refusals",
    "lanes: attempts sent to another lane",
    "lanes: last units reserved",
];
/// Counters that must be incremented at least once per 200 runs.
const RARE_COUNTERS: [&str; 14] = [
    "waited attempts: fenced after a sale's schedule",
    "products repriced with their sale",
    "waited attempts: granted",
    "waited attempts: fenced after an opening",
    "orders in review",
    "fraud warnings",
    "full refunds pending",
    "payments denied by a shortfall",
    "replicas opened after a deletion",
    "gateways added",
    "additions cancelled",
    "nodes lost",
    "faults effective: kill in joint consensus",
    "lanes: holds enlarged",
];

/// Returns the names of the counters that are too low for `run_count` runs. The minimums assume the
/// simulation's default options.
pub(crate) fn counters_below_minimum(counts: &BTreeMap<String, u64>, run_count: u64) -> Vec<&'static str> {
    let minimum_counts = COMMON_COUNTERS
        .map(|name| (name, run_count / 50))
        .into_iter()
        .chain(RARE_COUNTERS.map(|name| (name, run_count / 200)));
    minimum_counts
        .filter(|&(name, min)| counts.get(name).copied().unwrap_or(0) < min)
        .map(|(name, _)| name)
        .collect()
}

/// Returns the names of the counters to increment for an applied Raft log entry.
pub(super) fn counters_for_entry(effects: &LogEntryEffects<'_>) -> impl Iterator<Item = &'static str> {
    let applied = effects.batch.proposals.iter().zip(&effects.outcomes);
    let denied_payments = applied.clone().filter(|(proposal, outcome)| {
        matches!(
            (&proposal.command, outcome),
            (Command::Pay(_), ApplyOutcome::Done(CommandSuccess::Cancelled(_)))
        )
    });
    let successful_proposals = applied.filter(|(_, outcome)| matches!(outcome, ApplyOutcome::Done(_)));
    let version = effects.batch.state_machine_version;
    let command_counters =
        successful_proposals.filter_map(move |(proposal, _)| counter_for_command(&proposal.command, version));
    command_counters
        .chain(denied_payments.map(|_| "payments denied by a shortfall"))
        .chain(effects.events.iter().filter_map(counter_for_event))
}

fn counter_for_command(command: &Command, state_machine_version: u16) -> Option<&'static str> {
    Some(match command.unrecorded() {
        Command::UpgradeStateMachine(upgrade) if state_machine_version == 2 && upgrade.version > 2 => {
            "upgrades from rules 2"
        }
        Command::UpgradeStateMachine(upgrade) if state_machine_version == 3 && upgrade.version > 3 => {
            "upgrades from rules 3"
        }
        Command::UpgradeStateMachine(upgrade) if state_machine_version == 4 && upgrade.version > 4 => {
            "upgrades from rules 4"
        }
        Command::CreateSale(_) => "sales created",
        Command::ChangeGroup(change) if change.extension.draw.is_some() => "draws moved",
        Command::EditReservation(edit) if !edit.extension.lines.is_empty() => "cart lines edited",
        Command::EditReservation(_) => "holds edited",
        Command::AbandonPayment(_) => "payments abandoned",
        Command::ReturnUnits(_) => "returns",
        Command::SyncOrder(_) => "syncs requested",
        Command::SetSale(_) => "sale settings changed",
        Command::Reserve(reserve) if &*reserve.product == HIDDEN_PRODUCT => "hidden products reserved",
        Command::Reserve(reserve) if reserve.is_cart() => "carts reserved",
        Command::SetQuota(_) => "quotas set",
        Command::Code(_) => "code commands",
        Command::LinkAccount(_) => "accounts linked",
        Command::SignIn(_) => "sign-in commands",
        Command::RequestWithdrawal(..) => "withdrawals requested",
        Command::EditOrder(..) => "orders corrected",
        Command::ResendConfirmation(_) => "confirmations requested",
        Command::ExchangeUnits(_) => "units exchanged",
        Command::ClearOrder(..) => "orders cleared",
        Command::CancelFreeOrder(_) => "free orders cancelled",
        Command::ForceEraseBuyer(_) => "forced erasures",
        Command::RecordActivity(_) => "activities recorded",
        Command::Revoke(..) => "revocations",
        Command::CreateToken(_) => "staff tokens",
        Command::Storefront(_) => "storefront commands",
        Command::SetOrderNote(..) => "order notes",
        Command::AbandonRefund(..) => "refunds abandoned",
        Command::CountRefusals(_) => "refusal counts",
        Command::CancelSale(_) => "sales cancelled",
        Command::AdvanceProviderCursor(..) => "event polls with new events",
        Command::ReplayEvents(_) => "replays",
        Command::RecordLoss(_) => "losses recorded",
        Command::ArchiveOrders(_) => "archive files written",
        Command::RestoreOrder(restore) if restore.order.buyer().is_erased() => "archived orders erased",
        Command::RestoreOrder(_) => "archived orders restored",
        Command::RewriteArchiveFile(_) => "archive files rewritten",
        Command::EraseBuyer(_) => "erasures",
        Command::Access(command) => match **command {
            AccessCommand::SetMode { .. } => "modes set",
            AccessCommand::ChangeQueue(..) => "queues changed",
            AccessCommand::ExcludeEntrants { .. } => "draw exclusions",
            AccessCommand::Admit { .. } => "presales",
            AccessCommand::ClearWaitlist(_) => "waitlists cleared",
            AccessCommand::Join(..) => "lists joined",
            AccessCommand::Gate(..) => "gate commands",
            AccessCommand::Leave(..) => "lists left",
            AccessCommand::Shuffle { .. } => "queues shuffled",
            AccessCommand::CommitDraw { .. } => "draws committed",
            AccessCommand::RevealDraw { .. } => "draws revealed",
            AccessCommand::AllocateDraw { .. } => "draw allocations",
        },
        Command::Confirm(confirm) if confirm.options.is_some() => "late confirmations",
        Command::ReportTask(report) => match report.result {
            ProviderResult::PartiallyCaptured(_) => "payments captured in part",
            ProviderResult::RequestFailed(_) => "payment requests failed",
            ProviderResult::TimedOut => "payments timed out",
            ProviderResult::Compensated => "payments compensated",
            ProviderResult::RefundUnknown(_) => "refunds of unknown outcome",
            ProviderResult::RefundReduced(..) => "refunds reduced",
            ProviderResult::PaymentObserved(ref payment)
                if payment.disputes.len() > DISPUTES_PER_ORDER_MAX =>
            {
                "eleventh disputes observed"
            }
            _ => return None,
        },
        _ => return None,
    })
}

fn counter_for_event(event: &Event) -> Option<&'static str> {
    match &event.payload {
        EventPayload::Refund(refund)
            if *refund.is_made_at_provider && refund.status == RefundStatus::Succeeded =>
        {
            Some("outside refunds")
        }
        EventPayload::Refund(refund) if !refund.lines.is_empty() => Some("lines refunded"),
        EventPayload::Dispute(_) => Some("dispute changes"),
        EventPayload::Order(order) if order.extension.marks.is_in_review => Some("orders in review"),
        EventPayload::OrderCorrection(order) if order.extension.marks.has_fraud_warning => {
            Some("fraud warnings")
        }
        EventPayload::OrderCorrection(order) if order.extension.marks.is_refund_pending => {
            Some("full refunds pending")
        }
        _ => None,
    }
}
