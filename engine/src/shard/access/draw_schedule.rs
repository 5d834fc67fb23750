//! Moves a draw in time. Once it has entries, it can only close later, and only before anyone can know its result.

use super::access_mode::check_first_mode;
use super::lists::{conflict_refusal, require_current_draw};
use crate::shard::Shard;
use crate::types::access::{AccessCommand, AccessConflict, AccessMode, DrawPhase, DrawSettings};
use crate::types::sale::DrawClosing;
use crate::types::{Command, GroupId, Refusal, UnixMillis};

/// Gives the group's draw new times, and keeps its entries, exclusions and other settings. `opens_at` is the new
/// opening of the products, if that changes.
pub(in crate::shard) fn move_draw(
    shard: &mut Shard,
    group: &GroupId,
    opens_at: Option<UnixMillis>,
    &DrawClosing { closes_at, beacon_round }: &DrawClosing,
) -> Result<(), Refusal> {
    let product = shard.any_product_of_group(group)?;
    let (id, draw) = require_current_draw(shard, product)?;
    let old = &draw.settings;
    if old.closes_at <= shard.now {
        return Err(conflict_refusal(AccessConflict::DrawPhase(draw.progress.phase.max(DrawPhase::Closed))));
    }

    let entry_count = shard.access.index(id).len();
    let has_entries = entry_count > 0;
    if has_entries && closes_at == old.closes_at {
        return Ok(());
    }

    let opens_at = match opens_at.filter(|_| !has_entries) {
        Some(time) => Some(time).filter(|&time| time != UnixMillis::default()),
        None => old.opens_at,
    };
    let settings = DrawSettings { opens_at, closes_at, beacon_round, ..old.clone() };
    let mode = AccessMode::Draw(settings.clone());
    check_first_mode(shard, &mode)?;
    if has_entries && shard.draw_postponed_by(product, &mode).is_none() {
        return Err(conflict_refusal(AccessConflict::BuyersWaiting(entry_count as u64)));
    }

    let opens_later = opens_at > Some(shard.now);
    shard.access.change_draw(id, |draw| {
        debug_assert!(draw.progress.phase <= DrawPhase::Open, "a draw closes no earlier than its time");
        if has_entries {
            draw.earlier_closing_times.0.push(draw.settings.closes_at);
        }
        if opens_later {
            draw.progress.phase = DrawPhase::Scheduled;
        }
        draw.settings = settings;
    });
    Ok(())
}

impl Shard {
    /// Refuses to postpone a draw or exclude its entrants if it has closed by `wall_clock`. Log time can lag far behind
    /// the beacon, and an operator who had seen the result could otherwise get another. Only the leader calls this,
    /// before it proposes `command`.
    ///
    /// # Errors
    /// Returns a conflict that says that the draw is closed.
    pub fn check_draw_change(&self, command: &Command, wall_clock: UnixMillis) -> Result<(), Refusal> {
        let Some((group, new_closing)) = draw_change(command.unrecorded()) else { return Ok(()) };
        let draw = self.sales.find(group).and_then(|sale| self.draw_of(sale.first_product));
        // Not `draw_postponed_by`: its other conditions can become true before the command is applied.
        match draw.map(|(_, draw)| draw.settings.closes_at) {
            Some(closes_at)
                if self.now < closes_at
                    && closes_at <= wall_clock
                    && new_closing.is_none_or(|new| closes_at < new) =>
            {
                Err(conflict_refusal(AccessConflict::DrawPhase(DrawPhase::Closed)))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the group whose draw `command` moves or screens, and the new closing time if there is one.
fn draw_change(command: &Command) -> Option<(&GroupId, Option<UnixMillis>)> {
    match command {
        Command::ChangeGroup(change) => {
            Some((&change.group, Some(change.extension.draw.as_ref()?.closes_at)))
        }
        Command::Access(command) => match &**command {
            AccessCommand::SetMode { group, mode: AccessMode::Draw(new), .. } => {
                Some((group, Some(new.closes_at)))
            }
            AccessCommand::ExcludeEntrants { group, .. } => Some((group, None)),
            _ => None,
        },
        _ => None,
    }
}
