//! Counts the rarer things that a run did, so that tests can require a campaign to reach each of them.

use engine::access::AccessCommand;
use engine::saga::ProviderResult;
use engine::view::RefundStatus;
use engine::{Command, Event, EventPayload, Outcome};

use super::reference::EntryEffects;

/// Returns the counters to increment for an applied entry.
pub(super) fn counters(effects: &EntryEffects<'_>) -> impl Iterator<Item = &'static str> {
    let applied = effects.batch.proposals.iter().zip(&effects.outcomes);
    let done = applied.filter(|(_, outcome)| matches!(outcome, Outcome::Done(_)));
    let commands = done.filter_map(|(proposal, _)| command_counter(&proposal.command));
    commands.chain(effects.events.iter().filter_map(event_counter))
}

fn command_counter(command: &Command) -> Option<&'static str> {
    Some(match command {
        Command::EditReservation(_) => "holds edited",
        Command::AbandonPayment(_) => "payments abandoned",
        Command::ReturnUnits(_) => "returns",
        Command::SyncOrder(_) => "syncs requested",
        Command::AdvanceProviderCursor(..) => "event polls with new events",
        Command::Replay(_) => "replays",
        Command::ArchiveOrders(_) => "archive files written",
        Command::RestoreOrder(restore) if restore.order.buyer().is_erased() => "archived orders erased",
        Command::RestoreOrder(_) => "archived orders restored",
        Command::RewriteArchiveFile(_) => "archive files rewritten",
        Command::EraseBuyer(_) => "erasures",
        Command::Access(command) => match **command {
            AccessCommand::SetMode { .. } => "modes set",
            AccessCommand::ChangeQueue(..) => "queues changed",
            AccessCommand::Admit { .. } => "presales",
            AccessCommand::ClearWaitlist(_) => "waitlists cleared",
            AccessCommand::Join(..) => "lists joined",
            AccessCommand::Leave(..) => "lists left",
            AccessCommand::Shuffle { .. } => "queues shuffled",
            AccessCommand::CommitDraw { .. } => "draws committed",
            AccessCommand::RevealDraw { .. } => "draws revealed",
            AccessCommand::AllocateDraw { .. } => "draw allocations",
        },
        Command::Report(report) => match report.result {
            ProviderResult::PartiallyCaptured(_) => "payments captured in part",
            ProviderResult::RequestFailed(_) => "payment requests failed",
            ProviderResult::TimedOut => "payments timed out",
            ProviderResult::Compensated => "payments compensated",
            ProviderResult::RefundReduced(..) => "refunds reduced",
            _ => return None,
        },
        _ => return None,
    })
}

fn event_counter(event: &Event) -> Option<&'static str> {
    match &event.payload {
        EventPayload::Refund(refund) if *refund.is_outside && refund.status == RefundStatus::Succeeded => {
            Some("outside refunds")
        }
        EventPayload::Dispute(_) => Some("dispute changes"),
        _ => None,
    }
}
